/** Combines the peers of a node with the group members whose addresses are only in the log. */
import type { Peer, Peers } from '../../../common/model/peer.ts'
import { BehaviorSubject, type SchedulerLike, type Subscription, timer } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import { servicesBehind } from '../../../common/ports/node-services.ts'
import { loggedMembers } from '../../../common/ports/peer-maps.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'

/**
 * A removed member stays a peer for this long plus two election timeouts, so that it can learn of
 * its removal. It notices the missing leader after 2 s and asks the voters, and asks again 2 s
 * later.
 */
const FAREWELL_MS = 4_000

export interface MemberPeersParts {
  readonly mailbox: Pick<Mailbox, 'peers'>
  readonly group: string
  readonly scheduler: SchedulerLike
  /** Owns the timers. */
  readonly subscriptions: Subscription
  /** @param text a phrase that follows "the replica" */
  warnOnce(text: string): void
}

/**
 * Merges the node's peers with the members in the log. Addresses from the config or from discovery
 * take precedence.
 */
export class MemberPeers {
  readonly merged: BehaviorSubject<Peers>
  readonly #parts: MemberPeersParts
  /** The addresses that came from the log, which the log may therefore replace. */
  readonly #supplied = new Map<Pid, string>()
  /**
   * The timers that keep removed members as peers for a while, because they may not know of their
   * removal yet.
   */
  readonly #farewells = new Map<Pid, Subscription>()
  /**
   * The other members whose addresses are in the log, plus the recently removed ones. Undefined
   * until the storage is open.
   */
  #members: Map<Pid, Peer> | undefined
  /** The addresses in the latest membership entry. Undefined until the storage is open. */
  #logged: Peers | undefined
  #known: Peers
  #emitted = ''

  constructor(parts: MemberPeersParts) {
    this.#parts = parts
    this.#known = parts.mailbox.peers.value
    this.merged = new BehaviorSubject(this.#known)
    this.update(undefined)
  }

  /** @param raft undefined until the storage is open */
  update(raft: Raft | undefined): void {
    const { mailbox, group } = this.#parts
    const known = mailbox.peers.value
    const hasNodeChanged = known !== this.#known
    this.#known = known
    if (raft !== undefined) this.#follow(raft)
    const members = this.#members && new Map(this.#members)
    const node = servicesBehind(mailbox)?.peers.discovering
    const peers = new Map(known)
    for (const [pid, peer] of members ?? []) {
      const own = known.get(pid)
      if (own === undefined ? node?.isDropped(peer) : textOf(own) !== this.#supplied.get(pid))
        continue
      peers.set(pid, peer)
      this.#supplied.set(pid, textOf(peer))
    }
    // Emit again if the node's new peers lack a member that the operator has not removed.
    const isLost = hasNodeChanged && peers.size > known.size
    const text = JSON.stringify([
      [...peers],
      members && [...members],
      [...(this.#logged?.keys() ?? [])],
    ])
    if (!isLost && text === this.#emitted) return
    this.#emitted = text
    loggedMembers.set(peers, {
      group,
      members,
      isFollowed: () => this.merged.observed,
      onWithheld: (pid, hasReturned) => {
        if (raft?.log.membership.addresses.has(pid) !== true) return
        this.#parts.warnOnce(hasReturned ? removedKey(pid) : stillMember(pid))
      },
    })
    this.merged.next(peers)
  }

  #follow(raft: Raft): void {
    this.#noteEntries(raft.log.membership.addresses)
    const members = (this.#members ??= new Map())
    // Add members from the latest membership even if it is uncommitted, because committing it may
    // need them. The committed membership only keeps members and adds none, because a restart
    // replays members that left long ago.
    for (const [pid, peer] of raft.log.membership.addresses)
      if (pid !== raft.pid) members.set(pid, peer)
    for (const pid of members.keys()) {
      if ([raft.log.membership, raft.membership].some(({ addresses }) => addresses.has(pid))) {
        this.#farewells.get(pid)?.unsubscribe()
        this.#farewells.delete(pid)
      } else if (!this.#farewells.has(pid)) this.#beginFarewell(pid, raft)
    }
  }

  /**
   * Reports newly added members to the node, because an addition can override their earlier removal
   * from its peers. A changed address counts as an addition, because one snapshot may include both
   * a member's removal and its return.
   */
  #noteEntries(logged: Peers): void {
    const before = this.#logged ?? logged
    this.#logged = logged
    for (const [pid, peer] of logged) {
      const former = before.get(pid)
      if (former === undefined || textOf(former) !== textOf(peer))
        servicesBehind(this.#parts.mailbox)?.peers.discovering.entered(pid)
    }
  }

  #beginFarewell(pid: Pid, raft: Raft): void {
    const { scheduler, subscriptions } = this.#parts
    const ms = FAREWELL_MS + 2 * raft.tuning.electionTimeoutMs
    const farewell = timer(ms, scheduler).subscribe(() => {
      this.#farewells.delete(pid)
      // Keep the member while this leader is still replicating to it. `update` then starts a new
      // timer.
      if (raft.role !== 'leader' || !raft.followers.has(pid)) this.#members?.delete(pid)
      this.update(raft)
    })
    this.#farewells.set(pid, farewell)
    subscriptions.add(farewell)
  }
}

function textOf({ pid, endpoint, publicKey }: Peer): string {
  return `${pid} ${endpoint} ${publicKey}`
}

function removedKey(pid: Pid): string {
  const advice = 'give it a new key, or accept that key with addPeer or a source of peers'
  return `has the member ${pid} again, with a key that was removed from the node's peers: ${advice}`
}

function stillMember(pid: Pid): string {
  const advice = 'remove it from the group too, or the log will supply it again after a restart'
  return `still has the member ${pid}, which was removed from the node's peers: ${advice}`
}
