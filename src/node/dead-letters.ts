/** Emits the dead letters of a node, counts them, and warns where nothing receives them. */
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

/** The application has ended these envelopes on purpose: it closed the node, or unsubscribed. */
const EXPECTED_REASONS = new Set<DeadReason>(['closed', 'cancelled'])

/**
 * A subscriber that sends each dead letter on may cause the next one, without end. Those of the
 * first two generations are all emitted, since removing one peer can cause thousands.
 */
const FREE_GENERATIONS = 2
const CHAINED_MAX = 16

/** The fields of a dead letter that are known without decoding its envelope. */
type Fate = Pick<DeadLetter, 'reason' | 'outcome' | 'detail'>

/** The dead letters of a channel are also those of its node. */
interface ChannelOfNode {
  readonly channel: string
  readonly all: DeadLetters
}

/** Count each dead letter first: `count` returns whether it has to be decoded and emitted. */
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
  /** The generation of the dead letter being emitted: 0 if no other dead letter has caused it. */
  #generation: number | undefined
  #chained = 0

  /**
   * @param node stands in the messages of `rx-cluster:dead-letter`
   * @param warn called for each loss that nothing receives, and for each mistake
   * @param onLoop called for each one that is only counted, to end a loop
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
   * Counts a dead letter.
   *
   * @param isKnown whether the sender expects it, or learns of it from its `deliver`
   * @param to the receiver, if the envelope has waited in a queue
   * @returns whether anything receives dead letters
   */
  count(fate: Fate, isKnown: boolean, to?: Pid): boolean {
    const { reason, outcome } = fate
    const counts = this.#counts[outcome]
    counts.set(reason, (counts.get(reason) ?? 0) + 1)
    // A protocol that expects losses ignores its dead letters, but no retry repairs a mistake.
    const { isReceived } = this
    const needsWarning =
      MISTAKEN_REASONS.has(reason) || !(isReceived || EXPECTED_REASONS.has(reason))
    if (needsWarning && !isKnown) this.#warn(fate, to)
    return isReceived
  }

  /** Returns the number of dead letters for each reason and outcome that has occurred. */
  counts(): readonly DeadLetterCount[] {
    return Object.entries(this.#counts).flatMap(([outcome, counts]) =>
      [...counts].map(([reason, count]) => ({ reason, outcome: outcome as Outcome, count })),
    )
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
