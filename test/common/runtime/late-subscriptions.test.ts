/** Loops that subscribe to a closed node again and again. */
import { EMPTY, NEVER, Observable, defer, finalize, of, repeat } from 'rxjs'
import { expect, it } from 'vitest'
import { LateSubscriptions, lateGuard } from '../../../src/common/runtime/late-subscriptions.ts'
import { manualTime, upTo } from '../../services/flow/manual-time.ts'

const { stackTraceLimit } = Error

function setUp() {
  const time = manualTime()
  const warnings: string[] = []
  const idle: [work: () => void, delayMs: number][] = []
  const environment = {
    ...time.environment,
    warn: (text: string) => void warnings.push(text),
    idleTimer: (work: () => void, delayMs: number) => (idle.push([work, delayMs]), () => {}),
  }
  const late = new LateSubscriptions(environment as never, 7)
  /** A loop without a deep stack, as one through promises: each end is followed by a subscription. */
  const loop = () => {
    const state = { ends: 0, limit: Infinity }
    const subscribe = () => {
      for (let hasEnded = true; hasEnded && state.ends < state.limit;) {
        let isWaiting = false
        hasEnded = false
        late.end(() => (state.ends++, isWaiting ? subscribe() : (hasEnded = true)))
        isWaiting = true
      }
    }
    return Object.assign(state, { subscribe })
  }
  return { time, late, warnings, idle, loop }
}

it('ends 1,000 subscriptions of a task at once, and the others in order in a later one', () => {
  const { time, late, warnings } = setUp()
  for (const _ of upTo(3)) {
    const ended: number[] = []
    for (const index of upTo(1_003)) late.end(() => ended.push(index))
    expect([ended.length, time.tasks.size]).toEqual([1_000, 2])
    time.run()
    expect(ended).toEqual(upTo(1_003))
    late.end(() => {})
    time.run()
  }
  expect(warnings).toEqual([])
})

it('warns once of a loop that needs a second round', () => {
  const { time, warnings, idle, loop } = setUp()
  const calls = Object.assign(loop(), { limit: 10_000 })
  calls.subscribe()
  expect(warnings).toEqual([])
  time.step()
  time.step()
  expect(warnings).toHaveLength(1)
  time.run()
  expect([calls.ends, idle, warnings]).toEqual([
    10_000,
    [],
    [
      'node 7 is closed, but new calls are still being made on it: ' +
        'use retryBackoff instead of retry, or end the loop with takeUntil(node.closing)',
    ],
  ])
})

it('slows a loop to a round per 500 ms after 20,000 subscriptions, until it has ended', () => {
  const { time, idle, loop } = setUp()
  const calls = loop()
  for (const _ of upTo(2)) {
    Object.assign(calls, { ends: 0, limit: 30_000 }).subscribe()
    time.run()
    expect([calls.ends, idle.map(([, delayMs]) => delayMs)]).toEqual([1_000 + 20 * 1_001, [500]])
    calls.limit = calls.ends + 5
    idle.pop()?.[0]()
    time.run()
    expect([calls.ends, idle]).toEqual([calls.limit, []])
  }
})

it('gives many loops four rounds before it slows them', () => {
  const { time, late, idle } = setUp()
  let rounds = 0
  for (const _ of upTo(1_000)) late.end(() => {})
  const flood = () => {
    rounds++
    for (const _ of upTo(21_000)) late.end(() => {})
    late.end(flood)
  }
  late.end(flood)
  time.run()
  expect([rounds, idle.length]).toEqual([4, 1])
})

it('breaks up repeat before the stack overflows, and ends single subscriptions at once afterwards', () => {
  const { time, late } = setUp()
  let count = 0
  const ended = defer(() => (count++, EMPTY)).pipe(lateGuard(late, () => true))
  const subscription = ended.pipe(repeat(250)).subscribe()
  expect([count, Error.stackTraceLimit]).toEqual([99, stackTraceLimit])
  time.run()
  expect([count, subscription.closed, ended.subscribe().closed]).toEqual([250, true, true])
})

it('guards a stream only once it has ended, and skips a subscriber that has left', () => {
  const { time, late } = setUp()
  for (const _ of upTo(1_000)) late.end(() => {})
  const log: string[] = []
  let hasEnded = false
  const source = defer(() => (log.push('subscribed'), NEVER)).pipe(finalize(() => log.push('left')))
  const guarded = source.pipe(lateGuard(late, () => hasEnded))
  guarded.subscribe().unsubscribe()
  hasEnded = true
  guarded.subscribe().unsubscribe()
  const staying = guarded.subscribe()
  expect(log.splice(0)).toEqual(['subscribed', 'left'])
  time.run()
  staying.unsubscribe()
  expect(log).toEqual(['subscribed', 'left'])
})

it('leaves the streams of a hand-made mailbox alone', () => {
  const [guard, source, values] = [lateGuard(undefined, () => true), of(1), [] as number[]]
  new Observable<number>((subscriber) => guard.subscribe(source, subscriber)).subscribe((one) =>
    values.push(one),
  )
  expect([guard(source) === source, values]).toEqual([true, [1]])
})

it('guards adopted streams in place, and only once', () => {
  const { time, late } = setUp()
  const [one, two, values] = [of(1), of(2), [] as number[]]
  late.adopt(one)
  late.adopt(one, two)
  for (const _ of upTo(999)) late.end(() => {})
  for (const source of [one, two]) source.subscribe((value) => values.push(value))
  expect(values).toEqual([1])
  time.run()
  expect(values).toEqual([1, 2])
})
