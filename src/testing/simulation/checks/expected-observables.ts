/** Marble tests for the application's own Observables, with the same semantics as in RxJS. */
import { isDeepStrictEqual } from 'node:util'
import { Observable, type Subscription, isObservable, timer } from 'rxjs'
import {
  AN_OBSERVABLE,
  A_FUNCTION,
  A_STRING,
  type Rule,
  anyOf,
  checkArgument,
} from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { DrawingError, type MarbleDrawing, parseDrawing } from '../../marbles/drawing.ts'
import { frameAt } from '../../marbles/trace-lanes.ts'
import type { ExpectationHost, PendingExpectations } from './pending-expectations.ts'
import { differenceOf, earlyDifferenceOf, isDrawn } from './compare-marbles.ts'
import { STOPPED } from './runaway.ts'
import { type ActualMark, EXTRA_MARKS_MAX, SOME_VALUES, valueOf } from './marble-difference.ts'
import type {
  ColdObservable,
  Expectations,
  ObservableExpectation,
  SubscriptionsExpectation,
} from './expectations.ts'

/**
 * How long a run continues after open-ended marbles, to check that nothing follows. Also the
 * longest wait for the missing values of a failed expectation.
 */
export const SILENCE_MS = 10_000

const ENDLESS =
  "to test the start of an endless Observable, pass subscription marbles such as '^---!'"

const A_SOURCE = anyOf(AN_OBSERVABLE, A_FUNCTION)
const SOME_MARBLES = anyOf(A_STRING, {
  expected: 'an array of strings',
  accepts: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string'),
})
const A_LOG: Rule = {
  expected: 'the subscriptions of world.cold()',
  accepts: (value) => LOGS.has(value as object),
}

const LOGS = new WeakSet<object>()

type Source = Parameters<Expectations['expectObservable']>[1]
type Span = ColdObservable<unknown>['subscriptions'][number]

/** Implements `expectObservable`, `expectSubscriptions` and `cold` for one simulation. */
export class ExpectedObservables {
  readonly #host: ExpectationHost
  readonly #pending: PendingExpectations
  readonly #frameMs: number
  /**
   * When `expectObservable` was last called. The frames of `expectSubscriptions` count from then.
   */
  #lastFromMs: number | undefined

  constructor(host: ExpectationHost, pending: PendingExpectations, frameMs: number) {
    this.#host = host
    this.#pending = pending
    this.#frameMs = frameMs
  }

