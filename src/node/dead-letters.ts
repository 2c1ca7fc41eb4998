/**
 * Emits and counts a node's dead letters (undeliverable envelopes), and warns if nothing subscribes
 * to them.
 */
import {
  type DeadLetter,
  type DeadReason,
  MISTAKEN_REASONS,
  type Outcome,
} from '../common/model/dead-letter.ts'
import type { Pid } from '../common/model/pid.ts'
import type { DeadLetterCount } from '../common/model/stats.ts'
import { CHANNELS } from '../common/runtime/diagnostics.ts'
import { OrderedSubject } from './subjects/ordered-subject.ts'
import { SerialQueue } from '../common/base/serial-queue.ts'

/** Reasons that need no warning, because the application itself closed the node or unsubscribed. */
const EXPECTED_REASONS = new Set<DeadReason>(['closed', 'cancelled'])

/**
 * Loop protection: a subscriber that resends each dead letter can cause new ones forever. Dead
 * letters up to this depth in such a chain are always emitted, because removing one peer can cause
 * thousands. Deeper ones are limited by `CHAINED_MAX`.
 */
const FREE_GENERATIONS = 2
const CHAINED_MAX = 16

/** The fields of a dead letter that are known without decoding its envelope. */
type Fate = Pick<DeadLetter, 'reason' | 'outcome' | 'detail'>

/**
 * A channel's name and its node's dead letter stream, which also emits the channel's dead letters.
 */
interface ChannelOfNode {
  readonly channel: string
  readonly all: DeadLetters
}

/**
 * The dead letter stream of a node or channel. Call `count` for each dead letter first, and decode
 * it and call `next` only if `count` returns true.
 */
export class DeadLetters extends OrderedSubject<DeadLetter> {
  readonly #node: object
  readonly #warn: (fate: Fate, to?: Pid) => void
  readonly #counts: Readonly<Record<Outcome, Map<DeadReason, number>>> = {
    'not-delivered': new Map(),
    unknown: new Map(),
  }
  readonly #parent: ChannelOfNode | undefined
  readonly #onLoop: () => void
  readonly #queue = new SerialQueue(
    ([deadLetter, generation]: readonly [DeadLetter, number]) => this.#emit(deadLetter, generation),
    undefined,
  )
  /**
   * The chain depth of the dead letter being emitted: 0 if no other dead letter caused it.
   * Undefined between emissions.
   */
  #generation: number | undefined
  #chained = 0

  /**
   * @param node identifies the node on the diagnostics channel `rx-cluster:dead-letter`
   * @param warn called for an unexpected dead letter if nothing subscribes, or if the envelope
   *   itself is invalid
   * @param onLoop called for each dead letter that is suppressed to break a resend loop
   */
  constructor(
    node: object,
    warn: (fate: Fate, to?: Pid) => void,
    onLoop: () => void,
    parent?: ChannelOfNode,
  ) {
    super()
    this.#parent = parent
    this.#node = node
    this.#warn = warn
    this.#onLoop = onLoop
  }

  get isReceived(): boolean {
    return this.#parent?.all.observed || this.observed || CHANNELS.deadLetter.hasSubscribers
  }

  /**
   * Counts a dead letter, and warns about it if necessary.
   *
   * @param isKnown true suppresses the warning: the sender expects the loss, or gets an error from
   *   `deliver`
   * @param to the receiver, to name in the warning
   * @returns whether dead letters have any subscriber
   */
  count(fate: Fate, isKnown: boolean, to?: Pid): boolean {
    const { reason, outcome } = fate
    const counts = this.#counts[outcome]
    counts.set(reason, (counts.get(reason) ?? 0) + 1)
    // Warn about an invalid envelope even if there are subscribers. A protocol that tolerates loss
    // ignores its dead letters, but retrying cannot fix such an envelope.
    const { isReceived } = this
    const needsWarning =
      MISTAKEN_REASONS.has(reason) || !(isReceived || EXPECTED_REASONS.has(reason))
    if (needsWarning && !isKnown) this.#warn(fate, to)
    return isReceived
  }

  /** Returns the number of dead letters for each reason and outcome that has occurred. */
  counts(): readonly DeadLetterCount[] {
    const all: DeadLetterCount[] = []
    for (const outcome of Object.keys(this.#counts) as Outcome[])
      for (const [reason, count] of this.#counts[outcome]) all.push({ reason, outcome, count })
    return all
  }

  override next(deadLetter: DeadLetter): void {
    const generation = (this.#generation ?? -1) + 1
    if (generation === 0) this.#chained = 0
    if (generation <= FREE_GENERATIONS || FREE_GENERATIONS + ++this.#chained <= CHAINED_MAX) {
      return this.#queue.run([deadLetter, generation])
    }
    this.#onLoop()
  }

  #emit(deadLetter: DeadLetter, generation: number): void {
    this.#generation = generation
    try {
      this.#publish(deadLetter)
    } finally {
      this.#generation = undefined
    }
  }

  #publish(deadLetter: DeadLetter): void {
    if (this.#parent !== undefined) {
      const named = { ...deadLetter, channel: this.#parent.channel }
      super.next(named)
      this.#parent.all.next(named)
      return
    }
    const { deadLetter: published } = CHANNELS
    if (published.hasSubscribers) published.publish({ mailbox: this.#node, deadLetter })
    super.next(deadLetter)
  }
}
