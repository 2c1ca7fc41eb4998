/** The lines of a report that name the faults which a search has left out, or has hardly tried. */
import { DEFAULT_EVERY_MS, DEFAULT_KINDS } from '../chaos-options.ts'
import type { Scenario } from '../scenario.ts'
import type { SeedResults } from '../try-seeds.ts'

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
  if (outages !== '')
    yield `  not tried ${outages}, in nearly all seeds: set faults.everyMs to a tenth of untilMs`
  if (envelopeFaults && results.coverage.census.get('run')?.has('envelopes') !== true)
    yield '  not tried envelopeFaults, which hit no message: they spare topics, streams, Raft and the store'
}

/**
 * Names the partitions and pauses that a scenario turns on, and that were rare. Each is judged on its
 * own, because `staysDown` and aimed isolations make partitions at any rate of faults.
 */
function rareOutages({ faults = {}, untilMs }: Scenario, { seeds, coverage }: SeedResults): string {
  if (faults === false) return ''
  const kinds: readonly string[] = faults.kinds ?? DEFAULT_KINDS
  const outages = ['partition', 'pause'].filter((kind) => kinds.includes(kind))
  const counts = coverage.census.get('run')?.get('seeds')
  const isRare = (kind: string): boolean => (counts?.get(kind) ?? 0) < seeds * RARE_SHARE
  const rare = outages.filter(isRare)
  // If one kind is common at the advised rate, the line would only repeat advice that was followed.
  const hasAdvisedRate = (faults.everyMs ?? DEFAULT_EVERY_MS) <= untilMs / 10
  if (hasAdvisedRate && rare.length < outages.length) return ''
  return rare.map((kind) => `${kind}s`).join(' and ')
}
