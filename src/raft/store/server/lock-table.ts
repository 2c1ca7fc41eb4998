/** Lists the locks of a store, with the nodes that hold them and wait for them. */
import type { LeaseId, StoreCommand } from '../state/store-command.ts'
import { type Pid, isPid } from '../../../common/model/pid.ts'
import type { LockReport } from '../../replication/admin/report.ts'
import { LockAges } from '../../replication/admin/lock-ages.ts'
import type { MessageLimits } from '../../replication/members/message-budget.ts'
import type { StoreState } from '../state/store-state.ts'
import { lockKey } from '../state/store-record.ts'

const NEXT_MAX = 8
/** Upper bounds for the size of one lock in a reply. */
const LOCK_BYTES = 1_400
const LOCK_VALUES = 32

/**
 * Tracks which node owns each lock's lease, from the pid that clients add to `lock` and `renew`
 * commands. The pid is kept out of the replicated state, on which all members must agree.
 * After a snapshot is loaded, the next renewal supplies it again.
 */
export class LockTable {
  readonly ages = new LockAges()
  readonly #owners = new Map<LeaseId, Pid>()
  readonly #pageSize: number

  constructor({ maxMessageBytes, maxMessageValues }: MessageLimits) {
    const fitting = Math.min(maxMessageBytes / LOCK_BYTES, maxMessageValues / LOCK_VALUES)
    this.#pageSize = Math.max(1, Math.floor(fitting))
  }

  onCommand(command: StoreCommand, index: number, { leases }: StoreState): void {
    if (command.type === 'time') this.ages.update(leases)
    if (command.type !== 'lock' && command.type !== 'renew') return
    const lease = command.type === 'lock' ? index : command.lease
    if ('pid' in command && isPid(command.pid)) this.#owners.set(lease, command.pid)
    if ('isSingleton' in command) this.ages.singletons.add(lease)
  }

  /** Forgets the leases that have ended. */
  sweep({ leases }: StoreState): void {
    for (const lease of this.#owners.keys()) if (!leases.has(lease)) this.#owners.delete(lease)
    this.ages.sweep(leases)
  }

  page(state: StoreState, after: string | undefined): LockReport[] {
    const { locks, leases } = state.leases.save()
    const ttls = new Map(leases.map(([lease, ttlMs]) => [lease, ttlMs]))
    const ownerOf = (lease: LeaseId): Pid | null => this.#owners.get(lease) ?? null
    return locks
      .filter(([name]) => after === undefined || name > after)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, this.#pageSize)
      .map(([name, [lease = 0, ...waiting]]) => ({
        name,
        holder: ownerOf(lease),
        token: state.find(lockKey(name))[0]?.revision ?? 0,
        lease,
        ttlMs: ttls.get(lease) ?? 0,
        ...this.ages.of(state.leases, name),
        waiting: waiting.length,
        next: waiting.slice(0, NEXT_MAX).map(ownerOf),
      }))
  }
}
