/** Coverage: counts the seeds in which each situation occurred. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { MsgId } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReceivedEvent, TraceEvent } from '../../../node/recording/trace-event.ts'
import { fateOf, isLostToIsolation, messageName } from '../../simulation/envelopes/message-name.ts'
import { parseCallFault } from '../../simulation/faults/call-syntax.ts'
import { renderFault } from '../../simulation/faults/fault-syntax.ts'
import { lateStartsIn } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { type Counts, type ExploreWarning, sumOf } from '../../simulation/run-stats/counts.ts'
import { type Suspicions, joinSuspicions } from '../../simulation/run-stats/hints.ts'
import type { Plan } from '../shared/plan.ts'
import { TraceCounts } from '../summary/trace-counts.ts'

/**
 * Statistics of a set of seeds. `situations` and `checks` count the seeds in which each situation
 * occurred, or each `sometimes` check held.
 */
export interface SeedCounts {
  readonly situations: ReadonlyMap<string, number>
  readonly checks: ReadonlyMap<string, number>
  /**
   * For each of the scenario's own envelope or call faults that must find a match, the number of
   * seeds in which it did.
   */
  readonly faults: ReadonlyMap<string, number>
  /** The counters of all runs, summed. */
  readonly runStats: Counts
  /**
   * The warnings of individual runs, by name. The one from the lowest seed is kept, so the report
   * does not depend on thread timing.
   */
  readonly mistakes: ReadonlyMap<string, ExploreWarning & { readonly seed: number }>
  readonly suspicions: Suspicions
  readonly firstErrors: Suspicions
}

/** The counts before any seed was run. */
export const NO_COUNTS: SeedCounts = {
  situations: new Map(),
  checks: new Map(),
  faults: new Map(),
  runStats: new Map(),
  mistakes: new Map(),
  suspicions: new Map(),
  firstErrors: new Map(),
}

/** Situations that are reported even if no seed has them. */
const ALWAYS_LISTED = ['contention', 'restart', 'output', 'partition', 'pause', 'skew', 'peer lost']
const SEPARATES = /^(partition|cut|isolate) \d/
const DRIFTS = /^skew \d+ (?!x1 \+0ms)/
const CALL_FATES: Readonly<Record<string, string>> = {
  fail: 'failed',
  lose: 'lost',
  delay: 'delayed',
}
/** Maximum number of situations to track, because each string message may have its own name. */
const SITUATIONS_MAX = 200

/** Adds the counts of two sets of seeds. */
export function addCounts(a: SeedCounts, b: SeedCounts): SeedCounts {
  return {
    situations: sum(a.situations, b.situations, SITUATIONS_MAX),
    checks: sum(a.checks, b.checks, Infinity),
    faults: sum(a.faults, b.faults, Infinity),
    runStats: sumOf(a.runStats, b.runStats),
    mistakes: new Map([...a.mistakes, ...b.mistakes].sort(([, x], [, y]) => y.seed - x.seed)),
    suspicions: joinSuspicions(a.suspicions, b.suspicions),
    firstErrors: joinSuspicions(a.firstErrors, b.firstErrors),
  }
}

function sum(
  a: ReadonlyMap<string, number>,
  b: ReadonlyMap<string, number>,
  sizeMax: number,
): ReadonlyMap<string, number> {
  const result = new Map(a)
  for (const [name, count] of b) {
    if (result.size < sizeMax || result.has(name) || ALWAYS_LISTED.includes(name))
      result.set(name, (result.get(name) ?? 0) + count)
  }
  return result
}

