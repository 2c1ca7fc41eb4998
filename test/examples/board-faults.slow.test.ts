/** The board's page in Chromium, on two instances that stop and pause. The cases run in order. */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Browser, type BrowserContext, type Page, chromium } from 'playwright-core'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { Program } from '../../tools/harness/program.js'
import { SKIP_NOTE, executablePath } from '../support/chromium.ts'
import { absolute } from '../docs/documents.ts'
import { createPackedProject } from '../docs/packed-project.ts'

const PATIENCE = { timeout: 60_000, interval: 100 }

describe.skipIf(executablePath === '')(`the board${SKIP_NOTE}`, { timeout: 180_000 }, () => {
  const instances: Program[] = []
  let cwd: string
  let ports: number[]
  let browser: Browser
  let writer: Page
  let reader: Page

  async function start(index: number) {
    const env = { ...process.env, PORT: `${ports[index]}`, CLUSTER_PORT: `${ports[2]}` }
    instances[index] = new Program([process.execPath, 'server.mjs'], { cwd, env })
    await vi.waitFor(() => fetch(`http://127.0.0.1:${ports[index]}`), PATIENCE)
  }
  async function open(index: number, context: Browser | BrowserContext = browser) {
    const page = await context.newPage()
    await page.goto(`http://127.0.0.1:${ports[index]}`)
    await page.getByText('on instance').waitFor()
    return page
  }
  async function say(page: Page, text: string) {
    await page.getByLabel('Message').fill(text)
    await page.keyboard.press('Enter')
  }
  const textOf = (page: Page, selector: string) => expect.poll(() => page.locator(selector).textContent(), PATIENCE)
  const sentLines = (page: Page) => page.locator('#lines li:not(.pending) span').allTextContents()
  const linesOf = (page: Page) => expect.poll(() => sentLines(page), PATIENCE)
  const enter = (page: Page, room: string) => page.getByRole('button', { name: room }).click()

  beforeAll(async () => {
    cwd = createPackedProject(['zod'])
    const input = absolute('examples/board/server.ts')
    await build({ input, platform: 'node', tsconfig: false, treeshake: false, external: /^[a-z]/, output: { dir: cwd, entryFileNames: '[name].mjs' } })
    cpSync(absolute('examples/board/page.html'), join(cwd, 'page.html'))
    ports = await freePorts(10)
    for (const index of [0, 1]) await start(index)
    browser = await chromium.launch({ executablePath })
    ;[writer, reader] = [await open(0), await open(1)]
  }, 180_000)

  afterAll(async () => {
    for (const { child } of instances) child.kill('SIGKILL')
    await browser?.close()
    rmSync(cwd, { recursive: true })
  })

  it('keeps waiting lines in order through a change of room and a reload, with the name and the room', async () => {
    const [name] = (await writer.locator('#status').innerText()).split(',')
    expect(await instances[0]!.kill('SIGINT')).toMatchObject({ code: 0 })
    const said = ['one', 'two', 'three', 'four']
    for (const text of said) {
      await say(writer, text)
      await sleep(300)
    }
    await enter(writer, '#help')
    await textOf(writer, '#waiting').toContain('4 lines are waiting')
    const address = writer.url()
    await writer.goto('about:blank')
    await start(0)
    await writer.goto(address)
    await linesOf(reader).toEqual(said)
    await textOf(writer, '#status').toContain(name)
    expect(await writer.locator('[aria-pressed=true]').innerText()).toBe('#help')
  })

  it('shows the lines of two writers in one order, although a clock is behind', async () => {
    await enter(reader, '#help')
    await Promise.all([writer, reader].map(async (page, index) => {
      for (let count = 0; count < 5; count++) await say(page, `${index} ${count}`)
    }))
    for (const page of [writer, reader]) await linesOf(page).toHaveLength(10)
    await reader.clock.setFixedTime(0)
    await say(reader, 'an answer')
    await linesOf(reader).toEqual([...(await sentLines(writer)).slice(0, 10), 'an answer'])
    await linesOf(writer).toEqual(await sentLines(reader))
  })

  it('shows a line as sent only when the other instance has it, and tells the reader of a pause', async () => {
    for (const page of [writer, reader]) await enter(page, '#random')
    instances[1]!.child.kill('SIGSTOP')
    await sleep(13_000)
    await textOf(reader, '#status').toBe('reconnecting')
    await say(writer, 'kept')
    await textOf(writer, '#waiting').toContain('another instance is not answering')
    expect(await sentLines(writer)).toEqual([])
    await instances[0]!.kill('SIGKILL')
    instances[1]!.child.kill('SIGCONT')
    await start(0)
    for (const page of [reader, writer]) await linesOf(page).toEqual(['kept'])
    await textOf(writer, '#waiting').toBe('')
  })

  it('sends a line although six tabs hold all connections of the browser', async () => {
    await using context = await browser.newContext()
    let tab: Page
    for (let count = 0; count < 6; count++) tab = await open(0, context)
    await enter(tab!, '#random')
    await linesOf(tab!).toEqual(['kept'])
    await say(tab!, 'from the sixth')
    for (const page of [tab!, reader]) await linesOf(page).toEqual(['kept', 'from the sixth'])
  })

  it('refuses a long or blank line, shows Arabic from the right, and fits a phone', async () => {
    await say(writer, 'x'.repeat(501))
    expect(await writer.evaluate('document.querySelector("input").validationMessage')).toContain('at most 500')
    for (const text of ['   ', 'مرحبا!']) await say(writer, text)
    await linesOf(writer).toEqual(['kept', 'from the sixth', 'مرحبا!'])
    expect(await writer.locator('#lines span:dir(rtl)').count()).toBe(1)
    await writer.setViewportSize({ width: 320, height: 600 })
    await writer.goto(`${writer.url()}?user=${'W'.repeat(24)}`)
    await textOf(writer, '#users').toContain('WWW')
    expect(await writer.evaluate('["html", "#chat"].map((one) => document.querySelector(one)).map((one) => one.scrollWidth - one.clientWidth)')).toEqual([0, 0])
  })
})
