// @ts-check
/** Tabs of Chromium, which run the page of a sample. */
import { chromiumPath } from '../visible/cluster.js'

/**
 * Runs in a tab before its page, and reports its connections and the lines of the board. It also
 * hides the page: without a GPU, drawing six tabs takes a whole core from the servers.
 */
const OBSERVER = `
  window.report = (type, value) => void record(type, Date.now(), value)
  const hidden = new CSSStyleSheet()
  hidden.insertRule('html { display: none }')
  document.adoptedStyleSheets = [hidden]
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url)
      this.addEventListener('open', () => report('open', document.cookie))
      this.addEventListener('error', () => report('closed'))
    }
    close() {
      report('abandoned')
      super.close()
    }
  }
  new MutationObserver((changes) => {
    for (const { target, addedNodes } of changes) {
      if (target.id !== 'lines') continue
      for (const item of addedNodes) report('heard', item.lastChild?.textContent)
    }
  }).observe(document, { childList: true, subtree: true })`

/** @param {string} url @param {import('./fleet.js').Fleet} fleet */
export async function openBrowser(url, fleet) {
  const { chromium } = await import('playwright-core')
  const browser = await chromium.launch({ executablePath: `${chromiumPath()}` })
  /** @type {string[]} */
  const problems = []
  return {
    problems,
    close: () => browser.close(),

    /** Resolves once the tab's first stream is ready. @param {import('./ledger.js').Client} client */
    async openTab(client) {
      const page = await browser.newPage()
      page.on('pageerror', ({ message }) => problems.push(`a page has thrown: ${message}`))
      /** @type {(value?: unknown) => void} */
      let onReady
      const ready = new Promise((resolve) => (onReady = resolve))
      /** @param {string} type @param {number} atMs @param {string} value */
      const record = (type, atMs, value) => {
        if (type === 'open') onReady(client.opened(fleet.instanceBehind(value), atMs))
        else if (type === 'closed') client.closed(atMs)
        else if (type === 'abandoned') client.abandoned(atMs)
        else if (type === 'gap') client.toldOfGap(atMs)
        else client.heard(Number(value))
      }
      await page.exposeFunction('record', record)
      await page.addInitScript(OBSERVER)
      await page.goto(url, { waitUntil: 'commit', timeout: 0 })
      await ready
    },
  }
}
