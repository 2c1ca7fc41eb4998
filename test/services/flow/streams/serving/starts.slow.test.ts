/** A provider whose thread is the limit, on a model of the event loop in which work takes time. */
import { Subscription } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { TimeSlicer } from '../../../../../src/services/flow/time-slicer.ts'
import { NO_EVIDENCE } from '../../../../../src/services/flow/streams/shedding/shedding.ts'
import type { ServedStream } from '../../../../../src/services/flow/streams/serving/served-stream.ts'
import { Lane, type Start, Starts } from '../../../../../src/services/flow/streams/serving/starts.ts'
import type { Environment } from '../../../../../src/common/ports/environment.ts'
import '../../../../support/refuse-warnings.ts'

/** Runs timers, sockets and tasks in turn. As ZeroMQ does, it stops reading after 5 ms. */
class Loop {
  nowMs = 0
  readonly socket: { atMs: number; work: () => void }[] = []
  readonly microtasks: (() => void)[] = []
  #timers: { atMs: number; work: () => void; subscription: Subscription }[] = []
  readonly #tasks: (() => void)[] = []
  readonly #atTaskEnd: (() => void)[] = []
  readonly environment = {
    atTaskEnd: (work: () => void) => void this.#atTaskEnd.push(work),
    monotonicMs: () => this.nowMs,
    task: (work: () => void) => void this.#tasks.push(work),
    scheduler: { now: () => this.nowMs, schedule: (work: () => void, ms = 0) => this.after(ms, work) },
  } as unknown as Environment

  work(ms: number): void {
    this.nowMs += ms
  }

  after(ms: number, work: () => void): Subscription {
    const subscription = new Subscription()
    this.#timers.push({ atMs: this.nowMs + Math.max(1, ms), work, subscription })
    return subscription
  }

