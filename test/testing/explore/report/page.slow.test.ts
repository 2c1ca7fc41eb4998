/** The page of a failure, in Chromium. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { chromium } from 'playwright-core'
import * as rx from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { durableLog, durableState } from '../../../../src/index.ts'
import { type Scenario, explore } from '../../../../src/testing.ts'
import { SKIP_NOTE, executablePath } from '../../../support/chromium.ts'

const MARKUP = `<img src=x onerror=alert(1)></script></text><!-- & '" é`
const LONG = `${'long '.repeat(200)}end`

/** Node 2 saves what it is sent, and finds it again after a crash. */
const scenario: Scenario = {
  peers: 2,
  untilMs: 200,
  faults: false,
  conditions: { delay: { kind: 'fixed', ms: 1 } },
  commands: () => [{ atMs: 20, pid: 1, name: 'put', args: MARKUP }],
  protocol: (node, { disk, report, restarts }, commands) => {
    if (node.pid === 1) {
      report(() => {
        throw new Error('no state')
      })
      return commands.subscribe(({ args }) => node.outbox.next({ pid: 2, msg: { type: 'put', text: args, rest: LONG } }))
    }
    report({ restarts, [MARKUP]: 1 })
    return rx.combineLatest([durableState(node, disk, { count: 0 }), durableLog(node, disk)]).pipe(
      rx.switchMap(([state, log]) => {
        node.inbox.subscribe(({ msg }) => (log.append([(msg as { text: string }).text]), state.save({ count: 1 })))
        return log.slice(1)
      }),
    )
  },
  checks: (world) => {
    world.at(50, () => world.crash(2))
    world.at(60, () => world.restart(2))
    world.check(MARKUP, (trace) => trace.pipe(rx.mergeMap((event) => (event.type === 'output' ? [`${event.value}`] : []))))
  },
}

it.skipIf(executablePath === '')(`steps through a failure, shows messages and states, and keeps text as text${SKIP_NOTE}`, async () => {
  const { failure } = await explore({ scenario, shrink: false, progress: false, throwOnFailure: false })
  const file = join(tempFolder(), 'failure.html')
  writeFileSync(file, failure!.toHtml())
  const browser = await chromium.launch({ executablePath })
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  const [complaints, requests]: [unknown[], string[]] = [[], []]
  for (const event of ['pageerror', 'console', 'dialog']) page.on(event as 'console', (one) => complaints.push(one))
  page.on('request', (request) => requests.push(request.url()))
  await page.goto(pathToFileURL(file).href)
  const textOf = (name: string) => page.getByRole('region', { name }).innerText()

  expect(await page.locator('h1').innerText()).toBe(`Failed: ${MARKUP}`)
  expect(await page.locator('#heads text').allTextContents()).toEqual(['ms', 'node 1', 'node 2'])
  expect(await page.locator('.step.violation.on').count()).toBe(1)
  await page.keyboard.press('Home')
  expect(await textOf('step')).toContain(MARKUP)
  expect(await textOf('node 1')).toContain('cannot be shown: Error: no state')
  await page.getByRole('button', { name: 'Next' }).click()
  expect(await textOf('step')).toContain('Node 1 sends put to 2')
  expect(await textOf('step')).toContain(LONG)
  await page.keyboard.press('ArrowDown')
  expect(await textOf('step')).toContain('Node 2 receives put from 1, sent at 20 ms')
  expect(await textOf('node 2')).toMatch(/reported\s+restarts: 0/)
  expect(await textOf('node 2')).not.toContain('protocol.log')
  await page.keyboard.press('ArrowDown')
  expect(await page.locator('.changed').allInnerTexts()).toEqual([`1: ${JSON.stringify(MARKUP)}`])
  await page.keyboard.press('Shift+ArrowDown')
  expect(await textOf('step')).toContain('Fault: crash 2')
  expect(await textOf('node 2')).toMatch(/^down[^]*protocol.state\s+count: 1$/)
  await page.locator('.step.violation').click()
  expect(await textOf('node 2')).toContain('restarts: 1')
  expect(await page.getByRole('button', { name: 'Next' }).isDisabled()).toBe(true)

  expect(await page.locator('img').count()).toBe(0)
  expect({ complaints, requests }).toEqual({ complaints: [], requests: [pathToFileURL(file).href] })
})
