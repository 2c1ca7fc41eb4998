/**
 * Holds a lease while it is subscribed to.
 *
 *     ask ── answer ──────────── renew ── answer ─────────── …
 *     └─ ttlMs, less a tenth: clocks differ ─┘ lost, unless a later ask was answered
 *
 * The holder counts from the moment it asked, because it cannot know when the log had the command.
 * So it gives up before another subscriber can have the lease.
 */
import type { LeaseId, StoreCommand, StoreResult } from '../state/store-command.ts'
import { Observable, type SchedulerLike, type Subscriber, Subscription, timer } from 'rxjs'
import type { ClusterError } from '../../model/cluster-error.ts'
import { invalidArgument } from '../../model/check-arguments.ts'

/** Asks for renewal three times before the lease ends. */
const ASKS = 3
/** The share of its time that a holder relies on: its clock may be slower than that of a leader. */
const SAFE_SHARE = 0.9

/** Proposes commands. */
export type ProposeCommand = (command: StoreCommand) => Observable<{ readonly result: StoreResult }>

/** What a lease is held by. */
export interface LeaseHolding {
  readonly propose: ProposeCommand
  readonly scheduler: SchedulerLike
  /** Grants the lease. */
  readonly begin: Extract<StoreCommand, { readonly ttlMs: number }>
  readonly lostError: () => ClusterError
}

/** Emits a lease once it is granted, and errors before it could have expired. */
export function holdLease(holding: LeaseHolding): Observable<LeaseId> {
  return new Observable((subscriber) => {
    const holder = new LeaseHolder(holding, subscriber)
    return () => holder.release()
  })
}

/** A command that grants or renews the lease. */
interface Ask {
  /** Whether the lease may have ended before the answer was there. */
  isLate: boolean
}

class LeaseHolder {
  readonly #holding: LeaseHolding
  readonly #subscriber: Subscriber<LeaseId>
  readonly #timers = new Subscription()
  #lease: LeaseId | undefined
  /** The latest ask that was answered in time: the lease is held as long as it says. */
  #latest: Ask | undefined
  #isReleased = false

  constructor(holding: LeaseHolding, subscriber: Subscriber<LeaseId>) {
    this.#holding = holding
    this.#subscriber = subscriber
    this.#ask(holding.begin)
  }

  release(): void {
    this.#isReleased = true
    this.#timers.unsubscribe()
    if (this.#lease !== undefined) this.#revoke(this.#lease)
  }

  #ask(command: StoreCommand): void {
    const { propose, scheduler, begin } = this.#holding
    const ask: Ask = { isLate: false }
    const end = (): void => {
      ask.isLate = true
      if (this.#latest === ask) this.#subscriber.error(this.#holding.lostError())
    }
    this.#timers.add(timer(begin.ttlMs * SAFE_SHARE, scheduler).subscribe(end))
    // It goes on after the release: what it grants is revoked then.
    propose(command).subscribe({
      next: ({ result }) => this.#onAnswer(ask, result),
      error: (error) => this.#subscriber.error(error),
    })
  }

  #onAnswer(ask: Ask, result: StoreResult): void {
    const { scheduler, begin, lostError } = this.#holding
    if (typeof result === 'number') this.#lease = result
    const lease = this.#lease as LeaseId
    if (this.#isReleased) {
      if (typeof result === 'number') this.#revoke(lease)
      return
    }
    if (typeof result === 'object' && result !== null && 'maxLeaseMs' in result) {
      const issue = `ttlMs: the store allows up to ${result.maxLeaseMs}, got ${begin.ttlMs}`
      this.#subscriber.error(invalidArgument(begin.type === 'lock' ? 'lock' : 'lease', [issue]))
      return
    }
    if (result === false) {
      this.#subscriber.error(lostError())
      return
    }
    const isFirst = this.#latest === undefined
    if (ask.isLate) {
      if (isFirst) this.#ask({ type: 'renew', lease })
      return
    }
    this.#latest = ask
    const renew = (): void => this.#ask({ type: 'renew', lease })
    this.#timers.add(timer(begin.ttlMs / ASKS, scheduler).subscribe(renew))
    if (isFirst) this.#subscriber.next(lease)
  }

  #revoke(lease: LeaseId): void {
    // Where it fails, the lease ends by itself.
    this.#holding.propose({ type: 'revoke', lease }).subscribe({ error: () => undefined })
  }
}
