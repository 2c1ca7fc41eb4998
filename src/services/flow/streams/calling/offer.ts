/** What a caller knows of one provider of a service. */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { DirectoryRecord } from '../../directory/record.ts'
import { NEVER_SHED } from '../shedding/shedding.ts'
import { Reputation } from './outliers.ts'

/**
 * How long a failed call still counts as load. Otherwise a provider that fails instantly would
 * always look the least loaded.
 */
export const PENALTY_MS = 100

/** The unanswered calls needed to consider a provider silent. A single call may just be slow. */
const SILENT_CALLS_MIN = 2

/** The caller's view of one provider of a service. */
export class Offer {
  readonly record: DirectoryRecord
  readonly pid: Pid
  readonly concurrency: number
  readonly reputation = new Reputation()
  pending = 0
  /**
   * Whether the provider has just refused a call without letting the caller wait, as when it
   * drains.
   */
  isRefusing = false
  /**
   * Whether the provider has refused a call for lack of a slot. Further calls must then reserve a
   * slot.
   */
  isFull = false
  /**
   * The permits (reserved slots) requested but not yet granted. `permits` counts granted, unused
   * ones.
   */
  askedPermits = 0
  permits = 0
  /** The reason for the provider's last refusal. */
  refusal: string | undefined
  /** The sequence number of the last time this provider was chosen. At most 0 until then. */
  order: number
  readonly #failedAtMs = new RingQueue<number>()
  /**
   * The number of open calls sent since the provider's last answer. `#askedMs` is when the first
   * was sent.
   */
  #unanswered = 0
  #askedMs = 0
  /** When the latest call was sent. */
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

  /** The most calls that could be sent to the provider now. */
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

  /** Records that a call has ended without an answer. */
  abandoned(startMs: number): void {
    if (this.#unanswered > 0 && startMs >= this.#askedMs) this.#unanswered--
  }

  /** Returns how long the provider has left all its calls unanswered. */
  silenceMs(nowMs: number): number {
    return this.#unanswered < SILENT_CALLS_MIN ? 0 : nowMs - this.#askedMs
  }

  /**
   * Returns whether this provider is expected to answer in less time than `silent` has been silent.
   *
   * A provider that was already hanging gets one call, to test whether it has recovered. After
   * that, its expected latency is how long its last caller waited before giving up. That penalty
   * does not apply if `silent` was hanging too, because neither is then the worse choice.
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

  /** Returns the number of pending calls, plus the calls that failed in the last `PENALTY_MS`. */
  load(nowMs: number): number {
    const failed = this.#failedAtMs
    while ((failed.at(0) ?? Infinity) <= nowMs - PENALTY_MS) failed.shift()
    return this.pending + failed.length
  }
}
