/**
 * Keeps a lease alive until it is released.
 *
 *     ask ── answer ──────────── renew ── answer ─────────── …
 *     └─ ttlMs, less a tenth: clocks differ ─┘ lost, unless a later ask was answered
 *
 * The holder counts from the moment it asked, because it cannot know when the log had the command.
 * So it gives up before another subscriber can have the lease.
 */
import type { LeaseId, StoreCommand, StoreResult } from '../../state/store-command.ts'
import { type Observable, Subscription, type Unsubscribable, defer } from 'rxjs'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { ThreadShare } from '../../../../common/ports/facilities/thread-share.ts'
import type { LeaseTimers } from './lease-timers.ts'
import { retryAfter } from '../shared/store-access.ts'
import { invalidArgument } from '../../../../common/model/check-arguments.ts'

/** Asks for renewal three times before the lease ends. */
const ASKS = 3
/** The share of its time that a holder relies on: its clock may be slower than that of a leader. */
const SAFE_SHARE = 0.9
/**
 * How many turns of the event loop must fit into the time of a lease. A renewal may take 45% of that
 * time, and needs up to 15 turns among busy members.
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
  /** The lease was refused, or is about to expire. */
  readonly onError: (error: unknown) => void
  /** The group has confirmed the release, or with an error, the lease is left to expire. */
  readonly onReleased: (error?: unknown) => void
}

/** Creates the error of a holder whose lease has ended. */
export function lostError(what: 'lease' | 'lock'): ClusterError {
  const code = what === 'lock' ? 'LOCK_LOST' : 'LEASE_LOST'
  const reason = 'it was not renewed in time, or it no longer exists'
  return new ClusterError(code, `the ${what} was lost: ${reason}. Subscribe again to get a new one`)
}

/** A command that grants or renews the lease. */
interface Ask {
  readonly atMs: number
  /** Whether the lease may have ended before the answer was there. */
  isLate: boolean
  /** Fires when the holder may no longer rely on this ask. */
  readonly timer: Unsubscribable
}

/** One lease, from its grant to its release. */
export class LeaseHolder {
  readonly #setup: LeaseSetup
  readonly #what: 'lease' | 'lock'
  /** Timers and unanswered renewals. */
  readonly #upkeep = new Subscription(() => this.#stopTimers())
  #lease: LeaseId | 'asked' | 'refused' = 'asked'
  /** The latest ask that was answered in time: the lease is held as long as it says. */
  #latest: Ask | undefined
  /** The ask after that one, until it is answered in time. */
  #pending: Ask | undefined
  #nextRenewal: Unsubscribable | undefined
  /** How long the group has taken for the latest ask that it answered in time. */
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
    // The proposal outlives a release, so that what it grants is revoked. It ends with the access.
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

  /** Returns whether the lease still lasts by the clock, and reports its loss if not. */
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
    // The wait counts from the ask, as the lease does, so that a slow answer does not use it twice.
    this.#nextRenewal = timers.renewAt(ask.atMs + begin.ttlMs / ASKS, () => this.#renew(lease))
    if (isFirst) onGranted(lease)
  }

  /** After a stall, a message may be handled before the timer that ends the lease. */
  #hasRunOut({ atMs }: Ask): boolean {
    const { timers, begin } = this.#setup
    return timers.now() - atMs >= begin.ttlMs * SAFE_SHARE
  }

  /** A grant that was slow, as during an election, leaves too little time to start work. */
  #isSlow({ atMs }: Ask): boolean {
    const { timers, begin } = this.#setup
    return timers.now() - atMs > begin.ttlMs / ASKS
  }

  #end(command: StoreCommand): void {
    const { onReleased } = this.#setup
    this.#repeatable(command).subscribe({ complete: onReleased, error: onReleased })
  }

  /** Proposes a command that may safely take effect twice. */
  #repeatable(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return defer(() => this.#setup.propose(command)).pipe(retryAfter('PROPOSAL_UNKNOWN'))
  }
}
