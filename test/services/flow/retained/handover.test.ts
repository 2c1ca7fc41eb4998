/** What `close()` does about retained messages that a peer has not got. */
import * as t from 'io-ts'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { type On, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Catalog = rx.defineTopic({ name: 'catalog', value: t.string, retain: 1 })
const COUNT = 500

/** Node 1 is a server, and node 2 a script whose queue takes a tenth of its values. */
function tools(on: On, world: World) {
  const warnings: string[] = []
  const { environment } = flowOf('test', world.node(2)).mesh
  Object.assign(environment, { warn: (text: string) => text.includes('retained') && warnings.push(text) })
  const letters = on(2, (node) => node.deadLetters, 0).values
  const follow = (pattern = '>') => {
    const live = world.as(1, (node) => rx.retainedMap(node, Catalog, pattern))
    on(1, () => live, 1_000)
    return live
  }
  const close = (pid: number) => world.as(pid, (node) => void node.close())
  /** @returns how long the close took */
  const runScript = (meanwhile = () => {}, count = COUNT) => {
    const [startMs, closed] = [world.nowMs, on(2, (node) => node.closed, 0)]
    world.as(2, (node) => upTo(count).forEach((id) => rx.publishOne(node, Catalog, `sku.${id}`, 'x'.repeat(1_000))))
    close(2)
    meanwhile()
    world.runUntil(() => closed.end === 'complete', 10_000)
    const tookMs = world.nowMs - startMs
    world.run(1_000)
    return tookMs
  }
  const sync = () => on(2, (node) => rx.retainedMap(node, Catalog), 1_000)
  return { on, world, warnings, letters, follow, close, runScript, sync }
}

describe.each(['all to all', 'on a bus', 'on a bus with a roster'])('%s', (kind) => {
  function script(body: (all: ReturnType<typeof tools>) => void, more: SimulationOptions['limits'] = {}) {
    if (kind !== 'all to all') withBus({ hasRoster: kind.endsWith('roster') })
    const lazy = kind === 'on a bus' ? ({ connect: 'lazy', idleMs: 400 } as const) : {}
    const limits = { topicBufBytes: 50_000, ...lazy, ...more }
    cluster((on, world) => body(tools(on, world)), { peers: 2, limits })
  }

  it.each(['>', 'sku.499'])('a map of %s gets what a full queue has dropped, and the limit holds', { tags: 'slow' }, (pattern) =>
    script(({ follow, sync, runScript, warnings, letters }) => {
      const live = follow(pattern)
      sync()
      expect(runScript()).toBeLessThan(1_000)
      expect([live.values.size, warnings]).toEqual([pattern === '>' ? COUNT : 1, []])
      if (pattern === '>') expect(letters.length).toBeGreaterThan(400)
    }),
  )

  it('it also gets the first messages of a node that has not kept them until it was found', { tags: 'slow' }, () =>
    script(
      ({ follow, runScript, warnings }) => {
        const live = follow()
        runScript()
        expect([live.values.size, warnings]).toEqual([COUNT, []])
      },
      { bufBytes: 20_000, maxMessageBytes: 10_000 },
    ))

  it.each([
    ['dropped', COUNT, 50_000],
    ['queued', COUNT, 5_000_000],
  ])('a peer that is frozen causes a warning that counts the %s messages', { tags: 'slow' }, (_, count, topicBufBytes) =>
    script(
      ({ world, follow, sync, runScript, warnings }) => {
        follow()
        sync()
        world.as(2, (node) => rx.publishOne(node, Catalog, 'first', ''))
        world.run(1_000)
        world.pause(1)
        expect(runScript(undefined, count)).toBe(2_000)
        expect(warnings).toEqual([
          expect.stringMatching(/^node 2 is closing although node 1 lacks up to 50[01] of its retained messages of topic "catalog": raise closeTimeoutMs$/),
        ])
      },
      { closeTimeoutMs: 2_000, topicBufBytes },
    ),
  )

  it.each(['nobody listens', 'the listener retains nothing', 'the peer closes too', 'the peer unsubscribes'])(
    'it neither waits nor warns if %s', { tags: 'slow' },
    (why) =>
      script(({ on, world, follow, sync, close, runScript, warnings }) => {
        if (why === 'the listener retains nothing') on(1, (node) => rx.listen(node, { ...Catalog, retain: undefined }))
        if (why === 'the peer closes too') follow()
        const leaving = why === 'the peer unsubscribes' ? on(1, (node) => rx.listen(node, Catalog)) : undefined
        sync()
        // On a bus, the first message waits for a search.
        world.as(2, (node) => rx.publishOne(node, Catalog, 'first', ''))
        world.run(1_000)
        const meanwhile = () => (why === 'the peer closes too' ? close(1) : leaving?.subscription?.unsubscribe())
        expect([runScript(meanwhile) < 500, warnings]).toEqual([true, []])
      }),
  )
})

it.each([50_000, 5_000_000])('a peer that is lost during the wait causes a warning, with a queue of %i bytes', (topicBufBytes) =>
  cluster(
    (on, world) => {
      const { follow, sync, runScript, warnings } = tools(on, world)
      follow()
      sync()
      world.pause(1)
      runScript(() => world.run(20_000))
      expect(warnings).toEqual([expect.stringMatching(/up to 50[01] .* check that node/)])
    },
    { peers: 2, limits: { topicBufBytes, closeTimeoutMs: 60_000 } },
  ),
)

it('a gap that was repaired earlier does not hold up the close', () =>
  cluster(
    (on, world) => {
      const { follow, sync, runScript, warnings } = tools(on, world)
      follow()
      sync()
      world.as(2, (node) => upTo(COUNT).forEach((id) => rx.publishOne(node, Catalog, `sku.${id}`, 'x'.repeat(1_000))))
      world.run(1_000)
      expect([runScript(undefined, 0) < 100, warnings]).toEqual([true, []])
    },
    { peers: 2, limits: { topicBufBytes: 50_000 } },
  ))
