/**
 * Finds coverage gaps: things that a scenario seems meant to test, but that happened in no seed.
 */
import { isMethodOf } from '../../simulation/faults/call-faults.ts'
import {
  ANSWERED_IN_TIME,
  type Counts,
  type Finding,
  type Subject,
} from '../../simulation/run-stats/counts.ts'
import type { Scenario } from '../scenario.ts'
import type { SeedCounts } from '../search/coverage.ts'

/**
 * Minimum number of commands or calls for a warning that none succeeded. With fewer, faults alone
 * may be the cause.
 */
const ATTEMPTS_MIN = 5

/**
 * Minimum number of seeds for a warning that some work never succeeded. With fewer, faults alone
 * may be the cause.
 */
const SEEDS_MIN = 10

/** Minimum number of seeds for a hint that `envelopeFaults` hit nothing. Some seeds have none. */
const ENVELOPE_SEEDS_MIN = 100

/** Counts keyed by outcome. */
export type Outcomes = Readonly<Record<string, number>>

/**
 * Returns the counters of one subject, such as `handler`, sorted by name. Outcomes with a count of
 * 0 are omitted.
 */
export function rowsOf(counts: Counts, subject: Subject): (readonly [string, Outcomes])[] {
  const byName = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number =>
    a < b ? -1 : 1
  return [...(counts.get(subject) ?? [])]
    .sort(byName)
    .map(([name, outcomes]) => [
      name,
      Object.fromEntries([...outcomes].filter(([, count]) => count > 0).sort(byName)),
    ])
}

/** Formats outcomes as `5 ok, 2 OVERLOADED`. */
export function outcomesText({ ok = 0, ...others }: Outcomes): string {
  return Object.entries({ ok, ...others })
    .map(([outcome, count]) => `${count} ${outcome}`)
    .join(', ')
}

/** Returns the handlers that no call has reached. */
export function uncalledHandlers(counts: Counts): readonly string[] {
  return rowsOf(counts, 'handler')
    .filter(([name, outcomes]) => totalOf(outcomes) === 0 && !isObserved(counts, name))
    .map(([name]) => name)
}

/** Yields each coverage gap in the statistics of all seeds. */
export function* coverageGapsIn(
  seedCounts: SeedCounts,
  scenario: Scenario,
  seeds: number,
): Iterable<Finding> {
  const { runStats: counts } = seedCounts
  if (scenario.commands !== undefined && !counts.has('command'))
    yield warning(
      'no commands',
      '`commands` returned none in any seed',
      'Return a list of { atMs, pid, name }',
    )
  for (const { attempts = Infinity, ...one } of missingWork(seedCounts, scenario)) {
    const isDoubtful = seeds < SEEDS_MIN || attempts < ATTEMPTS_MIN
    const doubt = seeds < SEEDS_MIN ? `fewer than ${SEEDS_MIN} seeds` : 'so few attempts'
    const remedy = `${one.remedy}. With ${doubt}, faults may be the cause`
    yield isDoubtful ? { ...one, remedy, isHint: true } : one
  }
  for (const [name, { read }] of rowsOf(counts, 'check')) {
    const remedy = 'Compare the fields that it reads with those of the outputs'
    if (!read) yield warning(`${name} checked nothing`, 'the check recognized no output', remedy)
  }
  if (counts.get('run')?.has('checks') !== true)
    yield warning(
      'no checks',
      'the scenario registers no check',
      'Call world.check or world.always in `checks`',
    )
  const { faults, envelopeFaults, fakeFaults } = scenario
  if ((faults !== false || envelopeFaults || fakeFaults) && !counts.has('fault'))
    yield {
      name: 'no faults',
      problem: 'no fault hit in any seed',
      remedy: 'Leave more of untilMs before recoveryMs, allow more kinds, or set faults: false',
      isHint: seeds < SEEDS_MIN,
    }
  if (envelopeFaults && seeds >= ENVELOPE_SEEDS_MIN && !counts.get('run')?.has('envelopes'))
    yield {
      name: 'no envelope faults',
      problem: 'envelopeFaults hit no message, and they spare topics, streams, Raft and the store',
      remedy: 'Remove envelopeFaults, unless the protocol sends envelopes of its own',
      isHint: true,
    }
}

/**
 * Yields a warning for each kind of work that never succeeded. In a single run, faults can cause
 * any of these.
 */
