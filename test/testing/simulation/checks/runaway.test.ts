/** A wrong lane ends a run that may never end, and no other run. */
// @module-tag simulation
import { BROADCAST } from 'rx-cluster'
import { type Protocol, type World, clusterCommand, rewriteMarbleTests, runMarbleTests, simulate, simulateAsync } from 'rx-cluster/testing'
import { distinct, map, take, tap } from 'rxjs'
import { expect, it } from 'vitest'
import { Runaway } from '../../../../src/testing/simulation/checks/runaway.ts'

/** Its messages double every millisecond. It does end, so that a broken check fails these tests. */
const gossip = (node: Parameters<Protocol>[0]) => {
  if (node.pid === 1) node.outbox.next({ pid: BROADCAST, msg: 7 })
  return node.inbox.pipe(take(20_000), map(({ msg }) => msg), tap((msg) => node.outbox.next({ pid: BROADCAST, msg })))
}
const quiet: Protocol = (node) => gossip(node).pipe(distinct())
const options = { peers: 3, connected: true, strict: false, protocol: gossip }
const SHORT = /^(?=.*stopped early).{0,600}$/s

it('shows the first values of the lane', () => {
  expect(() => simulate(options, (world) => world.expectOutput(2).toBe('-a 1s ', { a: 7 }))).toThrow(
    /actual {3}a at 1 ms, a at 2 ms, (a at \d ms,? ){4}and \d+ more\n {2}a = 7\n {2}the run was stopped early/,
  )
})

it.each<[string, (world: World) => void]>([
  ['an inbox', (world) => world.expectInbox(2, 1).toBe('-a 1s ', { a: 7 })],
  ['a misplaced value', (world) => world.expectOutput(2).toBe('--a 1s ', { a: 7 })],
  ['a missing link change', (world) => world.expectLinks(2).toBe('-a 1s ')],
  ['a missing dead letter', (world) => world.expectDead(2).toBe('-a 1s ')],
  ['an Observable', (world) => world.expectObservable(2, (node) => node.inbox.pipe(map(({ msg }) => msg))).toBe('-a', { a: 7 })],
  ['a subscription', (world) => world.expectSubscriptions(world.cold('-').subscriptions).toBe('-^')],
])('stops for %s', { tags: 'slow' }, async (_, body) => {
  expect(() => simulate({ ...options, protocol: quiet }, body)).toThrow(SHORT)
  await expect(simulateAsync({ ...options, protocol: quiet }, body)).rejects.toThrow(SHORT)
})

it('lets lanes run that may still match', { tags: 'slow' }, () => {
  const endMs = simulate(options, (world) => {
    const [values, list] = [{ a: 0 }, [] as number[]]
    const source = world.cold('a 99ms (b|)', { a: list, b: 1 })
    world.expectOutput(2).toBe('-a', values)
    world.expectObservable(1, source).toBe('a 99ms (b|)', { a: [1], b: 1 })
    world.expectSubscriptions(source.subscriptions).toBe('^ 99ms !')
    world.run(50)
    list.push(1)
    Object.assign(values, { a: 7 })
    return world.nowMs
  })
  expect(endMs).toBeGreaterThan(50)
})

it('stops a text test, and its rewriting only if no drawing could show the lane', { tags: 'slow' }, () => {
  const commands = [clusterCommand({ gossip, quiet })]
  const textOf = (name: string) => `# storm\ncluster 3 protocol=${name} show=output2\nnetwork - 1s -\n----\noutput2 ---p 1s -\np = 7\n`
  for (const name of ['gossip', 'quiet']) expect(() => runMarbleTests(textOf(name), 'a.txt', commands)).toThrow(SHORT)
  expect(() => rewriteMarbleTests(textOf('gossip'), 'a.txt', commands)).toThrow(SHORT)
  expect(rewriteMarbleTests(textOf('quiet'), 'a.txt', commands)).toContain('output2 -p ')
})

it.each<[string, (ms: number) => number, number | undefined]>([
  ['doubles', (ms) => 2 ** ms, 15],
  ['doubles after a quiet time', (ms) => 2 ** (ms - 500), 515],
  ['is steady', (ms) => 1_000 * ms, 525],
  ['raises its pace once', (ms) => 50 * ms + 500 * Math.max(0, ms - 300), undefined],
  ['raises its pace steadily', (ms) => ms ** 2 / 2, undefined],
  ['is one burst', (ms) => 300_000 + ms, undefined],
])('gives up on work that %s', (_, workAt, expectedMs) => {
  const runaway = new Runaway()
  expect(Array.from({ length: 1_000 }, (__, ms) => ms).find((ms) => runaway.isAt(0, workAt(ms), ms))).toBe(expectedMs)
})

it('lets millions of mere timers run, which take only seconds', () => {
  const runaway = new Runaway()
  expect(Array.from({ length: 5_000 }, (__, ms) => ms).find((ms) => runaway.isAt(1_000 * ms, 0, ms))).toBe(4_195)
})

it('leaves events that stop time to the check for livelocks', () => {
  const runaway = new Runaway()
  expect([1e5, 4.9e6].map((events) => runaway.isAt(events, 0, 7))).toEqual([false, false])
})
