/**
 * Writes keys with `ttlMs`, by attaching each to a lease that is left to expire. The store may end
 * a lease that has no key after `EMPTY_LEASE_MS`, however long its `ttlMs` is.
 *
 * A lease's TTL starts only at the second clock entry after its grant (see `leases.ts`), which
 * leaves 500 ms of slack. Writes with the same `ttlMs` in the same 250 ms window share a lease, so
 * a busy writer needs four leases per second instead of one per key. A write that outlasts the
 * slack renews its lease until it is answered, so that the key's TTL counts from the write.
 *
 * If a lease has expired during a stall, the write requests a new one before it is sent. If a lease
 * expires while the write is in flight, the write has no effect and is retried with a new lease, up
 * to twice. It fails instead if a later write to one of its keys has begun, which the retry would
 * undo.
 */
import {
  AsyncSubject,
  EMPTY,
  Observable,
  type SchedulerLike,
  concat,
  defer,
  endWith,
  finalize,
  forkJoin,
  ignoreElements,
  last,
  map,
  merge,
  of,
  onErrorResumeNext,
  repeat,
  share,
  switchMap,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import { invalidArgument } from '../../../../common/model/check-arguments.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { EMPTY_LEASE_MS } from '../../state/leases.ts'
import type { LeaseId, StoreCommand, StoreResult, StoreWrite } from '../../state/store-command.ts'
import { type TransactResult, keysOf } from '../../state/store-command.ts'
import { type StoreAccess, retryAfter } from '../shared/store-access.ts'
import { proposeKeyLease } from '../shared/propose-grant.ts'
import type { TimedWrite, WriteCommand } from './write-command.ts'
import type { WriteGate } from '../watches/write-gate.ts'
import { ClusterError, isClusterError } from '../../../../common/model/cluster-error.ts'

const FRESH_MS = 250
/** Maximum number of grants cached for sharing. Each takes about 1.5 kB, so under 2 MB in total. */
const GRANTS_MAX = 1_000
const ATTEMPTS_MAX = 3
/**
 * How long a refused `ttlMs` is cached. Longer than a slow write, and shorter than the restarts
 * needed to raise `maxLeaseMs`.
 */
const REFUSAL_MS = 2_000
const KEPT = { resetOnError: false, resetOnComplete: false, resetOnRefCountZero: false }

type Answer = { readonly result: StoreResult }

/** The leases for one write attempt, keyed by `ttlMs`. None was requested before `askedMs`. */
interface Granted {
  readonly leases: ReadonlyMap<number, LeaseId>
  readonly askedMs: number
}

/** The latest refusal of a `ttlMs` above `maxLeaseMs`. It is valid only while `leader` leads. */
interface Refusal {
  readonly maxLeaseMs: number
  readonly atMs: number
  readonly leader: Pid | undefined
}

/** The expiring writes of one store handle. */
export class ExpiringWrites {
  readonly #access: StoreAccess
  readonly #gate: WriteGate
  readonly #scheduler: SchedulerLike
  /** The grants requested since `#sinceMs`, keyed by `ttlMs`. Each is proposed only once. */
  readonly #grants = new Map<number, Observable<Answer>>()
  #sinceMs = -Infinity
  /** Completes when the wait for the latest grant ends, and is then reset to `EMPTY`. */
  #untilGranted: Observable<never> = EMPTY
  /** Maps each key to its latest write, if that write has a `ttlMs` and is still unanswered. */
  readonly #latest = new Map<string, WriteCommand>()
  /** The shared renewal loop of each lease that has unanswered writes. */
  readonly #renewals = new Map<LeaseId, Observable<never>>()
  #refusal: Refusal | undefined

  constructor(access: StoreAccess, gate: WriteGate, scheduler: SchedulerLike) {
    this.#access = access
    this.#gate = gate
    this.#scheduler = scheduler
  }

  /**
   * Obtains the leases for a transaction, and proposes it in order with the handle's other writes.
   * As with `StoreAccess.propose`, all subscriptions share one write.
   */
  propose(call: string, command: WriteCommand, heldMax?: number, attempt = 1): Observable<Answer> {
    const keys = keysOf(command) ?? []
    const isLatest = (key: string): boolean => this.#latest.get(key) === command
    const forget = (): void => {
      for (const key of keys) if (isLatest(key)) this.#latest.delete(key)
    }
    let outcome: Observable<Answer> | undefined
    const begin = (granted: Granted): Observable<Answer> =>
      this.#access.propose(withLeases(command, granted)).pipe(
        takeUntil(this.#keepAllAlive(granted)),
        // Forget a write that failed with `OVERLOADED`, so that a retry gets a fresh lease.
        tap({ error: (error) => isClusterError(error, 'OVERLOADED') && (outcome = undefined) }),
        switchMap((answer) => {
          if ((answer.result as TransactResult).outcome !== 'no-lease')
            return this.#renewIfSlow(granted).pipe(endWith(answer))
          if (!keys.every(isLatest)) throw overtakenError(call)
          return attempt < ATTEMPTS_MAX
            ? this.propose(call, command, heldMax, attempt + 1)
            : of(answer)
        }),
        finalize(forget),
        // Keep running without subscribers, so that a later subscription does not renew the lease
        // late.
        share({ connector: () => new AsyncSubject(), ...KEPT }),
      )
    return new Observable((subscriber) => {
      if (outcome !== undefined) return outcome.subscribe(subscriber)
      for (const key of keys) this.#latest.set(key, command)
      subscriber.add(() => outcome === undefined && forget())
      let granted: Granted | undefined
      // Block later writes at the gate until the leases are granted, to keep the order.
      const granting = this.#gate.before(this.#liveGrant(call, command))
      const error = (thrown: unknown): void => subscriber.error(thrown)
      const next = (leases: Granted): void => {
        granted = leases
        subscriber.add(this.#keepAllAlive(leases).subscribe())
      }
      subscriber.add(granting.subscribe({ next, error }))
      const write = defer(() => (granted === undefined ? EMPTY : (outcome ??= begin(granted))))
      return this.#gate.pass(write, heldMax).subscribe(subscriber)
    })
  }

  /** @throws ClusterError `INVALID_ARGUMENT` if `ttlMs` exceeds the limit in a recent refusal */
  checkTtl(call: string, ttlMs: number): void {
    this.#dropFormerRefusal()
    if (this.#refusal === undefined) return
    const { maxLeaseMs, atMs } = this.#refusal
    if (ttlMs > maxLeaseMs && this.#scheduler.now() - atMs < REFUSAL_MS)
      throw tooLongError(call, ttlMs, maxLeaseMs)
  }

  /** Records a write without `ttlMs`, so that no earlier write to its keys is retried after it. */
  onWrite(command: StoreCommand): void {
    if (this.#latest.size === 0) return
    if (command.type !== 'delete-prefix')
      keysOf(command)?.forEach((key) => this.#latest.delete(key))
    else
      for (const key of this.#latest.keys())
        if (key.startsWith(command.prefix)) this.#latest.delete(key)
  }

  #dropFormerRefusal(): void {
    if (this.#refusal === undefined || this.#refusal.leader === this.#access.leader) return
    this.#refusal = undefined
    // Invalidate the cached grants too, since they include the refused one.
    this.#sinceMs = -Infinity
  }

  /**
   * Renews the leases while subscribed to, because their write may be queued behind many others.
   */
  #keepAllAlive({ leases }: Granted): Observable<never> {
    return merge(...[...leases.values()].map((lease) => this.#keepAlive(lease)))
  }

  #keepAlive(lease: LeaseId): Observable<never> {
    const renewals =
      this.#renewals.get(lease) ??
      timer(2 * FRESH_MS, this.#scheduler).pipe(
        switchMap(() => this.#renew([lease])),
        repeat(),
        finalize(() => this.#renewals.delete(lease)),
        share(),
      )
    this.#renewals.set(lease, renewals)
    return renewals
  }

  /**
   * Obtains a write's leases, and requests them once more if they may have expired before it can be
   * sent.
   */
  #liveGrant(call: string, command: WriteCommand): Observable<Granted> {
    const isOver = ({ leases, askedMs }: Granted): boolean => {
      const lastsMs = Math.min(EMPTY_LEASE_MS, ...leases.keys())
      return this.#scheduler.now() - askedMs >= Math.max(2 * FRESH_MS, lastsMs)
    }
    // Wait for earlier grants too, since a write with another `ttlMs` may still block the gate.
    const [first, earlier] = [this.#grant(call, command), this.#untilGranted]
    const ordered = earlier === EMPTY ? first : concat(first, earlier).pipe(last())
    return ordered.pipe(switchMap((one) => (isOver(one) ? this.#grant(call, command) : of(one))))
  }

  #grant(call: string, { then, else: otherwise }: WriteCommand): Observable<Granted> {
    this.#dropFormerRefusal()
    if (this.#scheduler.now() - this.#sinceMs >= FRESH_MS || this.#grants.size >= GRANTS_MAX) {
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
          this.#refusal = { maxLeaseMs, atMs: this.#scheduler.now(), leader: this.#access.leader }
          throw tooLongError(call, ttlMs, maxLeaseMs)
        }),
      ),
    )
    const [only, second] = pairs
    // Avoid `forkJoin` for the usual single `ttlMs`, as it would add 10% to the write's CPU time.
    return only !== undefined && second === undefined
      ? only.pipe(map((pair) => ({ leases: new Map([pair]), askedMs })))
      : forkJoin(pairs).pipe(map((all) => ({ leases: new Map(all), askedMs })))
  }

  #sharedGrant(ttlMs: number): Observable<Answer> {
    const shared = this.#grants.get(ttlMs)
    if (shared !== undefined) return shared
    const answered = new AsyncSubject<never>()
    const grant: Observable<Answer> = proposeKeyLease(this.#access, ttlMs).pipe(
      tap({ error: () => this.#grants.get(ttlMs) === grant && this.#grants.delete(ttlMs) }),
      finalize(() => {
        if (this.#untilGranted === answered) this.#untilGranted = EMPTY
        answered.complete()
      }),
    )
    this.#grants.set(ttlMs, grant)
    this.#untilGranted = answered
    return grant
  }

  #renewIfSlow({ leases, askedMs }: Granted): Observable<never> {
    return this.#scheduler.now() - askedMs < 2 * FRESH_MS
      ? EMPTY
      : this.#renew([...leases.values()])
  }

  /**
   * Renews leases and ignores failures, because only the write's own result matters to the caller.
   */
  #renew(leases: readonly LeaseId[]): Observable<never> {
    const renewals = leases.map((lease) => this.#access.upkeep({ type: 'renew', lease }))
    return onErrorResumeNext(renewals).pipe(ignoreElements())
  }
}

function tooLongError(call: string, ttlMs: number, maxLeaseMs: number): ClusterError {
  const option = call === 'updateOnce' ? 'markerTtlMs' : 'ttlMs'
  const issue = `${option}: the store allows up to ${maxLeaseMs} ms, got ${ttlMs}`
  return invalidArgument(call, [`${issue}: raise maxLeaseMs on every replica`])
}

function overtakenError(call: string): ClusterError {
  const problem = `${call} has written nothing, because its lease ran out before it reached the store`
  return new ClusterError('LEASE_LOST', `${problem}, and a later write to its key has replaced it`)
}

function withLeases(command: WriteCommand, { leases }: Granted): StoreCommand {
  const leased = ({ ttlMs, ...write }: TimedWrite): StoreWrite =>
    ttlMs === undefined ? write : Object.assign(write, { lease: leases.get(ttlMs) })
  return { ...command, then: command.then.map(leased), else: command.else.map(leased) }
}
