/** Sends the commands of one restore, and turns their refusals into errors. */
import { firstValueFrom, forkJoin, timeout } from 'rxjs'
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import { systemDate } from '../../common/runtime/system.ts'
import { usageOf } from '../store/client/shared/propose-grant.ts'
import {
  FULL_BYTES,
  type LeaseId,
  type Revision,
  type StoreCommand,
  type StoreUsage,
  type TransactResult,
} from '../store/state/store-command.ts'
import type { SavedKey } from './backup-file.ts'
import type { StoreLink } from './store-link.ts'

/** The group drops a restore that sends nothing for this long. */
const RESTORE_TTL_MS = 60_000
const REVOKE_MS = 1_000
/** How many commands a restore waits for the leader to lift the limit of a full store. */
const LIFT_COMMANDS = 5

/**
 * Keys that expire within such a span share a lease, because each lease takes heap. The lease is
 * requested up to the span's start, since it lasts at least this much longer: see `leases.ts`.
 */
const LEASE_SPAN_MS = 500

/** The commands of one restore. See `staged-restore.ts`. */
export class RestoreCommands {
  /** Whether keys may have become visible before the commit. */
  hasWritten = false
  readonly #link: StoreLink
  /** The lease of the staged restore. */
  #lease: LeaseId = 0
  /** The leases of the expiring keys, by the result of `spanOf`. */
  readonly #leases = new Map<number, LeaseId>()

  constructor(link: StoreLink) {
    this.#link = link
  }

  /** Starts to stage keys, and drops those staged so far. Returns the limits that now apply. */
  async begin(floor: Revision, bytes: number): Promise<StoreUsage | undefined> {
    const link = this.#link
    const command = { type: 'restore-begin', floor, ttlMs: RESTORE_TTL_MS, bytes } as const
    this.#lease = (await link.answer(link.access.upkeep(command))).result as LeaseId
    for (let count = 0; ; count++) {
      const usage = await link.answer(usageOf(link.access))
      if (usage?.maxBytes !== FULL_BYTES || count === LIFT_COMMANDS) return usage
      await this.stage([])
    }
  }

  /** Adds hidden keys, and keeps the restore alive. */
  async stage(batch: readonly SavedKey[]): Promise<void> {
    const [keys, values] = [batch.map(({ key }) => key), batch.map(({ data }) => data)]
    checkStaged(await this.#send({ type: 'restore-keys', lease: this.#lease, keys, values }))
  }

  /** Makes the staged keys visible. Returns the store's revision. */
  async commit(): Promise<Revision> {
    const command = { type: 'restore-commit', lease: this.#lease } as const
    const result = await this.#send(command).catch((cause: unknown) => {
      if (!isClusterError(cause, 'NO_ANSWER')) throw cause
      const what = 'the group did not confirm the restore, so it may or may not take effect'
      throw new ClusterError('PROPOSAL_UNKNOWN', `${what}: run it again`, { cause })
    })
    return checkStaged(result)
  }

  /** Frees the staged keys early. A failure is harmless, because their lease expires anyway. */
  async abort(): Promise<void> {
    const revoke = this.#link.access.upkeep({ type: 'revoke', lease: this.#lease })
    await Promise.allSettled([firstValueFrom(revoke.pipe(timeout(REVOKE_MS)))])
  }

  /** Writes expiring keys in a transaction, because a staged key cannot have a lease. */
  async writeExpiring(batch: readonly SavedKey[]): Promise<void> {
    for (let attemptMs = 0; ;) {
      const startMs = systemDate().getTime()
      // After a lease has run out, also skip the keys that would not outlast another attempt.
      const live = batch.filter(({ expiresAtMs = 0 }) => expiresAtMs > startMs + attemptMs)
      const times = live.map(({ expiresAtMs = 0 }) => expiresAtMs)
      await Promise.all([this.grant(times), this.stage([])])
      const then = live.map(({ key, data, expiresAtMs = 0 }) => {
        const lease = this.#leases.get(spanOf(expiresAtMs))
        return { type: 'put', key, data, bytes: data.length, lease } as const
      })
      this.hasWritten = true
      const result = await this.#send({ type: 'transact', if: [], then, else: [], isRestore: true })
      if (result.outcome !== 'no-lease') return void checkStaged(result)
      for (const time of times) this.#leases.delete(spanOf(time))
      attemptMs = systemDate().getTime() - startMs
    }
  }

  /** Obtains a lease that ends at each of these times, unless there is one. */
  async grant(times: readonly number[]): Promise<void> {
    const { access } = this.#link
    const missing = [...new Set(times.map(spanOf))].filter((time) => !this.#leases.has(time))
    if (missing.length === 0) return
    const nowMs = systemDate().getTime()
    const grants = missing.map((time) => {
      const ttlMs = Math.max(1, time - nowMs)
      return access.upkeep({ type: 'grant', ttlMs, endsWhenEmpty: true, isRestore: true })
    })
    for (const [at, { result }] of (await this.#link.answer(forkJoin(grants))).entries()) {
      const time = missing[at] as number
      if (typeof result !== 'number') {
        const { maxLeaseMs } = result as StoreUsage
        const what = `a key of the backup expires in ${time - nowMs} ms, but the store allows up to ${maxLeaseMs} ms`
        throw new ClusterError(
          'RESTORE_FAILED',
          `${what}: finish any upgrade, or raise maxLeaseMs on every replica`,
        )
      }
      this.#leases.set(time, result)
    }
  }

  async #send(command: StoreCommand): Promise<TransactResult> {
    const isAbortable = command.type !== 'restore-commit'
    const { result } = await this.#link.answer(this.#link.access.upkeep(command), { isAbortable })
    return result as TransactResult
  }
}

function spanOf(expiresAtMs: number): number {
  return expiresAtMs - (expiresAtMs % LEASE_SPAN_MS)
}

/** Returns the revision after a command, or throws if the command has ended the restore. */
function checkStaged({ outcome, revision, noRoomAt }: TransactResult): Revision {
  if (noRoomAt !== undefined) {
    const what = `the backup does not fit on the disk of member ${noRoomAt}`
    throw new ClusterError(
      'RESTORE_FAILED',
      `${what}: each disk needs room for twice the store's size`,
    )
  }
  if (outcome === 'full') {
    const advice = 'raise maxStoreBytes on every replica, or stop the other writers of a full store'
    throw new ClusterError('STORE_FULL', `the backup does not fit in the store: ${advice}`)
  }
  if (outcome !== 'no-lease') return revision
  const cause = `either another restore started, or this one stalled for ${RESTORE_TTL_MS / 1_000} s`
  throw new ClusterError('RESTORE_FAILED', `the restore was cancelled: ${cause}`)
}
