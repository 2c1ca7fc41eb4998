/** The checks of `world.check`, whose trace completes at the end of a run. */
import { type Observable, Subject, type Subscriber, defer, first, merge, takeUntil } from 'rxjs'
import { describeValue } from '../../../common/base/describe-value.ts'
import { textProperty } from '../../../common/base/thrown-text.ts'
import { AN_OBSERVABLE, checkArgument } from '../../../common/model/check-arguments.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { RunStats } from '../run-stats/run-stats.ts'
import { describeThrown } from '../time/call-site.ts'
import type { Replacements } from '../time/replacements.ts'

/** The errors of `first`, `last`, `single` and `elementAt` if the trace ends without a match. */
const NO_MATCH = /^(Empty|NotFound|ArgumentOutOfRange)Error$/

/**
 * No exact rule tells an endless `repeat` from a long series of stages. A check may have this many,
 * which is more than anyone writes by hand, and one more for each event, such as one for each key.
 */
const STAGES_MIN = 20

const READ_COUNTERS = new WeakMap<object, (by?: number) => void>()

/** Returns the function with which a ready-made check counts the outputs that it has understood. */
export function readCounterOf(trace: object): () => void {
  const countRead = READ_COUNTERS.get(trace) ?? ((): void => undefined)
  countRead(0)
  return countRead
}

/** The part of a world that the checks need. */
interface Host {
  readonly nowMs: number
  readonly isOver: boolean
  readonly trace: Observable<TraceEvent>
  readonly wholeTrace: Observable<TraceEvent>
  readonly runStats: RunStats
  violate(check: string, detail: string, cause?: unknown): void
}

/** A value emitted at completion fails only a strict run, as `debounceTime` emits then too. */
export class TraceChecks {
  isComplete = false
  readonly #host: Host
  readonly #isStrict: boolean
  /** Completes the trace of each check. */
  readonly #completers: (() => void)[] = []
  /** Subscribers of a completed Subject, such as a group of `groupBy`, that have yet to be told. */
  readonly #latecomers: Subscriber<unknown>[] = []
  readonly #names = new Set<string>()

  constructor(host: Host, isStrict: boolean) {
    this.#host = host
    this.#isStrict = isStrict
  }

  add(name: string, violations: (trace: Observable<TraceEvent>) => Observable<string>): void {
    const { trace: later, wholeTrace, runStats, nowMs } = this.#host
    const ended = new Subject<void>()
    // The events of the start are hot too, or `repeat` would get the same ones for ever.
    const early = new Subject<TraceEvent>()
    let isAdded = false
    const trace = defer(() => (isAdded ? wholeTrace : merge(early, later))).pipe(takeUntil(ended))
    READ_COUNTERS.set(trace, (by) => runStats.count('check', name, 'read', by))
    const found = violations(trace)
    checkArgument('check', `the result of "${name}"`, found, AN_OBSERVABLE)
    /** What the check emits in stages that begin only as its trace completes. */
    let late: string[] | undefined
    found.subscribe({
      next: (value: unknown) => {
        const detail = typeof value === 'string' ? value : describeValue(value)
        if (late === undefined) this.#fail(name, detail)
        else late.push(detail)
      },
      error: (error: unknown) => {
        if (!this.isComplete) throw error
        const type = textProperty(error, 'name') ?? 'Error'
        if (NO_MATCH.test(type)) this.#noteEnd(name, type)
        else this.#fail(name, describeThrown(error), error)
      },
    })
    wholeTrace.subscribe((event) => early.next(event)).unsubscribe()
    isAdded = true
    let stagesLeft = STAGES_MIN
    wholeTrace.subscribe(() => stagesLeft++)
    this.#names.add(name)
    // A check that is added at the end of a run may still see the rest of that moment.
    wholeTrace
      .pipe(first(({ atMs }) => nowMs === 0 || atMs > nowMs))
      .subscribe(() => this.#host.isOver || runStats.suspicions.clear(`${name} saw no event`))
    this.#completers.push(() => {
      ended.next()
      late = []
      const isOpen = (): boolean => ended.observed || this.#latecomers.length > 0
      for (let stage = 1; (stage < STAGES_MIN || stagesLeft > 0) && isOpen(); stage++) {
        // Each subscriber counts, or a `repeat` in every group would take quadratic time.
        stagesLeft -= Math.max(1, this.#latecomers.length)
        for (const subscriber of this.#latecomers.splice(0)) subscriber.complete()
        ended.next()
      }
      // The rounds of a `repeat` that begin after the end of the run say nothing about it.
      if (!isOpen()) for (const detail of late) this.#fail(name, detail)
      else if (late[0] !== undefined) this.#noteLoop(name, late[0])
      this.#latecomers.length = 0
      late = undefined
    })
  }

  /** Notes the checks that have seen no event. Call it before the nodes are closed. */
  noteUnused(): void {
    for (const check of this.#names) {
      const name = `${check} saw no event`
      const problem = 'nothing happened after the check was added'
      const remedy = 'Add it before time passes, and before the first await'
      this.#host.runStats.suspicions.raise(name, () => ({ name, problem, remedy }))
    }
  }

  /**
   * Completes the traces. Until `replacements` are restored, a completed Subject does not complete
   * a new subscriber at once, because `repeat` would then subscribe until the stack is full.
   */
  complete(replacements: Replacements): void {
    this.isComplete = true
    const latecomers = this.#latecomers
    replacements.replace(
      Subject.prototype,
      '_checkFinalizedStatuses',
      (tell) =>
        function (this: Subject<unknown>, subscriber: Subscriber<unknown>): void {
          if (this.isStopped && !this.hasError) latecomers.push(subscriber)
          else Reflect.apply(tell as () => void, this, [subscriber])
        },
    )
    for (const complete of this.#completers) complete()
  }

  #noteLoop(check: string, detail: string): void {
    const problem = `it kept subscribing after the end of the run, so "${detail}" was ignored`
    const remedy = 'If that is a violation, use mergeMap in place of concatMap or repeat'
    this.#host.runStats.hint(`${check} never ended`, problem, remedy)
  }

  #noteEnd(check: string, type: string): void {
    const name = `${check} ended in ${type}`
    this.#host.runStats.suspicions.raise(name, () => ({
      name,
      problem: 'the check still waited for an event as its trace completed',
      remedy: 'If the event must come, use defaultIfEmpty to emit a violation; if not, use take(1)',
    }))
  }

  #fail(check: string, detail: string, cause?: unknown): void {
    const { runStats } = this.#host
    const name = `${check} at completion`
    if (!this.isComplete || (this.#isStrict && !runStats.allowed.includes(name)))
      return this.#host.violate(check, detail, cause)
    const problem = `the check passed, but emits "${detail}" once its trace completes`
    runStats.noteHidden({ name, problem, remedy: 'Set strict: true to make that a violation' })
  }
}
