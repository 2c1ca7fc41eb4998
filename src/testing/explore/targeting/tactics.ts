/**
 * The styles of targeted faults. A bug in a quorum protocol needs several faults that fit
 * together, which independent random choices rarely produce. So each seed follows one style, and
 * randomizes only its details.
 */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'

/** The kinds that `envelopeFaults` may list. */
export const ENVELOPE_KINDS: readonly string[] = ['drop', 'duplicate', 'delay', 'reorder', 'self']
/** The kinds that `timingFaults` may list. */
export const TIMING_KINDS: readonly string[] = ['timeout', 'disk-stall']
/** The kinds of `faults.kinds` that styles use. */
const REAL_KINDS: readonly string[] = ['crash', 'power-off', 'pause', 'partition', 'cut', 'one-way']
const SEED_OFFSET = 5 * 2 ** 40

/**
 * When a held envelope is delivered: after another round, just before the next message with the
 * same name and receiver, after a random time, or at once.
 */
export type Release = 'after-round' | 'ahead-of-next' | 'timed' | 'at-once'

/** The fault settings of one seed. Numbers are probabilities unless stated otherwise. */
export interface Tactics {
  /**
   * When these tactics begin to hit envelopes, as a fraction of the fault period, so that some runs
   * start calmly.
   */
  readonly start: number
  /**
   * Whether envelopes that a node sends to itself get faults too, if the scenario allows `self`.
   */
  readonly hitsSelf: boolean
  /**
   * Whether the cluster is partitioned into two sides, with one node (the bridge) that reaches
   * both.
   */
  readonly hasBridge: boolean
  /** Probability that a broadcast reaches only a bare majority. */
  readonly cut: number
  /** Probability that a broadcast, or its replies, are held until another round has passed. */
  readonly stall: number
  /**
   * Probability that a broadcast reaches only a minority, plus perhaps its sender. Its other
   * envelopes are withheld.
   */
  readonly trickle: number
  /** Probability that a node is isolated for a while in the middle of a broadcast. */
  readonly isolate: number
  /** Probability that a process crashes or pauses in the middle of a broadcast. */
  readonly interrupt: number
  readonly withhold: number
  /** Probability that a withheld envelope is dropped rather than delayed. */
  readonly drop: number
  /** When a withheld envelope is delivered, unless it is dropped. */
  readonly release: Release
  readonly duplicate: number
  /** When a duplicate is delivered. */
  readonly repeat: Release
  /** Maximum random extra delay of each envelope, in network delays. */
  readonly jitter: number
  /** Probability that an envelope's arrival crashes or pauses a process. */
  readonly strike: number
  /**
   * Probability that a crash or pause from `strike` hits the envelope's sender rather than its
   * receiver.
   */
  readonly strikesSender: number
  /**
   * Whether the crashes and pauses from `strike` hit only the node that bridges the partition, so
   * that the nodes on both sides finish their rounds.
   */
  readonly strikesBridgeOnly: boolean
  /**
   * Probability that a process hit by `strike` or `interrupt` stays down or paused for long, rather
   * than restarting at once.
   */
  readonly outage: number
  /** Probability that `withhold` or `strike` is enabled for a given message name. */
  readonly names: number
  /**
   * Number of envelopes per kind of message that get faults at the full rate. Later envelopes get
   * fewer, because heartbeats would otherwise attract all the faults.
   */
  readonly undampedMax: number
  /**
   * Whether two commands for different nodes (see `rivalsOf`) are moved close together, so that
   * they compete.
   */
  readonly hasRivals: boolean
  /** Probability that a command is moved close to the previous command. */
  readonly crowd: number
  /** Maximum gap before a moved command, in network delays. */
  readonly gap: number
  /** Probability that processes restart just before a command. */
  readonly amnesia: number
}

