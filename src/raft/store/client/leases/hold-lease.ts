/**
 * Keeps a lease alive until it is released.
 *
 * The holder treats the lease as lost after 90% of `ttlMs`, unless a renewal was confirmed in time.
 * The 10% margin allows for clock drift. The time counts from when the grant or renewal was
 * requested, because the holder cannot know when it was committed. The holder therefore gives up
 * before anyone else can take over.
 */
import type { LeaseId, StoreCommand, StoreResult } from '../../state/store-command.ts'
import { type Observable, Subscription, type Unsubscribable, defer } from 'rxjs'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { ThreadShare } from '../../../../common/ports/facilities/thread-share.ts'
import type { LeaseTimers } from './lease-timers.ts'
import { retryAfter } from '../shared/store-access.ts'
import { invalidArgument } from '../../../../common/model/check-arguments.ts'

/** Number of renewals per `ttlMs`. */
const ASKS = 3
/**
 * The fraction of `ttlMs` that a holder relies on, because its clock may be slower than the
 * leader's.
 */
const SAFE_SHARE = 0.9
/**
 * How many event loop turns must fit into a lease's `ttlMs`. A renewal may take 45% of `ttlMs`, and
 * needs up to 15 turns if the members are busy.
 */
export const TURNS_PER_LEASE = 33

/** A command that grants a lease. */
export type Grant = Extract<StoreCommand, { readonly ttlMs: number }>

export interface LeaseSetup {
  readonly propose: (command: StoreCommand) => Observable<{ readonly result: StoreResult }>
  readonly timers: LeaseTimers
  readonly thread?: Pick<ThreadShare, 'limitTurns'> | undefined
  readonly begin: Grant
  readonly onGranted: (lease: LeaseId) => void
  /** Called if a grant or renewal fails, or if the lease is about to expire. */
  readonly onError: (error: unknown) => void
  /** Called when the release is complete. With an error, the lease is left to expire. */
  readonly onReleased: (error?: unknown) => void
}

/** Creates the error for a lost lease or lock. */
export function lostError(what: 'lease' | 'lock'): ClusterError {
  const code = what === 'lock' ? 'LOCK_LOST' : 'LEASE_LOST'
  const reason = 'it was not renewed in time, or it no longer exists'
  return new ClusterError(code, `the ${what} was lost: ${reason}. Subscribe again to get a new one`)
}

/** A request to grant or renew the lease. */
interface Ask {
  readonly atMs: number
  /** Whether `timer` has fired, so that an answer is too late to rely on. */
  isLate: boolean
  /** Fires when the time gained by this request has run out. */
  readonly timer: Unsubscribable
}

/** One lease, from its grant to its release. */
export class LeaseHolder {
  readonly #setup: LeaseSetup
  readonly #what: 'lease' | 'lock'
  /** Holds the timers and pending renewals. Closed once the lease is released or abandoned. */
  readonly #upkeep = new Subscription(() => this.#stopTimers())
  #lease: LeaseId | 'asked' | 'refused' = 'asked'
  /** The latest request that was answered in time. It determines how long the lease is held. */
  #latest: Ask | undefined
  /** The request that follows `#latest`, until it is answered in time. */
  #pending: Ask | undefined
  #nextRenewal: Unsubscribable | undefined
  /** The round-trip time of the latest request that was answered in time. */
  roundTripMs = 0

  constructor(setup: LeaseSetup) {
    this.#setup = setup
    this.#what = setup.begin.type === 'lock' ? 'lock' : 'lease'
  }

