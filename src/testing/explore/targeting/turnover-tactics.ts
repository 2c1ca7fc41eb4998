/** The styles that force one change of leader after another. */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { allowedKinds } from './tactics.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'
import { recoveryStyleOf } from './recovery-style.ts'
import { isInRounds } from './rounds.ts'

const SEED_OFFSET = 13 * 2 ** 40

/**
 * When a node is isolated: before its novel message arrives, before the answers do, or just after
 * them.
 */
export type Moment = 'unheard' | 'unanswered' | 'answered'

/** The tactics of a seed. A number is a probability unless it says otherwise. */
export interface TurnoverTactics {
  /** Whether the seed follows its other style until a node sends heartbeats, as a leader does. */
  readonly needsLeader: boolean
  /** A novel message with a payload gets its sender hit. */
  readonly payload: number
  /** A new answer to a message with a payload gets its sender hit. */
  readonly answers: number
  /** Any other kind of novel message is among those that get their sender hit. */
  readonly kinds: number
  /**
   * The sender loses power while its novel message is in flight, and the isolation moves to a
   * receiver.
   */
  readonly forget: number
  /** Otherwise the isolation moves to the sender, at one of these moments. */
  readonly moments: readonly Moment[]
  /** The isolated node also restarts, and so stops leading. */
  readonly restart: number
  /** The isolation then stays for up to this fraction of the fault period. */
  readonly dwell: number
  /** Whether some node is isolated from the start, so that the others are a bare majority. */
  readonly startsIsolated: boolean
  /** A new answer comes again when its receiver says something of the same kind much later. */
  readonly echo: number
}

/** The styles, each with its share of the seeds. The other seeds have none of them. */
const STYLES: readonly (readonly [number, (oneOf: OneOf) => Partial<TurnoverTactics>])[] = [
  // Each leader is cut off with entries that few or none of the others have.
  [0.14, (oneOf) => ({ payload: oneOf(0.5, 1, 1) })],
  // The same, and a leader that comes back gets the answers to what it sent in its earlier term.
  [0.14, (oneOf) => ({ payload: 1, echo: 1, forget: oneOf(0, 0.5, 0.5), startsIsolated: true })],
  // A leader is cut off after its work, and believes for long that it still leads.
  [
    0.09,
    (oneOf) => ({ payload: 1, kinds: oneOf(0, 0.3), moments: ['answered'], restart: 0, dwell: 1 }),
  ],
  // Random kinds of novel messages get their sender hit, since it is not known which ones matter.
  [0.09, (oneOf) => ({ payload: oneOf(0, 0.5), kinds: oneOf(0.2, 0.4), echo: oneOf(0, 0, 1) })],
  // A node forgets what it has just sent, and the node that received it is cut off.
  [
    0.1,
    (oneOf) => ({
      needsLeader: false,
      answers: oneOf(0.5, 1),
      kinds: oneOf(0.1, 0.3, 0.6),
      forget: 1,
      dwell: oneOf(0, 0.5),
      startsIsolated: oneOf(true, false),
    }),
  ],
]

function styleAt(choice: number): (typeof STYLES)[number][1] | undefined {
  return STYLES.find(([share]) => (choice -= share) < 0)?.[1]
}

/** Yields the seeds from 1 on that have the same style as this one. */
export function* seedsLike(scenario: Scenario, seed: number): Generator<number, never> {
  const styleOf = (one: number): unknown =>
    recoveryStyleOf(scenario, one) ??
    (isInRounds(scenario, one) || styleAt(seededRandom(one + SEED_OFFSET)()))
  for (let other = 1; ; other++) if (styleOf(other) === styleOf(seed)) yield other
}

/** Returns a seed's tactics and its random source; undefined if it has no turnover style. */
export function turnoverOf(
  scenario: Scenario,
  seed: number,
): { readonly tactics: TurnoverTactics; readonly random: Random } | undefined {
  const random = seededRandom(seed + SEED_OFFSET)
  const style = styleAt(random())
  if (style === undefined || !allowedKinds(scenario).has('drop')) return undefined
  const oneOf = oneOfFrom(random)
  const tactics: TurnoverTactics = {
    needsLeader: true,
    payload: 0,
    answers: 0,
    kinds: 0,
    forget: 0,
    moments: oneOf<readonly Moment[]>(
      ['unheard', 'unheard', 'answered'],
      ['unheard', 'unheard', 'unanswered', 'answered'],
      ['unheard', 'answered'],
    ),
    restart: oneOf(0, 0, 0.4),
    dwell: 0,
    startsIsolated: false,
    echo: 0,
    ...style(oneOf),
  }
  return { tactics, random }
}
