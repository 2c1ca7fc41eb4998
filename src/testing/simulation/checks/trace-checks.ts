/** The checks of `world.check`, whose trace completes at the end of a run. */
import { type Observable, ReplaySubject, takeUntil } from 'rxjs'
import { describeValue } from '../../../common/base/describe-value.ts'
import { textProperty } from '../../../common/base/thrown-text.ts'
import { AN_OBSERVABLE, checkArgument } from '../../../common/model/check-arguments.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { Census } from '../census/census.ts'
import { describeThrown } from '../time/call-site.ts'

/** The errors of `first`, `last`, `single` and `elementAt` if the trace ends without a match. */
const NO_MATCH = /^(Empty|NotFound|ArgumentOutOfRange)Error$/

const READ_COUNTERS = new WeakMap<object, (by?: number) => void>()

/** Returns the function with which a ready-made check counts the outputs that it has understood. */
export function readCounterOf(trace: object): () => void {
  const countRead = READ_COUNTERS.get(trace) ?? ((): void => undefined)
  countRead(0)
  return countRead
}

/** The part of a world that the checks need. */
interface Host {
  readonly wholeTrace: Observable<TraceEvent>
  readonly census: Census
  violate(check: string, detail: string, cause?: unknown): void
}

/** A value emitted at completion fails only a strict run, as `debounceTime` emits then too. */
export class TraceChecks {
  isComplete = false
  readonly #host: Host
  readonly #isStrict: boolean
  readonly #ended = new ReplaySubject<void>(1)

  constructor(host: Host, isStrict: boolean) {
    this.#host = host
    this.#isStrict = isStrict
  }

  add(name: string, violations: (trace: Observable<TraceEvent>) => Observable<string>): void {
    const { wholeTrace, census } = this.#host
    const trace = wholeTrace.pipe(takeUntil(this.#ended))
    READ_COUNTERS.set(trace, (by) => census.count('check', name, 'read', by))
    const found = violations(trace)
    checkArgument('check', `the result of "${name}"`, found, AN_OBSERVABLE)
    found.subscribe({
      next: (detail: unknown) =>
        this.#fail(name, typeof detail === 'string' ? detail : describeValue(detail)),
      error: (error: unknown) => {
        if (!this.isComplete) throw error
        if (!NO_MATCH.test(textProperty(error, 'name') ?? ''))
          this.#fail(name, describeThrown(error), error)
      },
    })
  }

  complete(): void {
    this.isComplete = true
    this.#ended.next()
  }

  #fail(check: string, detail: string, cause?: unknown): void {
    const { census } = this.#host
    const name = `${check} at completion`
    if (!this.isComplete || (this.#isStrict && !census.allowed.includes(name)))
      return this.#host.violate(check, detail, cause)
    const problem = `the check passed, but emits "${detail}" once its trace completes`
    census.noteHidden({ name, problem, remedy: 'Set strict: true to make that a violation' })
  }
}
