/**
 * Runs the checks added with `world.check`. The trace that they observe completes when the run
 * ends.
 */
import { type Observable, Subject, type Subscriber, defer, first, merge, takeUntil } from 'rxjs'
import { describeValue } from '../../../common/base/describe-value.ts'
import { textProperty } from '../../../common/base/thrown-text.ts'
import { AN_OBSERVABLE, checkArgument } from '../../../common/model/check-arguments.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { ExploreWarning } from '../run-stats/counts.ts'
import type { RunStats } from '../run-stats/run-stats.ts'
import { describeThrown } from '../time/call-site.ts'
import type { Replacements } from '../time/replacements.ts'

/** The errors of `first`, `last`, `single` and `elementAt` if the trace ends without a match. */
const NO_MATCH = /^(Empty|NotFound|ArgumentOutOfRange)Error$/

/**
 * The base limit on how often a check may resubscribe to the completed trace. Each trace event adds
 * one, to allow for example one stage per key. A limit is needed because an endless `repeat` looks
 * like a long `concat`. Nobody writes 20 stages by hand.
 */
const STAGES_MIN = 20

const READ_COUNTERS = new WeakMap<object, (by?: number) => void>()

/**
 * Returns a function that a built-in check, such as `oneLeaderPerTerm`, calls to count the outputs
 * that give it something to check.
 */
export function readCounterOf(trace: object): () => void {
  const countRead = READ_COUNTERS.get(trace) ?? ((): void => undefined)
  countRead(0)
  return countRead
}

/** The parts of the simulation that `TraceChecks` uses. */
interface Host {
  readonly nowMs: number
  readonly isOver: boolean
  readonly search: object | undefined
  readonly trace: Observable<TraceEvent>
  readonly wholeTrace: Observable<TraceEvent>
  readonly runStats: RunStats
  violate(check: string, detail: string, cause?: unknown, warning?: ExploreWarning): void
}

/**
 * Runs the trace checks of one simulation. A value that a check emits only when the trace completes
 * can be allowed, because operators such as `debounceTime` also flush then.
 */
export class TraceChecks {
  isComplete = false
  readonly #host: Host
  /** One function per check, which completes that check's trace. */
  readonly #completers: (() => void)[] = []
  /**
   * New subscribers of an already completed Subject, such as a `groupBy` group, whose completion is
   * deferred.
   */
  readonly #latecomers: Subscriber<unknown>[] = []
  /** When each check was added, by its name. */
  readonly #addedMs = new Map<string, number>()

  constructor(host: Host) {
    this.#host = host
  }

  add(name: string, violations: (trace: Observable<TraceEvent>) => Observable<string>): void {
    const { trace: later, wholeTrace, runStats, nowMs } = this.#host
    const ended = new Subject<void>()
    // Emit the startup events through a hot Subject, or `repeat` would replay them forever.
    const early = new Subject<TraceEvent>()
    let isAdded = false
    const trace = defer(() => (isAdded ? wholeTrace : merge(early, later))).pipe(takeUntil(ended))
    READ_COUNTERS.set(trace, (by) => runStats.count('check', name, 'read', by))
    const found = violations(trace)
    checkArgument('check', `the result of "${name}"`, found, AN_OBSERVABLE)
    /**
     * The values that the check emits in stages that start only after its trace has completed. A
     * stage is one subscription to the trace, as made by `concat` or `repeat`.
     */
    let late: string[] | undefined
    let isUnmatched = false
    found.subscribe({
      next: (value: unknown) => {
        const detail = typeof value === 'string' ? value : describeValue(value)
        if (late === undefined) this.#fail(name, detail)
        else late.push(detail)
      },
      error: (error: unknown) => {
        if (!this.isComplete) throw error
        const type = textProperty(error, 'name') ?? 'Error'
        isUnmatched = NO_MATCH.test(type)
        if (isUnmatched) this.#noteUnmatched(name, type)
        else this.#fail(name, describeThrown(error), error)
      },
    })
    wholeTrace.subscribe((event) => early.next(event)).unsubscribe()
    isAdded = true
    let stagesLeft = STAGES_MIN
    wholeTrace.subscribe(() => stagesLeft++)
    this.#addedMs.set(name, nowMs)
    // Unless the check was added at time 0, only a later event counts as seen. A check added at the
    // very end of a run may still see events of that same instant.
    wholeTrace
      .pipe(first(({ atMs }) => nowMs === 0 || atMs > nowMs))
      .subscribe(() => this.#host.isOver || runStats.suspicions.clear(`${name} saw no event`))
    this.#completers.push(() => {
      ended.next()
      late = []
      const isOpen = (): boolean => ended.observed || this.#latecomers.length > 0
      for (let stage = 1; (stage < STAGES_MIN || stagesLeft > 0) && isOpen(); stage++) {
        // Charge one stage per subscriber, or a `repeat` in every group would take quadratic time.
        stagesLeft -= Math.max(1, this.#latecomers.length)
        for (const subscriber of this.#latecomers.splice(0)) subscriber.complete()
        ended.next()
      }
      // Count the late values as violations only if the check has ended. Those of an endless
      // `repeat` say nothing about the run.
      if (!isOpen()) for (const detail of late) this.#fail(name, detail)
      else if (late[0] !== undefined) this.#noteLoop(name, late[0])
      this.#latecomers.length = 0
      late = undefined
      if (!isUnmatched) runStats.suspicions.clear(`${name} never matched`)
    })
  }

  /**
   * Raises a suspicion for each check that has seen no event. Call it before the
   * nodes are closed.
   */
  noteUnused(): void {
    for (const [check, addedMs] of this.#addedMs) {
      const name = `${check} saw no event`
      const problem = 'nothing happened after the check was added'
      const remedy =
        'Add it before time passes, and before the first await, unless it tests silence'
      // If time has passed since, the check may be a test of silence.
      const isHint = this.#host.nowMs > addedMs
      this.#host.runStats.suspicions.raise(name, () => ({ name, problem, remedy, isHint }))
    }
  }

  /**
   * Completes the trace of every check. Until `replacements` are restored, a completed Subject
   * defers the completion of new subscribers. Otherwise, `repeat` would resubscribe until the stack
   * overflows.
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

  /** Gives a hint if a check finds no match in some seeds, and a warning if it does so in all. */
  #noteUnmatched(check: string, type: string): void {
    const { runStats } = this.#host
    const name = `${check} ended in ${type}`
    const problem = 'the check still waited for an event as its trace completed'
    const remedy =
      'If the event must come, use defaultIfEmpty to emit a violation; if not, use take(1)'
    runStats.suspicions.raise(`${check} never matched`, () => ({ name, problem, remedy }))
    if (this.#host.search !== undefined) runStats.hint(name, problem, remedy)
  }

  #fail(check: string, detail: string, cause?: unknown): void {
    if (!this.isComplete) return this.#host.violate(check, detail, cause)
    const name = `${check} at completion`
    const remedy = 'The check emitted this as its trace completed'
    if (this.#host.runStats.objectsTo(name))
      this.#host.violate(check, detail, cause, { name, problem: detail, remedy })
  }
}
