/** The report lines about faults that `explore` never or rarely injected. */
import { DEFAULT_EVERY_MS, DEFAULT_KINDS } from '../faults/chaos-options.ts'
import type { Scenario } from '../scenario.ts'
import type { SeedResults } from '../search/try-seeds.ts'

/** Minimum number of seeds to report a rare fault. With fewer, chance may be the cause. */
const SEEDS_MIN = 100
/**
 * A fault normally counts as rare if it occurs in less than this fraction of seeds. With the
 * default faults, 1 s runs stay well below it, and 4 s runs exceed it.
 */
const RARE_SHARE = 1 / 20

/** Yields the `not tried` lines of a report. They are only informational. */
export function* notTriedLines(scenario: Scenario, results: SeedResults): Iterable<string> {
  const { processFaults, envelopeFaults, recoveryFaults, isRecovered } = scenario
  if (!processFaults && !envelopeFaults)
    yield '  not tried crashes in mid-send, messages before overdue timers, late links: set processFaults: true'
  if (results.failedSeed !== undefined) return
  if (isRecovered && !recoveryFaults)
    yield '  not tried messages that outlast a recovery: set recoveryFaults: true, with envelopeFaults'
  if (results.seeds < SEEDS_MIN) return
  const outages = rareOutages(scenario, results)
  if (outages !== '') yield `  not tried ${outages}, in nearly all seeds: ${remedyFor(scenario)}`
  if (envelopeFaults && results.coverage.runStats.get('run')?.has('envelopes') !== true)
    yield '  not tried envelopeFaults, which hit no message: they spare topics, streams, Raft and the store'
}

/**
 * Lists which of partitions and pauses were enabled but rare. Each is judged separately, because
 * `staysDown` and targeted isolations cause partitions at any fault rate.
 */
function rareOutages(scenario: Scenario, { seeds, coverage }: SeedResults): string {
  const counts = coverage.runStats.get('run')?.get('seeds')
  // At the recommended fault rate, use a fixed limit, so that running more seeds clears the notice.
  const limit = (hasAdvisedRate(scenario) ? SEEDS_MIN : seeds) * RARE_SHARE
  const isRare = (kind: string): boolean => (counts?.get(kind) ?? 0) < limit
  const rare = possibleOutages(scenario).filter(isRare)
  return rare.map((kind) => `${kind}s`).join(' and ')
}

/**
 * Returns which of partitions and pauses are enabled and possible. A partition needs two nodes, and
 * a pause a node that is not `spared`.
 */
function possibleOutages({ faults = {}, peers, spared = [] }: Scenario): readonly string[] {
  const kinds: readonly string[] = faults === false ? [] : (faults.kinds ?? DEFAULT_KINDS)
  const nodes = Math.max(...[peers].flat())
  const possible = [
    ...(nodes > 1 ? ['partition'] : []),
    ...(nodes > new Set(spared).size ? ['pause'] : []),
  ]
  return possible.filter((kind) => kinds.includes(kind))
}

function remedyFor(scenario: Scenario): string {
  return hasAdvisedRate(scenario)
    ? 'run more seeds, or leave more of untilMs before recoveryMs'
    : 'set faults.everyMs to a tenth of untilMs'
}

/**
 * Returns whether the mean gap between faults is at most a tenth of `untilMs`, as the manual
 * recommends.
 */
function hasAdvisedRate({ faults, untilMs }: Scenario): boolean {
  const { everyMs = DEFAULT_EVERY_MS } = faults || {}
  return everyMs <= untilMs / 10
}
