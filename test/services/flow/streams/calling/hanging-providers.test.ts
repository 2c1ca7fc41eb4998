/** Whether node 3, which is ejected as slow, takes over while the quick node 2 is silent. */
import {
  NEVER,
  Observable,
  Subject,
  concat,
  ignoreElements,
  map,
  takeUntil,
  timeout,
  timer,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { callSetup, defineService } from '../../../../../src/nestjs/shared/service.ts'
import { flowOf } from '../../../../../src/services/flow/flow.ts'
import type { World } from '../../../../../src/testing.ts'
import { Numbers, Work, cluster, upTo } from '../../cluster.ts'

type Handler = () => Observable<number>
type Call = (node: rx.ClusterNode) => Observable<unknown>

interface Tools {
  readonly world: World
  readonly handlers: Record<2 | 3, Handler>
  /** Makes 50 calls a second, and returns how many of them node 3 has started. */
  load(count: number, call?: Call): number
}

const Orders = defineService('orders')
const POLICY = {
  waitsIfBusy: true,
  outlastsTimeout: true,
  isSheddable: false,
  needsContext: true,
  avoids: undefined,
  isFailure: () => false,
}

/** The call that `ClusterClient.send` makes, without the promises around it. */
const nestCall: Call = (node) =>
  new Observable((subscriber) => {
    const timing = { timeoutMs: 5_000, graceMs: 5_000 }
    const setup = callSetup(Orders, { target: rx.oneOf(), value: '' }, undefined, timing, POLICY)
    flowOf('test', node).calls.start(setup, subscriber)
  })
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
      on(pid, (node) => rx.serve(node, Orders.stream, () => work().pipe(map(String))))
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

  it('if it has never answered', () => run(within(1_000, nestCall), expectOnlyProbes))

  it('if it has answered before', { tags: 'slow' }, () =>
    run(within(1_000, nestCall), (tools) => {
      tools.load(20)
      expectOnlyProbes(tools)
    }),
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
    run(within(1_000, nestCall), (tools) => {
      eject(tools, () => NEVER)
      eject(tools, () => timer(100))
      expectTakeOver(tools)
    }))

  it.each([0, 40, 80])('beside a provider that recovers just then, %i calls later', (calls) =>
    run(within(1_000, nestCall), (tools) => {
      eject(tools, () => NEVER)
      tools.load(calls)
      tools.handlers[3] = () => timer(10)
      expectTakeOver(tools)
    }),
  )

  it.each([
    ['requests', request],
    ['NestJS calls', nestCall],
  ])('beside a provider whose %s were all cancelled early, as hedged ones are', (_, call) =>
    run(within(100, call), (tools) => {
      eject(tools, () => timer(200))
      expectTakeOver({ ...tools, load: (count) => tools.load(count, call) })
    }),
  )

  it('beside a provider whose calls were cancelled before it could answer', () =>
    run(nestCall, (tools) => {
      eject(tools, () => timer(100))
      tools.load(300, within(50, nestCall))
      while (tools.load(1, within(50, nestCall)) === 0);
      expectTakeOver(tools)
    }))
})

it.each([
  ['streams', stream, 50],
  ['NestJS calls', nestCall, 100],
])(
  'the fewest pending calls decide beside a dead host if all %s are quiet',
  { tags: 'slow' },
  (_, call, count) =>
    run(within(1_000, call), (tools) => {
      eject(tools, () => NEVER)
      tools.handlers[2] = () => NEVER
      tools.load(count)
      tools.world.inject('partition 1,3|2')
      expect(tools.load(100)).toBe(50)
    }),
)

describe(
  'a provider whose calls have no value gets its share beside a dead host',
  { tags: 'slow' },
  () => {
    function ejectAsQuiet(tools: Tools) {
      tools.handlers[2] = () => concat(timer(5), NEVER)
      eject(tools, () => NEVER)
    }

    function expectShare({ world, load }: Tools) {
      world.inject('partition 1,3|2')
      expect(load(100)).toBeGreaterThanOrEqual(35)
    }

    it.each([
      ['streams stay open', stream],
      ['streams are cancelled', within(1_000, stream)],
      ['NestJS calls stay open', nestCall],
    ])('if its %s', (_, call) =>
      run(call, (tools) => {
        ejectAsQuiet(tools)
        expectShare(tools)
      }),
    )

    it.each([
      ['requests', request],
      ['NestJS calls', nestCall],
    ])('if its %s keep being cancelled before it can answer', (_, call) =>
      run(within(100, call), (tools) => {
        eject(tools, () => timer(200))
        expectShare(tools)
      }),
    )

    it('if it has answered since its cancelled NestJS calls began', () => {
      const leaving = new Subject<void>()
      run(
        (node) => nestCall(node).pipe(takeUntil(leaving)),
        (tools) => {
          ejectAsQuiet(tools)
          eject(tools, () => timer(100))
          tools.handlers[3] = () => NEVER
          tools.world.run(200)
          tools.world.as(1, () => leaving.next())
          tools.load(1)
          expectShare(tools)
        },
      )
    })
  },
)
