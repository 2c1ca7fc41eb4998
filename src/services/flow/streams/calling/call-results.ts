/** Uses the results of calls to one service to detect overload, and failing or slow providers. */
import { ChurnSet } from '../../../../common/base/churn-map.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Environment } from '../../../../common/ports/environment.ts'
import type { OneOf } from '../../../../common/ports/flow-port.ts'
import { AT_DEADLINE, type ChildCalls } from '../shedding/child-calls.ts'
import { HiddenTimeout } from '../shedding/hidden-timeout.ts'
import { type Ending, NO_EVIDENCE, type Shedding, learn } from '../shedding/shedding.ts'
import type { CallSetup } from './call-setup.ts'
import type { Offer } from './offer.ts'
import type { Outliers, Timing } from './outliers.ts'

/** The range of ages in which a stream that is still open is evaluated as healthy or slow. */
const [JUDGED_MS_MIN, JUDGED_MS_MAX] = [250, 30_000]
const JUDGE_EVERY_MS = 50

/**
 * How a call ended at its provider. `cancelled`: before any answer. `full`: refused, but the caller
 * may ask for a permit (a reserved slot).
 */
export type Outcome = 'done' | 'failed' | 'timed-out' | 'cancelled' | 'refused' | 'full'

/** The assignment of one call to one provider. */
export interface Placement {
  readonly results: CallResults
  readonly offer: Offer
  startMs: number
  readonly timeoutMs: number
  /** How long the call waited for a slot, capped at its timeout. Undefined if it cannot be shed. */
  readonly waitedMs: number | undefined
  readonly childCalls: ChildCalls | undefined
  readonly isKeyed: boolean
  /** Whether the provider has accepted the stream. Always false for a request. */
  isAccepted: boolean
  /**
   * Whether a call with a `policy`, such as a NestJS call, still awaits its first value. Only such
   * calls can reveal a hang: other streams may be legitimately quiet, and requests are timed when
   * they end.
   */
  awaitsAnswer: boolean
  /**
   * Whether the call's success or failure has been recorded. `isTimed` is the same for its latency.
   */
  isCounted: boolean
  isTimed: boolean
  stopFollowing: (() => void) | undefined
}

type Clock = Pick<Environment, 'monotonicMs'>

interface PlacedCall {
  readonly setup: CallSetup
  readonly isSheddable: boolean
  readonly waitedMs: number
  readonly priorMs: number
}

/** Collects the call results that this node has seen for one service. */
export class CallResults {
  shedding: Shedding = NO_EVIDENCE
  readonly #hiddenTimeout = new HiddenTimeout()
  readonly #offers: ReadonlyMap<Pid, Offer>
  readonly #outliers: Outliers
  readonly #clock: Clock
  /** The open streams that have not been evaluated yet, oldest first. */
  readonly #open = new ChurnSet<Placement>()
  #judgedMs = 0
  /** How long recent calls ran before they failed, as a decaying maximum. */
  #failureAgeMs = 0

  constructor(offers: ReadonlyMap<Pid, Offer>, outliers: Outliers, clock: Clock) {
    this.#clock = clock
    this.#offers = offers
    this.#outliers = outliers
  }

