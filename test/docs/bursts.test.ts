/** The samples that people copy to read an inbox or a topic survive a burst and a failure. */
import { readFileSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { transformSync } from 'rolldown/utils'
import * as library from 'rx-cluster'
import * as rxjs from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

const Orders = library.defineTopic({ name: 'orders', value: z.number() })
const BURST = Array.from({ length: 1_000 }, (_, index) => index)
const FAILING = 500

it.each([
  'README.md',
  'docs/protocols/node.md',
  'docs/protocols/operators.md',
  'docs/start/essentials.md',
  'docs/services/topics.md',
  'docs/operating/troubleshooting.md',
])('the sample in %s handles every message, and logs the one that fails', async (path) => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://burst-${pid}` }))
  const node = await library.createNode({ peers }, 1)
  const sender = await library.createNode({ peers }, 2)
  onTestFinished(async () => void (await Promise.all([node.close(), sender.close()])))

  const handled: number[] = []
  const failure = new Error('the database is down')
  async function save(msg: number) {
    await setImmediate()
    handled.push(msg)
    if (msg === FAILING) throw failure
  }
  const console = { log: () => {}, warn: () => {}, error: vi.fn() }
  const fences = fencesOf(readFileSync(absolute(path), 'utf8'))
  const { body } = fences.find((fence) => /(save|work)\(msg\)/.test(fence.body))!
  const names: Record<string, unknown> = {
    ...rxjs,
    ...library,
    node,
    Orders,
    save,
    work: save,
    console,
  }
  const used = Object.keys(names).filter((name) => body.includes(name))
  new Function(...used, transformSync('sample.ts', body).code)(...used.map((name) => names[name]))

  await rxjs.firstValueFrom(sender.ready())
  await rxjs.firstValueFrom(library.synced(sender))
  for (const msg of BURST) {
    if (body.includes('listen(')) library.publishOne(sender, Orders, 'eu.new', msg)
    else sender.outbox.next({ pid: 1, msg })
  }

  await expect.poll(() => handled.length, { timeout: 20_000 }).toBe(BURST.length)
  expect(handled).toEqual(BURST)
  expect(console.error.mock.calls).toEqual([[failure]])
})
