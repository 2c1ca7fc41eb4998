/** The turnover fault styles, which force repeated leader changes. */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import { mayLast } from '../faults/process-faults.ts'
import type { Scenario } from '../scenario.ts'
import { allowedKinds } from './tactics.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'
import { recoveryStyleOf } from './recovery-style.ts'
import { isInRounds } from './rounds.ts'

const SEED_OFFSET = 13 * 2 ** 40

/**
 * When a node is isolated: before its novel (non-repeated) message arrives, before the replies
 * arrive, or just after the replies.
 */
export type Moment = 'unheard' | 'unanswered' | 'answered'

/** The turnover settings of one seed. Numbers are probabilities unless stated otherwise. */
export interface TurnoverTactics {
  /**
   * Whether these faults begin only once a node sends heartbeats. Until then, the seed uses its
   * ordinary `Tactics`.
   */
  readonly needsLeader: boolean
  /**
   * Probability that a novel (non-repeated) message with a payload triggers a fault on its sender.
   */
  readonly payload: number
  /**
   * Probability that a novel (non-repeated) reply to a message with a payload triggers a fault on
   * the replying node.
   */
  readonly answers: number
  /**
   * Probability that a given kind of message or output is selected. Its novel (non-repeated)
   * instances then often trigger a fault on their node.
   */
  readonly kinds: number
  /**
   * Probability that the fault restarts the sender while its message is in flight, and isolates
   * another node instead, preferably the receiver.
   */
  readonly forget: number
  /** The possible moments at which the sender is isolated, if `forget` does not apply. */
  readonly moments: readonly Moment[]
  /** Probability that an isolated sender also restarts, and so loses its leadership. */
  readonly restart: number
  /**
   * Roughly how long an isolation stays before it may move on, as a fraction of the fault period.
   */
  readonly dwell: number
  /**
   * Whether a node is isolated as soon as these faults begin, so that the others are usually a bare
   * majority.
   */
  readonly startsIsolated: boolean
  /**
   * Probability that a novel (non-repeated) reply is delivered again much later, when its receiver
   * sends the same kind of request. If `kinds` is 0, only replies to a payload qualify.
   */
  readonly echo: number
}

/**
 * The turnover styles, each with its fraction of the seeds. The remaining seeds have no turnover.
 */
const STYLES: readonly (readonly [number, (oneOf: OneOf) => Partial<TurnoverTactics>])[] = [
  // The "Turnover" style isolates each leader, often while few or no followers have its entries.
  [0.14, (oneOf) => ({ payload: oneOf(0.5, 1, 1) })],
  // The "Echo" style isolates or restarts each leader. When that leader returns, it gets the
  // replies from its earlier term.
  [0.14, (oneOf) => ({ payload: 1, echo: 1, forget: oneOf(0, 0.5, 0.5), startsIsolated: true })],
  // The "Depose" style isolates a leader for a long time after its work is acknowledged. The node
  // believes that it still leads.
  [
    0.09,
    (oneOf) => ({ payload: 1, kinds: oneOf(0, 0.3), moments: ['answered'], restart: 0, dwell: 1 }),
  ],
  // The "Fatal kinds" style isolates the senders of random kinds of messages, since it is unknown
  // which kinds matter.
  [0.09, (oneOf) => ({ payload: oneOf(0, 0.5), kinds: oneOf(0.2, 0.4), echo: oneOf(0, 0, 1) })],
  // The "Forget" style restarts a node just after a send, and isolates the receiver.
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

/**
 * Yields, in ascending order, all seeds with the same fault style as `seed`. The styles in
 * `tactics.ts` are treated as a single style.
 */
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
  const allowed = allowedKinds(scenario)
  const canIsolate = allowed.has('drop') || (allowed.has('partition') && mayLast(scenario))
  if (style === undefined || !canIsolate) return undefined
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
