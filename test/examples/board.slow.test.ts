/** `npm run example board` in Chromium, from the packed package, and behind nginx if that is installed. */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Page, chromium } from 'playwright-core'
import { build } from 'rolldown'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { SKIP_NOTE, executablePath } from '../support/chromium.ts'
import { absolute } from '../docs/documents.ts'
import { createPackedProject } from '../docs/packed-project.ts'
import { hasNginx, startNginx } from '../support/nginx.ts'
import { startNode } from '../support/processes.ts'

const MARKUP = '<img src=x onerror=alert(1)>'
const PATIENCE = { timeout: 40_000, interval: 100 }

it.skipIf(executablePath === '')(`the board survives a late joiner, a closed tab, a rolling restart and a kill${SKIP_NOTE}`, { timeout: 240_000 }, async () => {
  const cwd = createPackedProject(['zod'])
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const input = absolute('examples/board/main.ts')
  await build({ input, platform: 'node', tsconfig: false, treeshake: false, external: /^[a-z]/, output: { dir: cwd, entryFileNames: '[name].mjs', chunkFileNames: '[name].mjs' } })
  cpSync(absolute('examples/board/page.html'), join(cwd, 'page.html'))
  const [port, clusterPort] = (await freePorts(9)) as [number, number]
  const board = startNode(['main.mjs'], { cwd, env: { ...process.env, PORT: `${port}`, CLUSTER_PORT: `${clusterPort}` } })
  const browser = await chromium.launch({ executablePath })
  onTestFinished(() => browser.close())
  await board.line((line) => line.startsWith('Enter r'))
  const front = hasNginx ? (await startNginx(port)).port : port
  const complaints: string[] = []
  const open = async (user: string) => {
    const page = await browser.newPage({ viewport: { width: 960, height: 560 } })
    page.on('pageerror', ({ message }) => complaints.push(message)).on('dialog', () => complaints.push('a dialog'))
    await page.goto(`http://127.0.0.1:${front}/?user=${encodeURIComponent(user)}`)
    return page
  }
  const say = async (page: Page, text: string) => {
    await page.getByLabel('Message').fill(text)
    await page.keyboard.press('Enter')
  }
  const confirmed = (page: Page) => page.locator('#lines li:not(.pending) span').allTextContents()
  const users = (page: Page) => expect.poll(() => page.locator('#users li').allTextContents(), PATIENCE)
  const feedGoesOn = async (page: Page) => {
    const chart = () => page.locator('polyline').getAttribute('points')
    await expect.poll(chart, PATIENCE).not.toBe(await chart())
  }

  const ann = await open('ann')
  const said = ['hello', MARKUP]
  for (const text of said) await say(ann, text)
  await expect.poll(() => confirmed(ann), PATIENCE).toEqual(said)
  const [bob, tab] = [await open('bob'), await open('<b>cy</b>')]
  await expect.poll(async () => (await confirmed(bob)).toSorted(), PATIENCE).toEqual(said.toSorted())
  await users(ann).toEqual(['<b>cy</b>', 'ann', 'bob'])
  await tab.close()
  await users(ann).toEqual(['ann', 'bob'])

  board.child.stdin.write('r\n')
  while (!board.out.includes('All instances are new')) {
    // Fewer lines than the room retains.
    if (said.length < 80) await say(said.length % 2 === 0 ? ann : bob, said[said.push(`line ${said.length}`) - 1] as string)
    await sleep(100)
  }
  for (const page of [ann, bob, await open('dee')]) {
    await expect.poll(async () => (await confirmed(page)).toSorted(), PATIENCE).toEqual(said.toSorted())
  }
  await feedGoesOn(ann)

  await bob.route('**/events?*', (route) => route.fulfill({ status: 502 }), { times: 1 })
  await bob.getByRole('button', { name: '#lobby' }).click()
  await expect.poll(async () => (await confirmed(bob)).length, PATIENCE).toBe(said.length)

  board.child.stdin.write('k\n')
  await board.line((line) => line.includes('was killed'))
  await say(ann, 'after the kill')
  await expect.poll(() => confirmed(bob), PATIENCE).toContain('after the kill')
  await users(bob).toEqual(['ann', 'bob', 'dee'])
  await feedGoesOn(bob)
  await feedGoesOn(bob)

  // New lines follow a reader at the end, and leave one who has scrolled up alone.
  const lines = "document.querySelector('#lines')"
  const below = (page: Page) => page.evaluate(`${lines}.scrollHeight - ${lines}.scrollTop - ${lines}.clientHeight`)
  for (let count = 0; count < 20; count++) await say(ann, `filler ${count}`)
  await expect.poll(() => confirmed(bob), PATIENCE).toContain('filler 19')
  expect(await below(bob)).toBeLessThan(2)
  await bob.evaluate(`${lines}.scrollTop = 0`)
  await say(ann, 'while bob reads')
  await expect.poll(() => confirmed(bob), PATIENCE).toContain('while bob reads')
  expect(await bob.evaluate(`${lines}.scrollTop`)).toBe(0)
  await say(bob, 'his own line')
  expect(await below(bob)).toBeLessThan(2)

  await ann.getByRole('button', { name: '#help' }).click()
  await users(bob).toEqual(['bob', 'dee'])
  expect([await confirmed(ann), complaints]).toEqual([[], []])
  board.child.stdin.write('q\n')
  expect(await board.ended).toMatchObject({ code: 0, err: '' })
})