/** The fault styles, each with its fraction of the seeds. */
const STYLES: readonly (readonly [number, (oneOf: OneOf) => Partial<Tactics>])[] = [
  // In the "Bridge" style, two majorities share one node. Either that node restarts after receiving
  // or replying, or messages are duplicated.
  [
    0.24,
    (oneOf) => ({
      hasBridge: true,
      hasRivals: true,
      gap: oneOf(2, 8),
      jitter: oneOf(5, 8, 8),
      // Always drop, because a late message across the partition would reveal the sides to each
      // other.
      drop: 1,
      release: 'ahead-of-next',
      ...oneOf<Partial<Tactics>>(
        { strike: oneOf(0.5, 1, 1), names: 0.4, strikesBridgeOnly: true },
        { strike: oneOf(0.3, 0.6), names: 1, strikesBridgeOnly: true },
        { strike: oneOf(0, 0.1, 0.3), names: 0.7, duplicate: 1, repeat: 'ahead-of-next' },
      ),
      strikesSender: oneOf(0, 1),
      undampedMax: 256,
    }),
  ],
  // In the "Stall" style, a round stops halfway, and continues after a competing round with another
  // majority.
  [
    0.22,
    (oneOf) => ({
      cut: 1,
      stall: oneOf(0.4, 0.6),
      drop: oneOf(0.8, 1),
      hasRivals: true,
      gap: 40,
    }),
  ],
  // In the "Trickle" style, a message reaches only a minority, which later majorities may or may
  // not include.
  [0.12, (oneOf) => ({ trickle: oneOf(0.3, 0.6), cut: 1, drop: oneOf(0.7, 1) })],
  // In the "Replay" style, old messages are delivered again, in a later round or after a restart.
  [
    0.14,
    (oneOf) => ({
      cut: oneOf(0, 0, 0, 1),
      duplicate: 1,
      repeat: oneOf('ahead-of-next', 'ahead-of-next', 'ahead-of-next', 'after-round', 'timed'),
      amnesia: oneOf(0, 0.5, 1, 1),
      crowd: 0,
    }),
  ],
  // In the "Interrupt" style, a node fails with its work half done, and returns after the others
  // have moved on.
  [
    0.15,
    (oneOf) => ({
      ...oneOf({ isolate: oneOf(0.1, 0.3, 0.6) }, { interrupt: oneOf(0.3, 0.6) }),
      outage: oneOf(0, 0.5),
      cut: oneOf(0, 0, 1),
      release: oneOf('timed', 'ahead-of-next'),
      hasRivals: oneOf(true, false),
    }),
  ],
  // The "Mixed" style combines many kinds of faults.
  [
    0.13,
    (oneOf) => ({
      cut: oneOf(0, 0, 0.5, 1),
      stall: oneOf(0, 0, 0.2),
      withhold: oneOf(0, 0.2, 0.6),
      release: oneOf('ahead-of-next', 'after-round', 'timed', 'timed'),
      jitter: oneOf(0, 0, 30),
      strike: oneOf(0, 0.3, 0.7),
      strikesSender: oneOf(0, 0.7, 1),
      outage: oneOf(0, 0.3, 1),
      hasRivals: oneOf(true, false),
      gap: oneOf(4, 40),
      amnesia: oneOf(0, 0, 0.3),
    }),
  ],
]

/** Returns the tactics of a seed, and the random generator for its further choices. */
export function tacticsOf(seed: number): { readonly tactics: Tactics; readonly random: Random } {
  const random = seededRandom(seed + SEED_OFFSET)
  const oneOf = oneOfFrom(random)
  let choice = random()
  const [, style] = STYLES.find(([share]) => (choice -= share) < 0) ?? []
  const tactics: Tactics = {
    start: random() < 0.15 ? random() : 0,
    hitsSelf: oneOf(true, true, true, false),
    hasBridge: false,
    cut: 0,
    stall: 0,
    trickle: 0,
    isolate: 0,
    interrupt: 0,
    withhold: 0,
    drop: oneOf(0, 0.5, 1),
    release: 'timed',
    // Allow duplicates in every style, because they do not block a protocol's progress.
    duplicate: oneOf(0, 0, 0.5, 1),
    repeat: oneOf('at-once', 'ahead-of-next', 'ahead-of-next', 'after-round', 'timed'),
    jitter: 0,
    strike: 0,
    strikesSender: 1,
    strikesBridgeOnly: false,
    outage: 0,
    names: 0.4,
    undampedMax: oneOf(16, 64),
    hasRivals: false,
    crowd: oneOf(0, 0.5),
    gap: 30,
    amnesia: 0,
    ...style?.(oneOf),
  }
  return { tactics, random }
}

/** Returns the kinds of targeted faults that a scenario allows. */
export function allowedKinds({
  envelopeFaults,
  timingFaults,
  faults = {},
}: Scenario): ReadonlySet<string> {
  const ofEnvelopes = envelopeFaults === true ? ENVELOPE_KINDS : envelopeFaults || []
  const kinds = faults === false ? [] : (faults.kinds ?? REAL_KINDS)
  const real = kinds.map((kind) => (kind === 'blackout' ? 'crash' : kind))
  const ofTiming = timingFaults === true ? TIMING_KINDS : timingFaults || ['disk-stall']
  return new Set([...ofEnvelopes, ...ofTiming, ...real.filter((kind) => REAL_KINDS.includes(kind))])
}

/** Returns the most severe kind of crash that is allowed, if any. */
export function crashKindOf(allowed: ReadonlySet<string>): 'power-off' | 'crash' | undefined {
  return (['power-off', 'crash'] as const).find((kind) => allowed.has(kind))
}