function* missingWork(
  { runStats: counts, firstErrors, checks }: SeedCounts,
  scenario: Scenario,
): Iterable<Finding & { readonly attempts?: number }> {
  const neverAnswered = (name: string, outcomes: Outcomes, whose: string, remedy: string) => {
    const error = firstErrors.get(name)?.problem
    const problem = `${whose} ${outcomesText(outcomes)}${error ? `; first error: ${error}` : ''}`
    return { name: `${name} never answered`, problem, remedy, attempts: totalOf(outcomes) }
  }
  for (const [name, { taken, sent = 0 }] of rowsOf(counts, 'command')) {
    const problem = `no protocol was subscribed for any of ${sent}`
    const remedy = 'Subscribe to the commands before they come, and check their time'
    if (!taken) yield { name: `command ${name} never taken`, problem, remedy, attempts: sent }
  }
  const handlers = new Map(rowsOf(counts, 'handler'))
  const uncalled = uncalledHandlers(counts)
  for (const [name, outcomes] of handlers) {
    if (outcomes['ok'] || outcomes['replies'] || uncalled.includes(name)) continue
    if (!isObserved(counts, name) && openOf(outcomes) > 0) continue
    const remedy = 'Look at its errors with the option `failed`, and at what it waits for'
    if (totalOf(outcomes) > 0) yield neverAnswered(name, outcomes, 'its calls:', remedy)
    else yield warning(`${name} never answered`, 'the handler sent no reply', 'Let it return one')
  }
  for (const [name, outcomes] of rowsOf(counts, 'caller')) {
    // Unfinished calls may still have been served: a stream or a store watch often ends only with
    // its caller.
    const mayBeServed = openOf(outcomes) > (handlers.has(name) ? 0 : totalOf(outcomes) / 2)
    if (outcomes['ok'] || totalOf(outcomes) === 0) continue
    const remedy =
      'Subscribe to a handler of this name on the node that is called, and check the timeout'
    if (!mayBeServed || uncalled.includes(name))
      yield neverAnswered(name, outcomes, 'its callers got', remedy)
  }
  for (const [name, outcomes] of rowsOf(counts, 'method')) {
    const remedy = 'Look at the error of its `call` events'
    if (!outcomes['ok']) yield neverAnswered(name, outcomes, 'its calls:', remedy)
  }
  // Consider only fakes that a run touched, because a module-level fake may belong to another
  // scenario.
  const fakes = rowsOf(counts, 'fake')
  for (const [name] of fakes) {
    const remedy = 'Pass it to your code, and add a command that needs it'
    if (!fakes.some(([other, { calls }]) => calls && isMethodOf(name, other)))
      yield warning(`${name} never called`, 'no process called this fake', remedy)
  }
  if (scenario.fakeFaults && !counts.has('method'))
    yield warning(
      'no fakes',
      'fakeFaults found no call to attack',
      'Wrap your databases and APIs with fake()',
    )
  for (const [name, { heard, published = 0 }] of rowsOf(counts, 'topic')) {
    const remedy = 'Subscribe to both publish() and listen(), with the same topic and subject'
    if (!heard)
      yield warning(`${name} never heard`, `no listener got any of ${published} messages`, remedy)
  }
  if (checks.get(ANSWERED_IN_TIME) === 0)
    yield warning(
      ANSWERED_IN_TIME,
      'that happened in no seed, so the protocol was hardly tested under faults',
      'Leave more of untilMs before recoveryMs',
    )
  // Checks may read the calls of fakes instead of outputs. A `sometimes` that has held shows that
  // they see what they need.
  if (!counts.has('output') && !counts.has('method'))
    yield {
      name: 'no output',
      problem: 'no protocol emitted a value in any seed',
      remedy: 'Emit each success, or pass it to local.output, unless the checks read other events',
      isHint: [...checks.values()].some((seeds) => seeds > 0),
    }
}

/**
 * Returns whether a handler was seen to return, so that its replies are counted. NestJS handlers
 * are not observed, so their open streams may have replied.
 */
function isObserved(counts: Counts, handler: string): boolean {
  return counts.get('handler')?.get(handler)?.has('replies') === true
}

function totalOf(outcomes: Outcomes): number {
  return Object.values(outcomes).reduce((sum, count) => sum + count, 0)
}

/** Returns the number of calls that neither succeeded nor failed. */
function openOf({ cancelled = 0, unfinished = 0 }: Outcomes): number {
  return cancelled + unfinished
}

function warning(name: string, problem: string, remedy: string): Finding {
  return { name, problem, remedy }
}
