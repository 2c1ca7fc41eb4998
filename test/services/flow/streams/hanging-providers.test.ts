/** Whether node 3, which is ejected as slow, takes over while the quick node 2 is silent. */
import { NEVER, type Observable, ignoreElements, timeout, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { Numbers, Work, cluster, upTo } from '../cluster.ts'

type Handler = () => Observable<number>
type Call = (node: rx.ClusterNode) => Observable<unknown>

interface Tools {
  readonly world: World
  readonly handlers: Record<2 | 3, Handler>
  /** Makes 50 calls a second, and returns how many of them node 3 has started. */
  load(count: number, call?: Call): number
}

const stream: Call = (node) => rx.observe(node, rx.oneOf(), Numbers, 0)
const request: Call = (node) => rx.request(node, rx.oneOf(), Work, 0)
const within =
  (ms: number, call: Call): Call =>
  (node) =>
    call(node).pipe(timeout(ms))

function run(usualCall: Call, body: (tools: Tools) => void) {
  cluster((on, world) => {
    const handlers: Tools['handlers'] = { 2: () => timer(5), 3: () => timer(5) }
    const starts = { 2: 0, 3: 0 }
    for (const pid of [2, 3] as const) {
      const work = () => {
        starts[pid]++
        return handlers[pid]()
      }
      on(pid, (node) => rx.handle(node, Work, work, { offer: true }))
      on(pid, (node) => rx.serve(node, Numbers, work))
    }
    const load = (count: number, call = usualCall) => {
      starts[3] = 0
      for (const _ of upTo(count)) on(1, call, 20)
      return starts[3]
    }
    body({ world, handlers, load })
  })
}

function eject({ world, handlers, load }: Tools, handler: Handler) {
  handlers[3] = handler
  load(300)
  expect(world.node(1).stats().flow?.providersEjected).toBe(1)
}

describe('a hanging provider gets only probes during a hiccup of the other', () => {
  function expectOnlyProbes(tools: Tools) {
    eject(tools, () => NEVER)
    tools.world.pause(2)
    // One is the periodic probe, and one shows whether it has recovered.
    expect(tools.load(40)).toBeLessThanOrEqual(2)
  }

  it('if it has never answered', () => run(within(1_000, stream), expectOnlyProbes))

  it('if it has answered before', { tags: 'slow' }, () =>
    run(within(1_000, stream), (tools) => {
      tools.load(20)
      expectOnlyProbes(tools)
    }),
  )

  it.each([
    ['streams', within(200, stream)],
    ['requests', within(500, request)],
  ])('if the caller cancels its %s early', { tags: 'slow' }, (_, call) =>
    run(call, expectOnlyProbes),
  )
})

describe('a dead host gets the calls of at most half a second', { tags: 'slow' }, () => {
  function expectTakeOver({ world, load }: Tools) {
    world.inject('partition 1,3|2')
    expect(100 - load(100)).toBeLessThanOrEqual(25)
  }

  it.each([
    ['answers after 400 ms', () => timer(400)],
    ['completes without a value after 400 ms', () => timer(400).pipe(ignoreElements())],
  ])('beside a provider that %s', (_, handler) =>
    run(stream, (tools) => {
      eject(tools, handler)
      expectTakeOver(tools)
    }),
  )

  it('beside a provider that has stopped hanging', () =>
    run(within(1_000, stream), (tools) => {
      eject(tools, () => NEVER)
      eject(tools, () => timer(100))
      expectTakeOver(tools)
    }))

  it.each([0, 40, 80])('beside a provider that recovers just then, %i calls later', (calls) =>
    run(within(1_000, stream), (tools) => {
      eject(tools, () => NEVER)
      tools.load(calls)
      tools.handlers[3] = () => timer(10)
      expectTakeOver(tools)
    }),
  )

  it('beside a provider whose calls were cancelled before it could answer', () =>
    run(stream, (tools) => {
      eject(tools, () => timer(100))
      tools.load(300, within(50, stream))
      while (tools.load(1, within(50, stream)) === 0);
      expectTakeOver(tools)
    }))
})

it(
  'the fewest pending calls decide beside a dead host if all feeds are quiet',
  { tags: 'slow' },
  () =>
    run(within(1_000, stream), (tools) => {
      eject(tools, () => NEVER)
      tools.handlers[2] = () => NEVER
      tools.load(50)
      tools.world.inject('partition 1,3|2')
      expect(tools.load(100)).toBe(50)
    }),
)
