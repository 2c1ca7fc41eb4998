/** How one seed treats the envelopes of a protocol. Each seed draws its own way (swarm testing). */
import type { Random } from '../../base/seeded-random.ts'
import type { EnvelopeFault } from '../simulation/faults/fault.ts'
import type { Scenario } from './scenario.ts'

/** What `envelopeFaults` may list. */
export const ENVELOPE_KINDS: readonly string[] = ['drop', 'duplicate', 'delay', 'reorder', 'self']

type Action = EnvelopeFault['action']
export const K: Record<string, number> = JSON.parse(process.env['K'] ?? '{}')

/** How a seed treats the messages of one name. */
export interface Tactic {
  /** The probability that a send reaches only a bare majority. */
  readonly cut: number
  /** The probability that an envelope is withheld apart from that. */
  readonly withhold: number
  /** The probability that a withheld envelope is lost; otherwise it comes later. */
  readonly drop: number
  readonly duplicate: number
  /** The probability that a process is hit when the envelope arrives. */
  readonly strike: number
}

/** Returns the actions that a scenario allows. */
export function allowedActions({
  envelopeFaults,
  faults = {},
}: Scenario): ReadonlySet<Action | 'self'> {
  const ofEnvelopes = Array.isArray(envelopeFaults) ? envelopeFaults : ENVELOPE_KINDS
  const kinds = faults === false ? [] : (faults.kinds ?? ['power-off', 'pause'])
  const ofProcesses = kinds.map((kind) => (kind === 'blackout' ? 'crash' : kind))
  const isOfProcess = (kind: string): boolean => ['crash', 'power-off', 'pause'].includes(kind)
  return new Set([...ofEnvelopes, ...ofProcesses.filter(isOfProcess)])
}

/** Returns a function that draws the tactic for each name. */
export function tacticsOf(random: Random): () => Tactic {
  const oneOf = (...items: readonly number[]): number =>
    items[Math.floor(random() * items.length)] as number
  const cuts = oneOf(0, 0.5, 1, 1)
  const withholds = oneOf(0, 0.3, 0.6)
  const duplicates = oneOf(0, 0, 0.5)
  const strikes = oneOf(0, 0.3, 0.6)
  const drop = oneOf(0.1, 0.5, 0.9)
  return () => ({
    cut: random() < cuts ? oneOf(0.5, 1, 1) : 0,
    withhold: random() < withholds ? oneOf(0.1, 0.3, 0.6) : 0,
    drop: random() < 0.5 ? drop : oneOf(0, 0.5, 1),
    duplicate: random() < duplicates ? oneOf(0.2, 0.7) : 0,
    strike: random() < strikes ? oneOf(0.1, 0.3, 0.6) : 0,
  })
}
