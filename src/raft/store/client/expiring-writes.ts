/**
 * Writes keys that expire: each gets a lease that nobody renews.
 *
 * A lease gets its time only from the second clock entry after its grant (see `leases.ts`), which
 * leaves half a second. Writes with one `ttlMs` in the first half of that share a lease, so that a
 * busy writer needs four leases a second, and not one per key. A write that took longer renews its
 * lease once, so that the key's time counts from the write.
 */
import {
  AsyncSubject,
  EMPTY,
  Observable,
  type SchedulerLike,
  defer,
  endWith,
  forkJoin,
  ignoreElements,
  map,
  of,
  onErrorResumeNext,
  share,
  switchMap,
  tap,
} from 'rxjs'
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { LeaseId, StoreCommand, StoreResult, StoreWrite } from '../state/store-command.ts'
import type { TransactResult } from '../state/store-command.ts'
import { type StoreAccess, retryAfter } from './store-access.ts'
import type { TimedWrite, WriteCommand } from './write-command.ts'
import type { WriteGate } from './write-gate.ts'
import { isClusterError } from '../../../common/model/cluster-error.ts'

const FRESH_MS = 250
/** A short lease may end before a slow write arrives, which then has no effect. */
const ATTEMPTS_MAX = 3
const KEPT = { resetOnError: false, resetOnComplete: false, resetOnRefCountZero: false }

type Answer = { readonly result: StoreResult }

/** The leases of one attempt, by their `ttlMs`, and when the first of them was asked for. */
interface Granted {
  readonly leases: ReadonlyMap<number, LeaseId>
  readonly askedMs: number
}

/** The expiring writes of one store handle. */
export class ExpiringWrites {
  readonly #access: StoreAccess
  readonly #gate: WriteGate
  readonly #scheduler: SchedulerLike
  /** The grants since `#sinceMs`, by their `ttlMs`. Each is proposed once for all its subscribers. */
  readonly #grants = new Map<number, Observable<Answer>>()
  #sinceMs = -Infinity

  constructor(access: StoreAccess, gate: WriteGate, scheduler: SchedulerLike) {
    this.#access = access
    this.#gate = gate
    this.#scheduler = scheduler
  }

  /** Proposes a transaction once, as `StoreAccess.propose` does, in its turn among the writes. */
  propose(call: string, command: WriteCommand, heldMax?: number, attempt = 1): Observable<Answer> {
    let outcome: Observable<Answer> | undefined
    const begin = (granted: Granted): Observable<Answer> =>
      this.#access.propose(withLeases(command, granted)).pipe(
        // A write that was refused at once may come again, and then needs a fresh lease.
        tap({ error: (error) => isClusterError(error, 'OVERLOADED') && (outcome = undefined) }),
        switchMap((answer) => {
          if ((answer.result as TransactResult).outcome !== 'no-lease')
            return this.#renewIfSlow(granted).pipe(endWith(answer))
          return attempt < ATTEMPTS_MAX
            ? this.propose(call, command, heldMax, attempt + 1)
            : of(answer)
        }),
        // It goes on without subscribers, so that a later one causes no late renewal.
        share({ connector: () => new AsyncSubject(), ...KEPT }),
      )
    return new Observable((subscriber) => {
      if (outcome !== undefined) return outcome.subscribe(subscriber)
      let granted: Granted | undefined
      // Later writes wait at the gate, behind this one, until the leases are there.
      const granting = this.#gate.before(this.#grant(call, command))
      const error = (thrown: unknown): void => subscriber.error(thrown)
      subscriber.add(granting.subscribe({ next: (leases) => (granted = leases), error }))
      const write = defer(() => (granted === undefined ? EMPTY : (outcome ??= begin(granted))))
      return this.#gate.pass(write, heldMax).subscribe(subscriber)
    })
  }

  #grant(call: string, { then, else: otherwise }: WriteCommand): Observable<Granted> {
    if (this.#scheduler.now() - this.#sinceMs >= FRESH_MS) {
      this.#sinceMs = this.#scheduler.now()
      this.#grants.clear()
    }
    const askedMs = this.#sinceMs
    const times = new Set([...then, ...otherwise].flatMap(({ ttlMs }) => ttlMs ?? []))
    const pairs = [...times].map((ttlMs) =>
      defer(() => this.#sharedGrant(ttlMs)).pipe(
        retryAfter('PROPOSAL_UNKNOWN'),
        map(({ result }) => {
          if (typeof result === 'number') return [ttlMs, result] as const
          const { maxLeaseMs } = result as { readonly maxLeaseMs: number }
          const issue = `ttlMs: the store allows up to ${maxLeaseMs} ms, got ${ttlMs}`
          throw invalidArgument(call, [`${issue}: raise maxLeaseMs on every replica`])
        }),
      ),
    )
    return forkJoin(pairs).pipe(map((all) => ({ leases: new Map(all), askedMs })))
  }

  #sharedGrant(ttlMs: number): Observable<Answer> {
    const grant =
      this.#grants.get(ttlMs) ??
      this.#access
        .upkeep({ type: 'grant', ttlMs })
        .pipe(tap({ error: () => this.#grants.get(ttlMs) === grant && this.#grants.delete(ttlMs) }))
    this.#grants.set(ttlMs, grant)
    return grant
  }

  #renewIfSlow({ leases, askedMs }: Granted): Observable<never> {
    if (this.#scheduler.now() - askedMs < 2 * FRESH_MS) return EMPTY
    const renewals = [...leases.values()].map((lease) =>
      this.#access.upkeep({ type: 'renew', lease }),
    )
    // The write has taken effect, whatever becomes of a renewal.
    return onErrorResumeNext(renewals).pipe(ignoreElements())
  }
}

function withLeases(command: WriteCommand, { leases }: Granted): StoreCommand {
  const leased = ({ ttlMs, ...write }: TimedWrite): StoreWrite =>
    ttlMs === undefined ? write : Object.assign(write, { lease: leases.get(ttlMs) })
  return { ...command, then: command.then.map(leased), else: command.else.map(leased) }
}