  /** Records that a call is assigned to a provider. */
  place(call: PlacedCall, offer: Offer, nowMs: number): Placement {
    const { service, target, timeoutMs, childCalls, policy } = call.setup
    // Keyed calls are not used to rate a provider: some keys fail or are slow on any provider.
    const isKeyed = (target as OneOf).key !== undefined
    const placement: Placement = {
      results: this,
      offer,
      startMs: nowMs,
      timeoutMs,
      waitedMs: call.isSheddable ? Math.min(call.waitedMs, timeoutMs) : undefined,
      childCalls,
      isAccepted: false,
      awaitsAnswer: policy !== undefined,
      isKeyed,
      isCounted: false,
      isTimed: false,
      stopFollowing: undefined,
    }
    if (childCalls !== undefined && !isKeyed)
      childCalls.waitedMs = Math.max(childCalls.waitedMs, call.priorMs + (placement.waitedMs ?? 0))
    if (service.kind === 'stream' && !isKeyed && this.#offers.size > 1) this.#open.add(placement)
    offer.asked(nowMs)
    return placement
  }

  /**
   * Returns whether a provider seems dead or frozen, which its link would detect only after
   * seconds. Requests get more time than streams: a stream is accepted at once, but a reply needs
   * the handler.
   */
  isSilent(offer: Offer, { service }: CallSetup, nowMs: number): boolean {
    const silenceMs = offer.silenceMs(nowMs)
    if (silenceMs < JUDGED_MS_MIN) return false
    return service.kind === 'stream' || silenceMs >= this.#outliers.silentMs
  }

  /** Records that a stream was accepted and, with `hasAnswered`, that its first value arrived. */
  progressed(placement: Placement, hasAnswered: boolean, nowMs: number): void {
    this.#learn(placement, 'answered', nowMs)
    placement.isAccepted = true
    placement.offer.answered()
    if (!hasAnswered || placement.isKeyed) return
    const durationMs = nowMs - placement.startMs
    placement.awaitsAnswer = false
    placement.offer.reputation.answered(nowMs)
    placement.offer.reputation.lastMs = durationMs
    if (placement.isTimed) this.#outliers.answeredLate(durationMs)
    else this.#time(placement, durationMs, 'answered')
  }

  ended(placement: Placement, outcome: Outcome, nowMs: number): void {
    const { offer, startMs, isAccepted } = placement
    const ageMs = nowMs - startMs
    if (this.#open.size > 0) this.#open.delete(placement)
    if (!isAccepted) {
      if (outcome === 'cancelled' || outcome === 'timed-out') offer.abandoned(startMs)
      else offer.answered()
    }
    if (outcome === 'full' || outcome === 'refused') return
    if (outcome !== 'cancelled')
      this.#learn(placement, outcome === 'done' ? 'answered' : outcome, nowMs)
    const hasFailed = outcome === 'failed' || outcome === 'timed-out'
    if (hasFailed) offer.failed(nowMs)
    if (placement.isKeyed) return
    if (placement.awaitsAnswer) {
      if (outcome === 'done') offer.reputation.answered(nowMs)
      else if (outcome !== 'failed') offer.reputation.abandoned(startMs, nowMs)
    }
    if (hasFailed)
      this.#failureAgeMs = Math.max(Math.min(ageMs, JUDGED_MS_MAX / 2), this.#failureAgeMs / 2)
    // Count a stream as a success once it has outlasted recent failures, or brief streams would
    // never prove a provider healthy. A probe of an ejected provider must last twice as long.
    const provenMs = (offer.reputation.ejectedAs === undefined ? 1 : 2) * this.#failureAgeMs
    const hasLasted = outcome === 'done' || (isAccepted && ageMs >= provenMs)
    if (hasFailed || (hasLasted && !placement.isCounted)) this.#count(placement, ageMs, hasFailed)
    if (hasFailed || placement.isTimed) return
    this.#time(placement, ageMs, outcome === 'done' ? 'answered' : 'cancelled')
  }

  /**
   * Records that the caller unsubscribed before an answer.
   *
   * @param isReplaced whether a new call followed immediately
   * @returns whether the cause may be a timeout in the caller
   */
  left(placement: Placement, isReplaced: boolean, nowMs: number): boolean {
    // Ignore the call if the end of the handler that made it is evaluated instead.
    if (placement.childCalls?.isAwaited === true) return false
    const ageMs = (placement.waitedMs ?? 0) + nowMs - placement.startMs
    // For a call made by a handler, use its age: this node cannot see whether the handler's own
    // caller replaced its call.
    const isDoubtful =
      placement.childCalls === undefined ? isReplaced : ageMs < AT_DEADLINE * placement.timeoutMs
    const isCounted = this.#hiddenTimeout.left(ageMs) || !isDoubtful
    if (isCounted) this.#learn(placement, 'left', nowMs)
    return isCounted
  }

  /**
   * Evaluates open streams, since they may never end. A stream is a success once it has outlived
   * recent failures, and slow once its first value takes much longer than usual.
   */
  judgeOpenStreams(nowMs: number): void {
    if (this.#open.size === 0 || nowMs - this.#judgedMs < JUDGE_EVERY_MS) return
    this.#judgedMs = nowMs
    const provenMs = Math.max(JUDGED_MS_MIN, 2 * this.#failureAgeMs)
    const silentMs = Math.max(JUDGED_MS_MIN, this.#outliers.silentMs)
    for (const placement of this.#open) {
      const ageMs = nowMs - placement.startMs
      if (ageMs < JUDGED_MS_MIN) break
      if (!placement.isAccepted) continue
      if (!placement.isCounted && ageMs >= provenMs) this.#count(placement, provenMs, false)
      if (!placement.isTimed && ageMs >= silentMs) this.#time(placement, silentMs, 'silent')
      if (placement.isCounted && (placement.isTimed || ageMs > JUDGED_MS_MAX))
        this.#open.delete(placement)
    }
  }

  #learn(placement: Placement, end: Ending['type'] | 'failed', nowMs: number): void {
    const { waitedMs, timeoutMs, startMs, isAccepted, childCalls } = placement
    if (waitedMs === undefined || isAccepted) return
    const ranMs = nowMs - startMs
    const isOver = end !== 'answered' && waitedMs + ranMs >= AT_DEADLINE * timeoutMs
    const type = isOver ? 'timed-out' : end === 'failed' ? 'answered' : end
    if (type === 'answered' && childCalls?.hasBegun === true)
      return childCalls.awaitEnd(this.#onHandlerEnd)
    if (type === 'answered') this.#hiddenTimeout.answered(waitedMs + ranMs)
    this.shedding = learn(this.shedding, { type, timeoutMs, waitedMs, ranMs }, nowMs)
  }

  readonly #onHandlerEnd = (ending: Ending, ageMs: number): void => {
    if (ending.type === 'answered') this.#hiddenTimeout.answered(ageMs)
    if (ending.type === 'left' && !this.#hiddenTimeout.left(ageMs)) return
    this.shedding = learn(this.shedding, ending, this.#clock.monotonicMs())
  }

  #count(placement: Placement, durationMs: number, hasFailed: boolean): void {
    const { offer, startMs } = placement
    placement.isCounted = true
    if (!this.#isCompared(offer)) return
    this.#outliers.counted(offer.reputation, { startMs, durationMs }, hasFailed, this.#offers.size)
  }

  #time(placement: Placement, durationMs: number, timing: Timing): void {
    const { offer, startMs } = placement
    placement.isTimed = true
    if (!this.#isCompared(offer)) return
    this.#outliers.timed(offer.reputation, { startMs, durationMs }, timing, this.#offers.size)
  }

  #isCompared(offer: Offer): boolean {
    if (this.#offers.get(offer.pid) !== offer) return false
    if (this.#offers.size === 1) this.#outliers.restore(offer.reputation)
    return this.#offers.size > 1
  }
}