  start(): void {
    const { propose, begin, thread, onError, onReleased } = this.#setup
    this.#upkeep.add(thread?.limitTurns(() => begin.ttlMs / TURNS_PER_LEASE))
    const ask = this.#newAsk()
    const refuse = (error: unknown): void => {
      this.#lease = 'refused'
      if (this.#upkeep.closed) onReleased()
      else onError(error)
    }
    // Stay subscribed even after `release`, so that a late grant is revoked. The subscription ends
    // when the store closes.
    propose(begin).subscribe({
      next: ({ result }) => {
        if (typeof result !== 'number') {
          const { maxLeaseMs } = result as { readonly maxLeaseMs: number }
          const issue = `ttlMs: the store allows up to ${maxLeaseMs} ms, got ${begin.ttlMs}`
          return refuse(invalidArgument(this.#what, [issue]))
        }
        this.#lease = result
        if (this.#upkeep.closed) this.#end({ type: 'revoke', lease: result })
        else if (this.#isSlow(ask)) this.#renew(result)
        else this.#onAnswer(ask, result)
      },
      error: refuse,
    })
  }

  /** Returns whether the lease is still valid by the local clock, and reports its loss if not. */
  checkHeld(): boolean {
    if (this.#latest !== undefined && !this.#hasRunOut(this.#latest)) return true
    this.#setup.onError(lostError(this.#what))
    return false
  }

  release(): void {
    if (this.#upkeep.closed) return
    this.#upkeep.unsubscribe()
    const lease = this.#lease
    if (lease === 'refused') this.#setup.onReleased()
    if (typeof lease === 'number') this.#end({ type: 'revoke', lease })
  }

  /** Asks the members to revoke a granted lease once this node has closed. It is held until then. */
  releaseWithNode(leaving: Pid | undefined): void {
    const lease = this.#lease
    if (this.#upkeep.closed || typeof lease !== 'number') return
    this.#end({ type: 'renew', lease, leaving })
  }

  /** Leaves a granted lease to expire. */
  abandon(): void {
    this.#upkeep.unsubscribe()
  }

  #newAsk(): Ask {
    const { timers, begin, onError } = this.#setup
    const end = (): void => {
      ask.isLate = true
      if (this.#latest === ask) onError(lostError(this.#what))
    }
    const atMs = timers.now()
    const ask: Ask = { atMs, isLate: false, timer: timers.after(begin.ttlMs * SAFE_SHARE, end) }
    this.#pending?.timer.unsubscribe()
    this.#pending = ask
    return ask
  }

  #stopTimers(): void {
    this.#latest?.timer.unsubscribe()
    this.#pending?.timer.unsubscribe()
    this.#nextRenewal?.unsubscribe()
  }

  #renew(lease: LeaseId): void {
    const { onError } = this.#setup
    const ask = this.#newAsk()
    const renewal = this.#repeatable({ type: 'renew', lease }).subscribe({
      next: ({ result }) => (result ? this.#onAnswer(ask, lease) : onError(lostError(this.#what))),
      error: onError,
    })
    this.#upkeep.add(renewal)
  }

  #onAnswer(ask: Ask, lease: LeaseId): void {
    const { timers, begin, onGranted } = this.#setup
    const isFirst = this.#latest === undefined
    if (ask.isLate || (isFirst && this.#hasRunOut(ask))) {
      if (isFirst) this.#renew(lease)
      return
    }
    this.#latest?.timer.unsubscribe()
    this.#latest = ask
    this.roundTripMs = timers.now() - ask.atMs
    this.#pending = undefined
    // Time the next renewal from the request, like the lease itself, so that a slow answer does not
    // delay it.
    this.#nextRenewal = timers.renewAt(ask.atMs + begin.ttlMs / ASKS, () => this.#renew(lease))
    if (isFirst) onGranted(lease)
  }

  /**
   * Checks expiry by the clock, because after a stall a message may be handled before the expiry
   * timer.
   */
  #hasRunOut({ atMs }: Ask): boolean {
    const { timers, begin } = this.#setup
    return timers.now() - atMs >= begin.ttlMs * SAFE_SHARE
  }

  /**
   * Returns whether a grant took so long, as during an election, that it must be renewed before
   * work starts.
   */
  #isSlow({ atMs }: Ask): boolean {
    const { timers, begin } = this.#setup
    return timers.now() - atMs > begin.ttlMs / ASKS
  }

  #end(command: StoreCommand): void {
    const { onReleased } = this.#setup
    this.#repeatable(command).subscribe({ complete: onReleased, error: onReleased })
  }

  /** Proposes an idempotent command, and retries if its outcome is unknown. */
  #repeatable(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return defer(() => this.#setup.propose(command)).pipe(retryAfter('PROPOSAL_UNKNOWN'))
  }
}
