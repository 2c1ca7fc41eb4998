/** What a caller knows of one provider of a service. */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { DirectoryRecord } from '../../directory/record.ts'
import { NEVER_SHED } from '../shedding/shedding.ts'
import { Reputation } from './outliers.ts'

/** A provider that fails at once would otherwise always have the fewest pending calls. */
export const PENALTY_MS = 100

/** One call without an answer may just be a long one. The next tells. */
const SILENT_CALLS_MIN = 2

/** One provider, as one caller sees it. */
export class Offer {
  readonly record: DirectoryRecord
  readonly pid: Pid
  readonly concurrency: number
  readonly reputation = new Reputation()
  pending = 0
  /** Whether the provider has just refused a call without offering a permit, as when it drains. */
  isRefusing = false
  /**
   * Whether the provider has refused a call for lack of a slot, so further calls ask for permits.
   */
  isFull = false
  /** The permits that were asked for and have not come, and those that have and are unused. */
  askedPermits = 0
  permits = 0
  /** The reason for the provider's last refusal. */
  refusal: string | undefined
  /** When the provider was last chosen, as a count of choices. Zero or less before the first. */
  order: number
  readonly #failedAtMs = new RingQueue<number>()
  /**
   * The open calls that have left since the provider's last answer, and when the first of them did.
   */
  #unanswered = 0
  #askedMs = 0
  /** When the latest call has left. */
  #lastAskedMs = 0

  constructor(record: DirectoryRecord, order: number) {
    this.record = record
    this.pid = record.owner.pid
    this.concurrency = Number(record.key)
    this.order = order
  }

  get allowsShedding(): boolean {
    return this.record.headers?.['shed'] !== NEVER_SHED.shed
  }

  get hasFreeSlot(): boolean {
    if (this.isRefusing || this.pending >= this.concurrency) return false
    return this.permits > 0 || !(this.isFull || this.askedPermits > 0)
  }

  /** At most this many calls could be sent to the provider now. */
  get freeSlots(): number {
    if (!this.hasFreeSlot) return 0
    return this.isFull || this.askedPermits > 0 ? this.permits : this.concurrency - this.pending
  }

  asked(nowMs: number): void {
    this.#lastAskedMs = nowMs
    if (this.#unanswered++ === 0) this.#askedMs = nowMs
  }

  answered(): void {
    this.#unanswered = 0
  }

  /** Notes that a call has ended without an answer. */
  abandoned(startMs: number): void {
    if (this.#unanswered > 0 && startMs >= this.#askedMs) this.#unanswered--
  }

  /** Returns for how long the provider has answered none of its calls. */
  silenceMs(nowMs: number): number {
    return this.#unanswered < SILENT_CALLS_MIN ? 0 : nowMs - this.#askedMs
  }

  /**
   * Returns whether this provider should answer in less time than another has been silent.
   * A provider that was already hanging gets one call, which shows whether it has recovered. After
   * that, it counts as needing as long as its callers have waited in vain.
   * If the silent one was hanging too, neither is the worse choice, so neither counts as hanging.
   */
  isQuickerThan(silent: Offer, nowMs: number): boolean {
    const hung = ({ reputation }: Offer): boolean => reputation.hangsSinceMs < silent.#askedMs
    const isHanging = hung(this) && !hung(silent) && this.#lastAskedMs >= silent.#askedMs
    const { lastMs, abandonedAfterMs } = this.reputation
    return Math.max(lastMs, isHanging ? abandonedAfterMs : 0) < silent.silenceMs(nowMs)
  }

  failed(nowMs: number): void {
    this.load(nowMs)
    this.#failedAtMs.push(nowMs)
  }

  /** Returns the pending calls, and those that have failed within `PENALTY_MS`. */
  load(nowMs: number): number {
    const failed = this.#failedAtMs
    while ((failed.at(0) ?? Infinity) <= nowMs - PENALTY_MS) failed.shift()
    return this.pending + failed.length
  }
}