/** Returns the counts as `explore` reports them, in an order independent of the threads. */
export function coverageOf({ situations, checks }: SeedCounts): Readonly<Record<string, number>> {
  const entriesOf = (counts: ReadonlyMap<string, number>): (readonly [string, number])[] =>
    [...counts].toSorted(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries([
    ...ALWAYS_LISTED.map((name) => [name, 0] as const),
    ...entriesOf(checks),
    ...entriesOf(situations).filter(([name]) => !checks.has(name)),
  ])
}

/**
 * Checks that each fault in `SeedCounts.faults` has found a match. Called if no seed fails.
 * @throws ClusterError `FAULT_INVALID` for a fault that matched no envelope or call in any seed
 */
export function checkFaultsMet({ faults, situations }: SeedCounts): void {
  const [fault] = [...faults].find(([, seeds]) => seeds === 0) ?? []
  if (fault === undefined) return
  if (parseCallFault(fault) !== undefined) {
    const called = [...situations.keys()].flatMap((key) => /^(\S+) called$/.exec(key)?.[1] ?? [])
    const found = `the methods called were: ${called.join(', ') || 'none'}`
    throw new ClusterError('FAULT_INVALID', `"${fault}": nothing matched in any seed; ${found}`)
  }
  const names = [...situations.keys()].flatMap((key) => /^(\S+) received$/.exec(key)?.[1] ?? [])
  const advice =
    "check the fault's message name, path and time; the messages sent were: " +
    `${names.join(', ') || 'none'}`
  throw new ClusterError(
    'FAULT_INVALID',
    `"${fault}": no matching envelope arrived in any seed: ${advice}`,
  )
}

/** The node whose command or timer has led to an envelope, and when the envelope was sent. */
interface Cause {
  readonly origin: Pid
  readonly sentMs: number
}

/** Records the situations that occur in one run. */
export class RunCoverage {
  readonly #situations = new Set<string>()
  /**
   * Maps each node to the node whose command or timer caused its current activity. Default: itself.
   */
  readonly #origins = new Map<Pid, Pid>()
  readonly #causes = new Map<Pid, Map<MsgId, Cause>>()
  /**
   * Maps each node to the last time that an envelope caused by its command or timer was received.
   */
  readonly #activeMs = new Map<Pid, number>()

  #world: SimWorld | undefined
  #traceCounts: TraceCounts | undefined
  /** The nodes that are still waiting for their `late-start` fault. */
  #unstarted = new Set<Pid>()

  observe(world: SimWorld, plan: Plan): void {
    this.#world = world
    this.#unstarted = new Set(lateStartsIn(plan.faults))
    this.#traceCounts = new TraceCounts(world.runStats, plan)
    world.wholeTrace.subscribe((event) => this.#note(event))
  }

  /** Marks a node as the origin of what it sends next, as after a command or a timer. */
  commanded(pid: Pid): void {
    this.#origins.delete(pid)
  }

  /** Returns the counts of the run. Call it once, after the run. */
  end(): SeedCounts {
    if (this.#world === undefined) return NO_COUNTS
    const { runStats, happened, envelopes, calls, seed, nowMs } = this.#world
    runStats.readMeters()
    if (this.#traceCounts?.end(nowMs) === true) this.#situations.add('peer lost')
    return {
      runStats: runStats.counts,
      suspicions: runStats.suspicions.all,
      firstErrors: runStats.firstErrors.all,
      mistakes: new Map([...runStats.mistakes].map(([name, one]) => [name, { ...one, seed }])),
      situations: new Map([...this.#situations].map((name) => [name, 1])),
      checks: new Map([...happened].map(([name, holds]) => [name, Number(holds)])),
      faults: new Map(
        [...envelopes.met, ...calls.met].map(([fault, met]) => [renderFault(fault), Number(met)]),
      ),
    }
  }

  #note(event: TraceEvent): void {
    this.#traceCounts?.note(event)
    if (event.type === 'output') this.#situations.add('output')
    else if (event.type === 'call') this.#situations.add(`${event.name} called`)
    else if (event.type === 'paused') this.#situations.add('pause')
    else if (event.type === 'timer') this.commanded(event.pid)
    else if (event.type === 'started' && !event.isReopened) {
      // Nodes normally start before the trace begins, so this is a restart unless it is a
      // `late-start`.
      if (!this.#unstarted.delete(event.pid)) this.#situations.add('restart')
      this.commanded(event.pid)
    } else if (event.type === 'fault' && event.envelope !== undefined) {
      const [, , name] = event.fault.split(' ')
      if (!isLostToIsolation(event)) this.#situations.add(`${name} ${fateOf(event.fault)}`)
    } else if (event.type === 'fault') {
      if (SEPARATES.test(event.fault)) this.#situations.add('partition')
      if (DRIFTS.test(event.fault)) this.#situations.add('skew')
      const { action = '', name } = parseCallFault(event.fault) ?? {}
      if (action in CALL_FATES) this.#situations.add(`${name} ${CALL_FATES[action]}`)
    } else if (event.type === 'sent' && !this.#situations.has('contention')) {
      const { pid, msgId, atMs: sentMs } = event
      const causes = this.#causes.get(pid) ?? new Map<MsgId, Cause>()
      this.#causes.set(pid, causes.set(msgId, { origin: this.#origins.get(pid) ?? pid, sentMs }))
    } else if (event.type === 'received' && !isLibraryChannel(event.channel)) this.#received(event)
  }

  #received(event: ReceivedEvent): void {
    this.#situations.add(`${messageName(event)} received`)
    const cause = this.#causes.get(event.from)?.get(event.msgId)
    if (cause === undefined || this.#situations.has('contention')) return
    this.#origins.set(event.pid, cause.origin)
    for (const [origin, activeMs] of this.#activeMs) {
      if (origin !== cause.origin && activeMs > cause.sentMs) this.#situations.add('contention')
    }
    this.#activeMs.set(cause.origin, event.atMs)
  }
}
