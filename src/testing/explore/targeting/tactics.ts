/**
 * How one seed attacks a protocol. A bug of a quorum protocol needs several faults that fit together,
 * which independent draws rarely give. So each seed follows one style, and draws only its details.
 */
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Scenario } from '../scenario.ts'
import { type OneOf, oneOfFrom } from '../shared/random-choice.ts'

/** The kinds that `envelopeFaults` may list. */
export const ENVELOPE_KINDS: readonly string[] = ['drop', 'duplicate', 'delay', 'reorder', 'self']
/** The kinds that `timingFaults` may list. */
export const TIMING_KINDS: readonly string[] = ['timeout', 'disk-stall']
const PROCESS_KINDS: readonly string[] = ['crash', 'power-off', 'pause']
const SEED_OFFSET = 5 * 2 ** 40

/**
 * When a held envelope arrives: once another round has passed, just ahead of the next message of
 * its name to its receiver, after a random time, or at once.
 */
export type Release = 'after-round' | 'ahead-of-next' | 'timed' | 'at-once'

/** The tactics of a seed. A number is a probability unless it says otherwise. */
export interface Tactics {
  /** The fraction of the fault period before the tactics apply, so that some runs begin calmly. */
  readonly start: number
  /** Whether what a node sends to itself is hit like any other envelope. */
  readonly hitsSelf: boolean
  /** Whether two sides of the cluster hear each other only through one node, the bridge. */
  readonly hasBridge: boolean
  /** A send to several nodes reaches a bare majority. */
  readonly cut: number
  /** A send to several nodes, or the answers to it, wait until another round has passed. */
  readonly stall: number
  /** A send to several nodes reaches a minority, and the rest is withheld. */
  readonly trickle: number
  /** A node is cut off in the middle of a send, for a while. */
  readonly isolate: number
  /** A process ends in the middle of a send, which only some receivers get. */
  readonly interrupt: number
  readonly withhold: number
  /** A withheld envelope is lost; otherwise it is held. */
  readonly drop: number
  /** When a withheld envelope arrives, if it does. */
  readonly release: Release
  readonly duplicate: number
  /** When a copy arrives. */
  readonly repeat: Release
  /** Each envelope is late by up to this many network delays. */
  readonly jitter: number
  /** A process is hit when an envelope arrives. */
  readonly strike: number
  /** A strike hits the envelope's sender; otherwise its receiver. */
  readonly strikesSender: number
  /** Only the bridge is hit, so that the rivals see their rounds through. */
  readonly strikesBridgeOnly: boolean
  /** A struck process stays away or paused for long; otherwise it restarts at once. */
  readonly outage: number
  /** `withhold` and `strike` apply to the messages of a name. */
  readonly names: number
  /**
   * The number of messages of one kind that are hit at the full rate. Faults on later ones get
   * rarer, because heartbeats would otherwise take all the faults.
   */
  readonly undampedMax: number
  /** Whether the first commands of two nodes are moved together. */
  readonly hasRivals: boolean
  /** Any other command is moved up to the one before it. */
  readonly crowd: number
  /** The gap before a moved command is up to this many network delays. */
  readonly gap: number
  /** Processes restart just before a command. */
  readonly amnesia: number
}

/** The styles, each with its share of the seeds. */
const STYLES: readonly (readonly [number, (oneOf: OneOf) => Partial<Tactics>])[] = [
  // Two majorities share one node, which restarts after each answer, or whose answers repeat.
  [
    0.24,
    (oneOf) => ({
      hasBridge: true,
      hasRivals: true,
      gap: oneOf(2, 8),
      jitter: oneOf(5, 8, 8),
      // A message that crossed late would tell the sides of each other.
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
  // A round stops halfway, and goes on after a rival round with another majority.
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
  // A minority knows something that later majorities see or miss.
  [0.12, (oneOf) => ({ trickle: oneOf(0.3, 0.6), cut: 1, drop: oneOf(0.7, 1) })],
  // Old messages come again, in a later round or to a later process.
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
  // A node is lost with its work half done, and comes back when the others have gone on.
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
  // A little of everything.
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

/** Returns the tactics of a seed, and the random numbers for what else is drawn for it. */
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
    // Copies do not keep a protocol from making progress, so they suit every style.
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
  const ofEnvelopes = Array.isArray(envelopeFaults) ? envelopeFaults : ENVELOPE_KINDS
  const kinds = faults === false ? [] : (faults.kinds ?? PROCESS_KINDS)
  const ofProcesses = kinds.map((kind) => (kind === 'blackout' ? 'crash' : kind))
  const ofTiming = timingFaults === true ? TIMING_KINDS : timingFaults || []
  return new Set([
    ...ofEnvelopes,
    ...ofTiming,
    ...ofProcesses.filter((kind) => PROCESS_KINDS.includes(kind)),
  ])
}

/** Returns the hardest way to end a process that is allowed, if any. */
export function crashKindOf(allowed: ReadonlySet<string>): 'power-off' | 'crash' | undefined {
  return (['power-off', 'crash'] as const).find((kind) => allowed.has(kind))
}
