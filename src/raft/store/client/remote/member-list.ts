/** A client's view of a group's members, from which it chooses whom to ask. */
import type { Mailbox } from '../../../../common/ports/mailbox.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Random } from '../../../../common/base/seeded-random.ts'
import { isUsable } from '../../../../common/model/peer.ts'
import { hasFailed } from '../../../replication/members/out-of-contact.ts'

/** For this long after a failure, a member is not preferred over a member with stale state. */
const SUSPECT_MS = 3_000

/**
 * Where to send a request: to the leader if it is known, or to the client's home, which is the
 * member that serves its watches and local reads.
 */
export type Target = 'leader' | 'home'

/** Chooses the member for each request. */
export class MemberList {
  readonly #mailbox: Pick<Mailbox, 'links' | 'peers'>
  readonly #configured: readonly Pid[]
  readonly #failures = new Map<Pid, { readonly atMs: number; readonly reason: string }>()
  #voters: readonly Pid[] = []
  #home: Pid
  #leader: Pid | null = null

  constructor(mailbox: Pick<Mailbox, 'links' | 'peers'>, members: readonly Pid[], random: Random) {
    this.#mailbox = mailbox
    this.#configured = [...members]
    this.#home = members[Math.floor(random() * members.length)] as Pid
  }

  /** The voters, then the configured members that are not among them. */
  get all(): readonly Pid[] {
    return [...new Set([...this.#voters, ...this.#configured])]
  }

  /** The leader according to the latest call of `onAnswer`, unless it has failed since. */
  get leader(): Pid | undefined {
    return this.#leader ?? undefined
  }

  isUp(pid: Pid): boolean {
    return isUsable(this.#mailbox.links.value.get(pid)?.state)
  }

  /** Returns the member to ask, or undefined if no member is a peer of this node. */
  choose(target: Target): Pid | undefined {
    if (target === 'leader' && this.#leader !== null && this.isUp(this.#leader)) return this.#leader
    if (!this.isUp(this.#home)) this.#moveHome()
    return this.#mailbox.peers.value.has(this.#home) ? this.#home : undefined
  }

  /**
   * @param isCurrent whether the reporting member is up to date. If not, no known voter is removed
   */
  onVoters(voters: readonly Pid[], isCurrent: boolean): void {
    this.#voters = isCurrent ? voters : [...new Set([...this.#voters, ...voters])]
    if (isCurrent && !voters.includes(this.#home)) this.#moveHome()
  }

  onAnswer(pid: Pid, leader: Pid | null): void {
    this.#failures.delete(pid)
    this.#leader = leader
  }

  onFailure(pid: Pid, reason: string, atMs: number): void {
    this.#failures.set(pid, { atMs, reason })
    if (this.#leader === pid) this.#leader = null
    if (this.#home === pid) this.#moveHome()
  }

  /** Returns whether there is a connected voter without a recent failure. */
  hasAlternative(nowMs: number): boolean {
    return this.#voters.some((pid) => this.isUp(pid) && this.#failedMs(pid) < nowMs - SUSPECT_MS)
  }

  /**
   * Returns false if the links to at least half of the voters have failed. Also returns false if
   * every member is unreachable or has failed a request since `sinceMs`.
   */
  mayHaveMajority(sinceMs: number): boolean {
    const { links, peers } = this.#mailbox
    const isDown = (pid: Pid): boolean => hasFailed(links.value.get(pid))
    const down = this.#voters.filter(isDown).length
    const mayServe = (pid: Pid): boolean =>
      peers.value.has(pid) && !isDown(pid) && this.#failedMs(pid) < sinceMs
    return (down === 0 || 2 * down < this.#voters.length) && this.all.some(mayServe)
  }

  /** Describes why each member is not serving this client. */
  describe(): string {
    const reasonOf = (pid: Pid): string => {
      if (!this.#mailbox.peers.value.has(pid)) return 'is not a peer of this node'
      if (!this.isUp(pid)) return 'is not connected'
      return this.#failures.get(pid)?.reason ?? 'has not answered yet'
    }
    return this.all.map((pid) => `member ${pid} ${reasonOf(pid)}`).join('; ')
  }

  /**
   * Picks a new home member. Prefers connected members, and among them the one that failed longest
   * ago.
   */
  #moveHome(): void {
    const peers = this.all.filter((pid) => this.#mailbox.peers.value.has(pid))
    const up = peers.filter((pid) => this.isUp(pid))
    const choices = up.length > 0 ? up : peers
    this.#home = choices.toSorted((a, b) => this.#failedMs(a) - this.#failedMs(b))[0] ?? this.#home
  }

  #failedMs(pid: Pid): number {
    return this.#failures.get(pid)?.atMs ?? Number.MIN_SAFE_INTEGER
  }
}
