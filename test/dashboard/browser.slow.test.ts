/**
 * The page in Chromium, on one cluster with keys. Nodes 1 to 3 are replicas. Node 4 allows no
 * payloads and has a wrong address for node 1. Node 5 has not opted in. The cases run in order.
 */
import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Browser, type Page, chromium } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { RELEASE } from '../../src/dashboard/release.ts'
import { parseRecording } from '../../src/index.ts'
import { RunningCommand, command, directory } from '../cli/command.ts'
import { ROOT } from '../guards/sources.ts'
import { SKIP_NOTE, executablePath } from '../support/chromium.ts'

const TAG = '<img src=x onerror=alert(1)></script>'
const MARKUP = `${TAG} '"\`\${process.exit(1)} */ \\ \u2028 é`
const PATIENCE = { timeout: 45_000, interval: 200 }

describe.skipIf(executablePath === '')(`the dashboard${SKIP_NOTE}`, () => {
  const children: ChildProcess[] = []
  const complaints: string[] = []
  let folder: Awaited<ReturnType<typeof directory>>
  let dashboard: RunningCommand
  let browser: Browser
  let page: Page
  let url: string
  const file = (name: string) => join(folder.path, name)
  const panel = (name: string) => page.getByRole('region', { name })
  const textOf = (name: string) => expect.poll(() => panel(name).innerText(), PATIENCE)
  const start = (...args: string[]) => {
    const running = new RunningCommand(...args)
    children.push(running.child)
    return running
  }

  beforeAll(async () => {
    folder = await directory()
    await command('init', file('c.json'), '--nodes', '5', '--keys', '--dir', folder.path)
    const config = JSON.parse(readFileSync(file('c.json'), 'utf8'))
    const endpoints = (await freePorts(8)).map((port: number) => `tcp://127.0.0.1:${port}`)
    for (const peer of config.peers) peer.endpoint = endpoints.pop()
    writeFileSync(file('c.json'), JSON.stringify(config))
    config.peers[0].endpoint = endpoints.pop()
    writeFileSync(file('wrong.json'), JSON.stringify(config))
    for (const pid of '123') {
      children.push(fork(new URL('replica.js', import.meta.url), [file('c.json'), pid, MARKUP]))
    }
    start('up', file('wrong.json'), '4', '--key', file('node-4.key'), '--dashboard')
    start('up', file('c.json'), '5', '--key', file('node-5.key'))
    dashboard = start('dashboard', file('c.json'), '--port', '0', '--json')
    browser = await chromium.launch({ executablePath })
    page = await browser.newPage({ reducedMotion: 'reduce' })
    page.on('console', (message) => complaints.push(message.text()))
    page.on('pageerror', (error) => complaints.push(error.message))
    page.on('request', (one) => one.url().startsWith(url) || complaints.push(one.url()))
    url = JSON.parse(await dashboard.line((line) => line.includes('ready'))).url
    await page.goto(url)
  })

  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL')
    await browser?.close()
    await folder[Symbol.asyncDispose]()
  })

  it('names a one-way failure, and a node that has not opted in', async () => {
    await textOf('Links').toContain('4 → 1: down one way')
    await textOf('Problems').toMatch(/from node 4 to node 1 is down: .*\. The opposite/)
    expect(await page.getByTitle('4 → 1').getAttribute('class')).toContain('one-way')
    await textOf('Nodes').toMatch(/5\s+not opted in\s+call serveDashboard/)
    await dashboard.line((line) => line.includes('"pid":5,"state":"not opted in"'))
  })

  it('shows markup in names, headers and messages as text', async () => {
    await textOf('Groups').toContain(TAG)
    await textOf('Streams and services').toContain(TAG)
    await page.getByTitle('Message from node 2').nth(2).waitFor()
    await page.getByRole('button', { name: 'Pause' }).click()
    await page.getByTitle('Message from node 2').last().click()
    const withTag = expect.stringContaining(TAG)
    expect(await page.locator('aside pre').allInnerTexts()).toEqual([withTag, withTag])
    expect(await page.locator('main img').count()).toBe(0)
    expect(await page.getByRole('toolbar').count()).toBe(4)
  })

  it('moves between marbles and resumes by keyboard', async () => {
    const before = await page.locator('aside').innerText()
    await page.keyboard.press('ArrowLeft')
    expect(await page.locator('aside').innerText()).not.toBe(before)
    await page.keyboard.press('Escape')
    await textOf('Messages').toContain('Pause')
    expect(await page.locator(':focus').innerText()).toBe('Pause')
  })

  it('downloads a recording, and a test that passes', async () => {
    for (const name of ['Download recording', 'Download test']) {
      const [download] = await Promise.all([
        page.waitForEvent('download'),
        page.getByText(name).click(),
      ])
      await download.saveAs(file(download.suggestedFilename()))
    }
    const { events } = parseRecording(readFileSync(file('node-1.jsonl'), 'utf8'))
    expect(events).toContainEqual(expect.objectContaining({ type: 'received', msg: MARKUP }))
    mkdirSync(file('node_modules'))
    symlinkSync(ROOT, file('node_modules/rx-cluster'))
    const run = () => promisify(execFile)(process.execPath, ['--test', file('node-1.test.mjs')])
    expect((await run()).stdout).toContain('pass 1')
    const source = readFileSync(file('node-1.test.mjs'), 'utf8')
    writeFileSync(file('node-1.test.mjs'), source.replace('= undefined', '= (node) => node.inbox'))
    await expect(run()).rejects.toMatchObject({ stdout: expect.stringContaining('ERR_ASSERTION') })
  })

  it('has no message or recording of a node that allows no payloads', async () => {
    await page.getByRole('radio', { name: 'Node 4' }).press('Space')
    await panel('Messages of node 4').getByTitle('Message from node 2').last().focus()
    await textOf('Messages').toContain('does not allow payloads')
    expect(await (await fetch(`${url}test?node=4`)).text()).toContain('does not allow payloads')
  })

  it('sorts and filters a table, and keeps that and the chosen node after a reload', async () => {
    const pids = () => expect.poll(() => panel('Nodes').locator('tbody th').allInnerTexts(), PATIENCE)
    await panel('Nodes').getByRole('button', { name: 'Node', exact: true }).dblclick()
    await page.getByLabel('Filter nodes').fill(RELEASE)
    await page.reload()
    await pids().toEqual(['4', '3', '2', '1'])
    await textOf('Nodes').toMatch(/\d+ MiB/)
    await textOf('Groups').toMatch(/Held for[^]*\d (s|min)/)
    await panel('Messages of node 4').waitFor()
    await page.getByLabel('Filter nodes').fill('')
    await pids().toHaveLength(5)
  })

  it.each([
    { count: 20, firstPid: 167_772_161, width: 1_366 },
    { count: 30, firstPid: 1, width: 1_024 },
    { count: 30, firstPid: 167_772_161, width: 1_366 },
    { count: 100, firstPid: 167_772_161, width: 1_366 },
    { count: 100, firstPid: 1, width: 1_024 },
  ])('fits $count nodes from pid $firstPid into $width px', async ({ count, firstPid, width }) => {
    const services = [{ side: 'provider', kind: 'stream', name: 'billing.'.repeat(12), pids: [1] }]
    const status = { links: [], replicas: [], deadCounts: [] }
    const nodes = Array.from({ length: count }, (_, n) => ({ pid: firstPid + n, status }))
    const view = { nodes, services, problems: [], pastProblems: [], deadLetters: [], history: [], chosenHistory: [] }
    const body = `event: cluster\ndata: ${JSON.stringify(view)}\n\n`
    await using other = await browser.newPage({ viewport: { width, height: 900 } })
    await other.route('**/events', (one) => one.fulfill({ contentType: 'text/event-stream', body }))
    await other.goto(url)
    const frame = (await other.locator('.links').boundingBox())!
    for (const part of await other.locator('.matrix, .matrix span').all()) {
      const box = (await part.boundingBox())!
      expect(box.y).toBeGreaterThanOrEqual(frame.y)
      expect(box.x).toBeGreaterThanOrEqual(frame.x)
      expect(box.x + box.width).toBeLessThanOrEqual(frame.x + frame.width)
    }
    if (count <= 30) expect(await other.locator('.matrix [scope=col] span').count()).toBe(count)
    const lines = `const range = new Range()
      range.selectNodeContents(document.querySelector('[aria-label^=Streams] td'))
      range.getClientRects().length`
    expect(await other.evaluate(lines)).toBe(1)
  })

  it('tells delayed messages from dropped ones, and shows topics in place of no services', async () => {
    const tallies = [
      { type: 'heard', name: 'events', total: 7 },
      { type: 'missed', name: 'events', total: 2 },
      { type: 'heard', name: 'calm', total: 1 },
      { type: 'missed', name: 'calm', total: 0 },
    ]
    const deadCounts = ['peer-timeout', 'queue-full'].map((reason) => ({ reason, count: 1 }))
    const status = { links: [], replicas: [], deadCounts, tallies }
    const nodes = [{ pid: 7200, status }, { pid: 7201, status }]
    const lists = { services: [], problems: [], pastProblems: [], deadLetters: [], history: [] }
    const body = `event: cluster\ndata: ${JSON.stringify({ nodes, ...lists, chosenHistory: [] })}\n\n`
    await using other = await browser.newPage()
    await other.route('**/events', (one) => one.fulfill({ contentType: 'text/event-stream', body }))
    await other.goto(url)
    const topics = await other.locator('.overview').getByRole('region', { name: 'Topics' }).innerText()
    expect(topics).toMatch(/events\s+–\s+nodes 7200–7201\s+0\s+14\s+4\s+0/)
    expect(topics).toMatch(/calm\s+–\s+nodes 7200–7201\s+0\s+2\s+0\s+0/)
    expect(topics).toContain('omits losses without a count')
    const letters = await other.getByRole('region', { name: 'Dead letters' }).innerText()
    expect(letters).toContain('rx/flow rows with peer-timeout may still arrive')
  })

  it('says so while its connection passes nothing, and recovers', async () => {
    let isSilent = false
    const sockets: Socket[] = []
    const tunnel = createServer((near) => {
      const far = connect(Number(new URL(url).port), '127.0.0.1')
      sockets.push(near.on('error', () => far.destroy()), far.on('error', () => near.destroy()))
      near.pipe(far).on('data', (data) => isSilent || near.write(data))
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void (sockets.forEach((one) => one.destroy()), tunnel.close()))
    await once(tunnel, 'listening')
    await using other = await browser.newPage()
    await other.goto(Object.assign(new URL(url), { port: (tunnel.address() as AddressInfo).port }).href)
    await other.getByRole('region', { name: 'Nodes' }).waitFor()
    const notices = () => expect.poll(() => other.getByRole('alert').allInnerTexts(), PATIENCE)
    await notices().toEqual([])
    isSilent = true
    await notices().toEqual([expect.stringContaining('out of date')])
    isSilent = false
    await notices().toEqual([])
  })

  it('exits with 4 if its port is taken', async () => {
    const second = await command('dashboard', file('c.json'), '--port', new URL(url).port)
    expect(second).toMatchObject({ code: 4, err: expect.stringContaining('different --port') })
  })

  it('turns a killed leader red, and shows the next leader and a dead letter', async () => {
    const [, leader] = /leader (\d)/.exec(await page.getByText(/leader \d, term/).innerText())!
    children[Number(leader) - 1]!.kill('SIGKILL')
    await textOf('Nodes').toMatch(new RegExp(`${leader}\\s+down`))
    const red = page.locator(`td.down[title*="→ ${leader}:"]`)
    await expect.poll(() => red.count(), PATIENCE).toBe(3)
    const colour = 'getComputedStyle(document.querySelector("td.down")).backgroundColor'
    expect(await page.evaluate(colour)).toBe('rgb(220, 68, 80)')
    await textOf('Groups').toMatch(new RegExp(`leader [^${leader}], term`))
    const hasText = new RegExp(`→ ${leader} expired\\s*$`)
    await page.locator('summary', { hasText }).first().press('Enter')
    await textOf('Dead letters').toContain(TAG)
  })

  it('has caused no error or outside request, and says when the command has stopped', async () => {
    expect(complaints).toEqual([])
    dashboard.child.kill('SIGINT')
    expect(await dashboard.ended).toMatchObject({ code: 0, err: '' })
    expect(await page.getByRole('alert').innerText()).toContain('out of date')
  })
})

it('demo --dashboard runs a store until it is interrupted', async () => {
  const demo = new RunningCommand('demo', '--dashboard', '--peers', '2')
  onTestFinished(() => void demo.child.kill())
  const [, url] = (await demo.line((line) => line.startsWith('Dashboard: '))).split(' ')
  let events = ''
  for await (const part of (await fetch(`${url}events`)).body!) {
    events += Buffer.from(part).toString()
    if (events.includes('"name":"restock"') && events.includes('price: ')) break
  }
  demo.child.kill('SIGINT')
  expect(await demo.ended).toMatchObject({ code: 0, err: '' })
})
