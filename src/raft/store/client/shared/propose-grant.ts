/**
 * Refuses the leases that the state machine would grant although they are not allowed. The checks
 * cannot move into `apply`, because all releases must apply a store version alike.
 */
import { type Observable, of, switchMap } from 'rxjs'
import {
  FULL_BYTES,
  type StoreCommand,
  type StoreUsage,
  UNSET_LEASE_MS,
} from '../../state/store-command.ts'
import { USAGE_KEY } from '../../state/store-record.ts'
import { DEFAULT_STORE_LIMITS } from '../../state/store-state.ts'
import { type StoreAccess, fullError, readVirtual } from './store-access.ts'

type Answer = ReturnType<StoreAccess['upkeep']>

/**
 * Proposes the lease of a write with `ttlMs`. Errors with `STORE_FULL` while the store is full,
 * because leases take heap but do not count towards the store's size.
 */
export function proposeKeyLease(access: StoreAccess, ttlMs: number): Answer {
  const proposed = access.upkeep({ type: 'grant', ttlMs, endsWhenEmpty: true })
  if (!access.isFull) return proposed
  return usageOf(access).pipe(
    switchMap((usage) => {
      if (usage?.maxBytes === FULL_BYTES) throw fullError()
      return proposed
    }),
  )
}

/**
 * Proposes a command for a lock or for `lease()`. Unless `maxLeaseMs` is set, these are limited to
 * ten minutes, because they outlive a dead process for their whole `ttlMs`.
 */
export function proposeForHolder(access: StoreAccess, command: StoreCommand): Answer {
  const { maxLeaseMs } = DEFAULT_STORE_LIMITS
  const proposed = access.upkeep(command)
  if (!('ttlMs' in command) || command.ttlMs <= maxLeaseMs) return proposed
  const refusal = of({ result: { maxLeaseMs } })
  // Commit a command without effect first, because a read can overtake a new leader's limits.
  return access.upkeep({ type: 'renew', lease: 0 }).pipe(
    switchMap(() => usageOf(access)),
    switchMap((usage) => (usage?.maxLeaseMs === UNSET_LEASE_MS ? refusal : proposed)),
  )
}

/** Emits the store's limits and size, or undefined if a member of 0.16.0 answers. */
export function usageOf(access: StoreAccess): Observable<StoreUsage | undefined> {
  return readVirtual(access, USAGE_KEY)
}