  cold<T = string>(
    marbles: string,
    values: Readonly<Record<string, T>> | readonly T[] = {},
    error: unknown = 'error',
  ): ColdObservable<T> {
    const { marks } = this.#parseValues('cold', marbles, values)
    const subscriptions: Span[] = []
    const source = new Observable<T>((subscriber) => {
      const span = { subscribedMs: this.#host.nowMs, unsubscribedMs: Infinity }
      subscriptions.push(span)
      subscriber.add(() => (span.unsubscribedMs = this.#host.nowMs))
      for (const mark of marks) {
        const emit = (): void => {
          if (mark.kind === 'next') subscriber.next(valueOf(mark.letter, values) as T)
          else if (mark.kind === 'error') subscriber.error(error)
          else subscriber.complete()
        }
        // The timer belongs to the subscriber's process, so it pauses and crashes with that
        // process.
        subscriber.add(timer(mark.frame * this.#frameMs).subscribe(emit))
      }
    })
    LOGS.add(subscriptions)
    return Object.assign(source, { subscriptions })
  }

  expectObservable(pid: Pid, source: Source, subscription: string = '^'): ObservableExpectation {
    const [call, host] = ['expectObservable', this.#host]
    checkArgument(call, 'pid', pid, A_PID_FIRST)
    this.#pending.checkPid(pid)
    checkArgument(call, 'source', source, A_SOURCE)
    checkArgument(call, 'subscription', subscription, A_STRING)
    const [from, until] = this.#parseSubscription(subscription)
    const [name, fromMs] = [`${call}(${pid})`, host.nowMs]
    this.#lastFromMs = fromMs
    const { actual, stop } = this.#record(pid, source, fromMs + from * this.#frameMs)
    if (until < Infinity) host.schedule(fromMs + until * this.#frameMs, stop)
    const expectation: ObservableExpectation = {
      toBe: (marbles, values = {}, error) => {
        const drawing = this.#parseValues(`${name}.toBe`, marbles, values)
        const isOpen = until === Infinity && drawing.marks.every(({ kind }) => kind === 'next')
        const frames = Math.max(drawing.frames, from + 1, until === Infinity ? 0 : until + 1)
        const untilMs = fromMs + frames * this.#frameMs + (isOpen ? SILENCE_MS : 0)
        const legend = { values, error, frameMs: this.#frameMs, endless: ENDLESS }
        const evaluate = (): string | undefined => {
          stop()
          return isDrawn(drawing, actual, legend)
            ? undefined
            : differenceOf(drawing, actual, legend)
        }
        const evaluateEarly = (): string | undefined =>
          earlyDifferenceOf(drawing, actual, legend, frameAt(host.nowMs, fromMs, this.#frameMs))
        this.#pending.add(expectation, untilMs, { evaluate, evaluateEarly })
      },
    }
    return this.#pending.announce(expectation, name)
  }

  expectSubscriptions(log: readonly Span[]): SubscriptionsExpectation {
    const call = 'expectSubscriptions'
    checkArgument(call, 'subscriptions', log, A_LOG)
    const fromMs = this.#lastFromMs ?? this.#host.nowMs
    const frameOf = (atMs: number): number => frameAt(atMs, fromMs, this.#frameMs)
    const expectation: SubscriptionsExpectation = {
      toBe: (marbles) => {
        checkArgument(`${call}.toBe`, 'marbles', marbles, SOME_MARBLES)
        const drawn = [marbles].flat().filter((one) => /[\^!]/.test(one))
        const expected = drawn.map((one) => this.#parseSubscription(one))
        const frames = Math.max(0, ...expected.flat().filter(Number.isFinite)) + 1
        const isOpen = expected.length === 0 || expected.some(([, until]) => until === Infinity)
        const untilMs = fromMs + frames * this.#frameMs + (isOpen ? SILENCE_MS : 0)
        /**
         * Compares the subscriptions before `endFrame`. A mismatch lists at most `shown` actual
         * ones.
         */
        const compare = (endFrame: number, shown: number): string | undefined => {
          const actual = log.map((one) => [frameOf(one.subscribedMs), frameOf(one.unsubscribedMs)])
          const isSame = isDeepStrictEqual(
            spansBefore(actual, endFrame),
            spansBefore(expected, endFrame),
          )
          if (isSame && actual.length <= expected.length) return undefined
          return `expected ${renderSpans(expected)}, but got ${renderSpans(actual.slice(0, shown))}`
        }
        const evaluateEarly = (): string | undefined => {
          const difference = compare(frameOf(this.#host.nowMs), expected.length + EXTRA_MARKS_MAX)
          return difference && `${difference}; ${STOPPED}`
        }
        const evaluate = (): string | undefined => compare(Infinity, Infinity)
        // Evaluate this first, because evaluating `expectObservable` unsubscribes from the source.
        this.#pending.addFirst(expectation, untilMs, { evaluate, evaluateEarly })
      },
    }
    return this.#pending.announce(expectation, call)
  }

  #record(pid: Pid, source: Source, atMs: number): { actual: ActualMark[]; stop: () => void } {
    const host = this.#host
    const fromMs = host.nowMs
    const actual: ActualMark[] = []
    const frame = (): number => frameAt(host.nowMs, fromMs, this.#frameMs)
    let running: { readonly restarts: number; readonly subscription: Subscription } | undefined
    host.schedule(atMs, () =>
      host.as(pid, (node, local) => {
        const values = isObservable(source) ? source : source(node)
        checkArgument('expectObservable', 'the result of source', values, AN_OBSERVABLE)
        const subscription = values.subscribe({
          next: (value) => actual.push({ frame: frame(), kind: 'next', value }),
          error: (error: unknown) => actual.push({ frame: frame(), kind: 'error', error }),
          complete: () => actual.push({ frame: frame(), kind: 'complete' }),
        })
        running = { restarts: local.restarts, subscription }
      }),
    )
    const stop = (): void => {
      // Do not unsubscribe in a crashed process, which runs no teardown logic.
      if (!host.alive(pid)) return
      host.as(pid, (_, { restarts }) => {
        if (running?.restarts === restarts) running.subscription.unsubscribe()
      })
    }
    return { actual, stop }
  }

  #parseValues(call: string, marbles: string, values: object): MarbleDrawing {
    checkArgument(call, 'marbles', marbles, A_STRING)
    checkArgument(call, 'values', values, SOME_VALUES)
    const drawing = parseDrawing(marbles, this.#frameMs, 'any')
    if (drawing.marks.some(({ kind }) => kind === 'subscribe' || kind === 'unsubscribe')) {
      throw new DrawingError(`"${marbles}": ^ and ! belong in subscription marbles`)
    }
    return drawing
  }

  /** Returns the frames of `^` and `!`. As in RxJS, a missing `^` is the first frame. */
  #parseSubscription(marbles: string): readonly [number, number] {
    if (/[^-^!()\s\d.ms]/.test(marbles)) {
      throw new DrawingError(`"${marbles}": subscription marbles may only contain ^ and !`)
    }
    const hasStart = marbles.includes('^')
    const [start, end] = parseDrawing(hasStart ? marbles : `^ ${marbles}`, this.#frameMs).marks
    return [start?.frame ?? 0, end === undefined ? Infinity : end.frame - (hasStart ? 0 : 1)]
  }
}

const A_PID_FIRST: Rule = {
  expected: 'the pid of the node that subscribes, as in expectObservable(1, (node) => source)',
  accepts: (value) => typeof value === 'number',
}

function spansBefore(spans: readonly (readonly number[])[], endFrame: number): number[][] {
  const past = spans.map((span) => span.filter((frame) => frame < endFrame))
  return past.filter(({ length }) => length > 0)
}

function renderSpans(spans: readonly (readonly number[])[]): string {
  const texts = spans.map(([from, until]) =>
    until === Infinity ? `^ at frame ${from}` : `^ at frame ${from} and ! at frame ${until}`,
  )
  return texts.length === 0 ? 'no subscription' : texts.join('; ')
}
