/** The lines of a report that name the faults which a search has left out, or has hardly tried. */
import { DEFAULT_EVERY_MS, DEFAULT_KINDS } from '../faults/chaos-options.ts'
import type { Scenario } from '../scenario.ts'
import type { SeedResults } from '../search/try-seeds.ts'

/** With fewer seeds, chance may explain why a fault is rare. */
const SEEDS_MIN = 100
/** With the default faults, runs of 1 s stay well below this share of seeds, and runs of 4 s exceed it. */
const RARE_SHARE = 1 / 20

/** Yields the lines for a search. They neither warn nor fail. */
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
 * Names the partitions and pauses that a scenario turns on, and that were rare. Each is judged on its
 * own, because `staysDown` and targeted isolations make partitions at any rate of faults.
 */
function rareOutages(scenario: Scenario, { seeds, coverage }: SeedResults): string {
  const counts = coverage.runStats.get('run')?.get('seeds')
  // At the advised rate, the limit does not grow with the seeds, so that more seeds are a remedy.
  const limit = (hasAdvisedRate(scenario) ? SEEDS_MIN : seeds) * RARE_SHARE
  const isRare = (kind: string): boolean => (counts?.get(kind) ?? 0) < limit
  const rare = possibleOutages(scenario).filter(isRare)
  return rare.map((kind) => `${kind}s`).join(' and ')
}

/** A partition needs two nodes, and a pause needs one that is not spared. */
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

/** Returns whether faults come at least ten times in the length of a run, as the manual advises. */
function hasAdvisedRate({ faults, untilMs }: Scenario): boolean {
  const { everyMs = DEFAULT_EVERY_MS } = faults || {}
  return everyMs <= untilMs / 10
}
