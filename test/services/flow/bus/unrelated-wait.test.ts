/** On a bus without a roster, a wait on one topic changes the result of no other call. */
import { type Observable, map, of, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { AnyNews, AnyOnline, AnyWork, Anything, cluster, see } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Started = rx.defineTopic({ name: 'started', value: AnyNews.value })
const Flags = rx.defineTopic({ name: 'flags', value: AnyNews.value, retain: 1 })
const TURN_MS = 600

/** What node 2 begins to do after the wait, and the call that node 1 then makes. */
interface Case {
  prepare(node: rx.ClusterNode): unknown
  call(node: rx.ClusterNode): Observable<unknown>
}

const CASES: Record<string, Case> = {
  whenComplete: {
    prepare: (node) => rx.publishOne(node, Flags, 'checkout', 'on'),
    call(node) {
      const flags = rx.retainedMap(node, Flags)
      see(flags)
      return flags.whenComplete().pipe(map((isComplete) => [isComplete, flags.values.size]))
    },
  },
  whenTracked: {
    prepare: (node) => see(rx.presenceList(node, AnyOnline)),
    call(node) {
      see(of(1).pipe(rx.track(node, AnyOnline, 'ann')))
      return rx.whenTracked(node, AnyOnline, 'ann')
    },
  },
  whenPublished: {
    prepare: (node) => see(rx.listen(node, AnyNews)),
    call(node) {
      rx.publishOne(node, AnyNews, 'a', 1)
      return rx.whenPublished(node, AnyNews)
    },
  },
  request: {
    prepare: (node) => see(rx.handle(node, AnyWork, () => 1, { offer: true })),
    call: (node) => rx.request(node, rx.oneOf(), AnyWork, 1).pipe(map(({ msg }) => msg)),
  },
  observe: {
    prepare: (node) => see(rx.serve(node, Anything, () => [1])),
    call: (node) => rx.observe(node, 2, Anything, 1),
  },
}

const idle = () => {}
const listen = (world: World) => world.as(2, (node) => see(rx.listen(node, AnyNews, 'other')))
const crash = (world: World) => world.crash(2)
const start = (world: World) => world.restart(2)

function restart(world: World) {
  crash(world)
  start(world)
}

function closeAndRestart(world: World) {
  world.as(2, (node) => void node.close())
  world.run(6_000)
  restart(world)
}

/** What happens to node 2 before the wait of node 1, and after it. */
type Story = readonly [(world: World) => unknown, (world: World) => unknown]

const STORIES: Record<string, Story> = {
  'used no topic': [idle, idle],
  'used another topic': [listen, idle],
  'was absent': [crash, start],
  'has restarted since': [listen, restart],
  'has closed and restarted since': [listen, closeAndRestart],
}

describe.each<[string, Partial<SimulationOptions>]>([
  ['eager', {}],
  ['lazy', { limits: { connect: 'lazy' } }],
])('with %s sessions', (_, options) => {
  /** Returns the call's first value, and whether it has waited for the end of node 2's long turn. */
  function outcomeOf([before, after]: Story, { prepare, call }: Case, hasWaited: boolean) {
    let outcome: unknown
    let removeBus = idle
    withBus({ isOnHosts: true, onEnd: (undo) => void (removeBus = undo as () => void) })
    cluster(
      (on, world) => {
        before(world)
        world.run(1_000)
        world.as(1, (node) => {
          rx.publishOne(node, Started, 'gateway', 1)
          if (hasWaited) see(rx.whenPublished(node, Started))
        })
        world.run(3_000)
        after(world)
        world.as(2, prepare)
        world.run(5_000)
        world.pause(2)
        const seen = on(1, (node) => call(node).pipe(take(1)), TURN_MS)
        const isEarly = seen.end !== 'open'
        world.resume(2)
        world.run(12_000)
        outcome = { values: seen.values, end: seen.end, isEarly }
      },
      { peers: 2, connected: false, ...options },
    )
    removeBus()
    return outcome
  }

  describe.each(Object.entries(STORIES))('beside a busy peer that %s', (_, story) => {
    it.each(Object.entries(CASES))('%s gives the same as without a wait', (_, one) => {
      expect(outcomeOf(story, one, true)).toEqual(outcomeOf(story, one, false))
    })
  })

  it('a map waits for a busy peer that used no topic at the wait, and gets its value', () => {
    expect(outcomeOf([idle, idle], CASES['whenComplete']!, true)).toEqual({
      values: [[true, 1]],
      end: 'complete',
      isEarly: false,
    })
  })
})