  run(untilMs: number): void {
    let read = 0
    while (this.nowMs < untilMs) {
      const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs).sort((a, b) => a.atMs - b.atMs)
      this.#timers = this.#timers.filter(({ atMs }) => atMs > this.nowMs)
      for (const { work, subscription } of due) if (!subscription.closed) this.#call(work)
      const endMs = this.nowMs + 5
      while (this.nowMs < endMs && (this.socket[read]?.atMs ?? Infinity) <= this.nowMs) {
        this.#call(this.socket[read++]!.work)
      }
      for (const task of this.#tasks.splice(0)) this.#call(task)
      if (this.#tasks.length > 0) continue
      const times = [untilMs, this.socket[read]?.atMs ?? Infinity, ...this.#timers.map(({ atMs }) => atMs)]
      this.nowMs = Math.max(this.nowMs, Math.min(...times))
    }
  }

  #call(work: () => void): void {
    this.work(0.005)
    work()
    while (this.microtasks.length > 0) this.microtasks.shift()!()
    for (const last of this.#atTaskEnd.splice(0)) last()
  }
}

type Handler = (loop: Loop, done: () => void) => void
interface Sent {
  readonly atMs: number
  readonly timeoutMs?: number
  readonly caller?: number
  readonly isRetry?: boolean
  readonly readMs?: number
}

/** Returns what has become of each call, and the order in which they have started. */
function serve(handler: Handler, calls: readonly Sent[], prepare?: (loop: Loop) => void) {
  const loop = new Loop()
  const starts = new Starts(loop.environment, new TimeSlicer(loop.environment))
  const service = { shedding: NO_EVIDENCE }
  const lanes = Array.from({ length: 200 }, () => new Lane())
  const ends = calls.map(() => 'waiting' as 'waiting' | 'answered' | 'late' | 'shed')
  const order: number[] = []
  for (const [index, { atMs, timeoutMs = Infinity, caller = 0, isRetry = false, readMs = 0.1 }] of calls.entries()) {
    const stream = { isRunning: true, hasSettled: false, outcome: 'cancelled' as unknown, setup: { id: index, kind: 'request' } }
    let start: Start
    const settle = (outcome: unknown, end: 'answered' | 'shed') => {
      Object.assign(stream, { hasSettled: true }, stream.isRunning && { isRunning: false, outcome })
      ends[index] = loop.nowMs <= atMs + timeoutMs ? end : 'late'
      starts.ended(start, loop.nowMs)
    }
    const open = () => {
      loop.work(readMs)
      start = {
        stream: stream as unknown as ServedStream,
        arrivedMs: loop.nowMs,
        budget: timeoutMs < Infinity ? { ms: timeoutMs, isRetry, service } : undefined,
        startMs: undefined,
        unreadMs: 0,
        lane: lanes[caller]!,
        run: () => (order.push(index), handler(loop, () => settle('succeeded', 'answered'))),
        shed: () => settle({ error: 'shed' }, 'shed'),
      }
      starts.push(start)
    }
    const cancel = () => {
      if (ends[index] === 'waiting' || ends[index] === 'late') starts.cancelled(lanes[caller]!, index, 'timed-out')
      if (!stream.isRunning) return
      stream.isRunning = false
      if (!order.includes(index)) settle('cancelled', 'shed')
    }
    loop.socket.push({ atMs, work: open }, { atMs: atMs + timeoutMs, work: cancel })
  }
  loop.socket.sort((a, b) => a.atMs - b.atMs || 0)
  prepare?.(loop)
  loop.run(calls.at(-1)!.atMs + 10_000)
  const count = (end: string, where: (call: Sent) => boolean = () => true) =>
    calls.filter((call, index) => ends[index] === end && where(call)).length
  return { count, order }
}

const evenly = (perSecond: number, fromMs: number, toMs: number, rest: Omit<Sent, 'atMs'>): Sent[] =>
  Array.from({ length: Math.round((perSecond * (toMs - fromMs)) / 1_000) }, (_, index) => ({
    atMs: fromMs + (index * 1_000) / perSecond,
    ...rest,
  }))
const burst = (length: number, atMs: number, rest: Omit<Sent, 'atMs'>) =>
  Array.from({ length }, () => ({ atMs, ...rest }))

const HANDLERS: Record<string, (ms: number) => Handler> = {
  'at once': (ms) => (loop, done) => (loop.work(ms), done()),
  'in a microtask': (ms) => (loop, done) => void loop.microtasks.push(() => (loop.work(ms), done())),
  'after a quick query': (ms) => (loop, done) => void loop.after(5, () => (loop.work(ms), done())),
  'after a slow query': (ms) => (loop, done) => void loop.after(200, () => (loop.work(ms), done())),
  'between two queries': (ms) => (loop, done) =>
    void loop.after(5, () => (loop.work(ms), loop.after(20, done))),
}
const blocking = HANDLERS['at once']!(10)

describe.each(Object.entries(HANDLERS))('handlers that work %s', (name, handlerOf) => {
  const cases = [1.1, 2, 10].flatMap((factor) => [[factor, 10, 1_000], [factor, 100, 1_000], [factor, 25, 5_000]] as const)
  // Work after a query cannot be told from other work of the process, so it needs `concurrency`.
  it.each(name.includes('quer') ? [] : cases)('at %d times the capacity, of %i ms with a timeout of %i ms', (factor, ms, timeoutMs) => {
    const capacity = 1_000 / ms
    const endMs = (factor < 2 ? 15 : 6) * timeoutMs + 10_000
    const calmMs = endMs + 2 * timeoutMs
    const { count } = serve(handlerOf(ms), [
      ...evenly(factor * capacity, 0, endMs, { timeoutMs }),
      ...evenly(capacity / 2, endMs, calmMs + 2_000, { timeoutMs }),
    ])
    const isMeasured = ({ atMs }: Sent) => atMs >= endMs - timeoutMs - 8_000 && atMs < endMs - timeoutMs
    expect(count('answered', isMeasured)).toBeGreaterThanOrEqual(0.8 * 8 * capacity)
    expect(count('late', isMeasured)).toBeLessThanOrEqual(0.1 * factor * 8 * capacity)
    expect(count('answered', ({ atMs }) => atMs >= calmMs)).toBe(capacity)
  })

  it('serve a burst that fits completely, and in order', () => {
    const { count, order } = serve(handlerOf(10), burst(400, 0, { timeoutMs: 5_000 }))
    expect([count('answered'), order]).toEqual([400, order.toSorted((a, b) => a - b)])
  })
})

it('the excess of a burst does not run', () => {
  const { count, order } = serve(blocking, burst(300, 0, { timeoutMs: 1_000 }))
  expect(count('answered')).toBeGreaterThan(92)
  expect(order.length - count('answered')).toBeLessThan(5)
})

it.each(['at once', 'in a microtask'])('a large call starts as soon as it is read, if handlers end %s', (name) => {
  const startsMs: number[] = []
  const handler: Handler = (loop, done) => (startsMs.push(Math.floor(loop.nowMs)), HANDLERS[name]!(0)(loop, done))
  serve(handler, burst(5, 0, { timeoutMs: 5_000, readMs: 6 }))
  expect(startsMs).toEqual([6, 12, 18, 24, 30])
})

it('calls without a timeout are never shed', () => {
  const calls = evenly(300, 0, 3_000, { timeoutMs: 500 }).map((call, at) => (at % 2 ? call : { atMs: call.atMs }))
  const { count, order } = serve(blocking, calls)
  expect(count('answered', ({ timeoutMs }) => timeoutMs === undefined)).toBe(450)
  expect(calls.length - order.length).toBeGreaterThan(350)
})

it('a caller that sends too much loses only its own calls', () => {
  const calls = [...evenly(500, 0, 5_000, { timeoutMs: 1_000 }), ...evenly(20, 0, 5_000, { timeoutMs: 200, caller: 1 })]
  expect(serve(blocking, calls).count('answered', ({ caller }) => caller === 1)).toBe(100)
})

it.each([20, 200])('%i callers at twice the capacity get 80%% of it', (callers) => {
  const calls = evenly(200, 0, 12_000, { timeoutMs: 500 }).map((call, at) => ({ ...call, caller: at % callers }))
  expect(serve(blocking, calls).count('answered', ({ atMs }) => atMs >= 2_000 && atMs < 11_000)).toBeGreaterThan(720)
})

it('retries go behind first attempts, and do not starve', () => {
  const retries = evenly(500, 0, 5_000, { timeoutMs: 1_000, isRetry: true })
  const some = serve(blocking, [...retries, ...evenly(80, 0, 5_000, { timeoutMs: 1_000 })])
  expect(some.count('answered', ({ isRetry }) => !isRetry)).toBe(400)
  const full = serve(blocking, [...retries, ...evenly(200, 0, 5_000, { timeoutMs: 1_000 })])
  expect(full.count('answered', ({ isRetry, atMs }) => isRetry === true && atMs < 4_000)).toBeGreaterThan(12)
})

it.each([
  ['in slices', 5, 5],
  ['for 300 ms each second', 300, 1_000],
  ['for 700 ms every 3 s', 700, 3_000],
])('other work that blocks the thread %s does not make it shed handlers that only wait', (_, ms, everyMs) => {
  const waiting: Handler = (loop, done) => void loop.after(50, done)
  const calls = [...evenly(100, 0, 10_000, { timeoutMs: 1_500 }), ...burst(1_000, 10_000, { timeoutMs: 1_500 })]
  const { count } = serve(waiting, calls, (loop) => {
    const block = () => (loop.after(everyMs, block), loop.work(ms))
    loop.after(500, block)
  })
  expect(count('answered')).toBe(calls.length)
})

it('other work in pieces of 300 ms does not limit a burst to one slice in each turn', () => {
  const calls = burst(1_000, 0, { timeoutMs: 5_000, readMs: 0.01 })
  const { count } = serve((loop, done) => void loop.after(20, done), calls, (loop) => {
    const block = () => (loop.work(300), loop.environment.task!(block))
    block()
  })
  expect(count('answered')).toBe(1_000)
})

it('the calls that still wait when an overload ends are not started in vain', () => {
  const { count, order } = serve(blocking, evenly(400, 0, 4_000, { timeoutMs: 1_000 }))
  const last = order.filter((index) => index >= 1_200).length
  expect(last - count('answered', ({ atMs }) => atMs >= 3_000)).toBeLessThan(5)
})

it('starts blocking async handlers one at a time after a long wait, before any call has missed', () => {
  const together: number[] = []
  const handler: Handler = (loop, done) => {
    HANDLERS['in a microtask']!(20)(loop, done)
    if (loop.nowMs > 1_500) together.push(loop.microtasks.length)
  }
  const { count } = serve(handler, evenly(200, 0, 1_000, { timeoutMs: 6_000 }))
  expect([count('answered'), Math.max(...together)]).toEqual([200, 1])
})
