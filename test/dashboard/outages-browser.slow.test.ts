/** The page in Chromium, while instances of `joinCluster` and the command end. The cases run in order. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { type Browser, type Page, chromium } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { freePortRange } from '../../tools/harness/port-range.js'
import { SKIP_NOTE, executablePath } from '../support/chromium.ts'
import { RunningCommand } from '../cli/command.ts'

const PATIENCE = { timeout: 60_000, interval: 200 }

describe.skipIf(executablePath === '')(`the dashboard of instances${SKIP_NOTE}`, { timeout: 120_000 }, () => {
  const instances = new Map<number, ChildProcess>()
  let dashboard: RunningCommand
  let browser: Browser
  let page: Page
  let port: number
  const panel = (name: string) => page.getByRole('region', { name })
  const textOf = (name: string) => expect.poll(() => panel(name).innerText(), PATIENCE)
  const pids = () => [...instances.keys()].toSorted((a, b) => a - b)

  async function start() {
    const child = fork(new URL('instance.js', import.meta.url), [`${port}`])
    instances.set((await once(child, 'message'))[0], child)
  }
  async function end(pid: number, signal: NodeJS.Signals) {
    instances.get(pid)!.kill(signal)
    await once(instances.get(pid)!, 'exit')
    instances.delete(pid)
  }
  async function serve(httpPort: string) {
    dashboard = new RunningCommand('dashboard', `join:watched@127.0.0.1:${port}`, '--port', httpPort, '--json')
    return JSON.parse(await dashboard.line((line) => line.includes('ready'))).url as string
  }

  beforeAll(async () => {
    port = await freePortRange(64)
    for (const _ of [1, 2, 3]) await start()
    browser = await chromium.launch({ executablePath })
    page = await browser.newPage({ reducedMotion: 'reduce', viewport: { width: 1_280, height: 500 } })
    await page.goto(await serve('0'))
  }, 120_000)

  afterAll(async () => {
    for (const child of [...instances.values(), dashboard?.child]) child?.kill('SIGKILL')
    await browser?.close()
  })

  it('shows new dead letters again once a filter has hidden the open one', async () => {
    await panel('Dead letters').locator('summary').first().press('Enter')
    await textOf('Dead letters').toContain('Paused while')
    await page.getByLabel('Filter letters').fill('nothing')
    await textOf('Dead letters').not.toContain('Paused while')
    await page.getByLabel('Filter letters').fill('')
    const newest = () => panel('Dead letters').locator('summary').first().innerText()
    await expect.poll(newest, PATIENCE).not.toBe(await newest())
  })

  it('scrolls to the calls of a problem, and resumes at Escape in the text of a message', async () => {
    await page.getByRole('button', { name: 'Show the calls' }).first().click()
    await expect.poll(async () => (await panel('Calls to').boundingBox())!.y, PATIENCE).toBeLessThan(250)
    await page.locator('button.marble').last().focus()
    await page.locator('aside h3').click()
    await textOf('Messages of').toContain('Resume')
    await page.keyboard.press('Escape')
    await textOf('Messages of').not.toContain('Resume')
  })

  it('fits a phone, also with the time of a pause on its axis', async () => {
    await using phone = await browser.newPage({ viewport: { width: 320, height: 600 } })
    await phone.goto(page.url())
    await phone.getByRole('button', { name: 'Pause' }).click()
    expect(await phone.evaluate('document.documentElement.scrollWidth')).toBe(320)
  })

  it('follows another node when the first one leaves', async () => {
    const [first, second] = pids()
    await textOf('Messages of').toContain(`of node ${first}`)
    await end(first!, 'SIGTERM')
    for (const name of ['Messages of', 'Traffic']) await textOf(name).toContain(`ode ${second}`)
    await page.locator('button.marble').first().waitFor()
    await textOf('Nodes').not.toContain(`${first}`)
  })

  it('keeps a crash as an error after the peers have forgotten it, and has one with no node left', async () => {
    const [crashed, last] = pids()
    await end(crashed!, 'SIGKILL')
    await textOf('Problems').toContain(`${crashed} is down: it has ended without a close`)
    await end(last!, 'SIGTERM')
    await textOf('Problems').toContain('No node of the cluster is up')
    for (const _ of [1, 2]) await start()
    await textOf('Problems').not.toMatch(/is down|No node/)
    await panel('Problems').locator('summary').click()
    await textOf('Problems').toMatch(new RegExp(`Error\\s+Node ${crashed} is down`))
    expect(await panel('Problems').innerText()).not.toContain('dashboard cannot reach')
  })

  it('says that it needs the new address once the command has restarted', async () => {
    dashboard.child.kill('SIGINT')
    await dashboard.ended
    const alert = () => expect.poll(() => page.getByRole('alert').innerText(), PATIENCE)
    await alert().toContain('is not responding')
    await serve(new URL(page.url()).port)
    await alert().toContain('Open the new address')
  })
})
