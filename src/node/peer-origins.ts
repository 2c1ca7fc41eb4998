/**
 * Resolves conflicts between the two suppliers of peers: the operator (through the config and
 * discovery sources), and the member lists in Raft logs.
 *
 * A Raft log only supplies members that the operator has never listed, so that a group with
 * outdated configs can restart. A log must not undo the operator's removal of a peer, because
 * removal is how a stolen key is revoked. If the group adds that pid afterwards, this overrides the
 * removal. The removed key stays banned, however, because a lagging replica may only be replaying
 * an old entry.
 */
import { remember } from '../common/base/remember.ts'
import { publicKeyTexts } from '../common/keys/peer-keys.ts'
import type { Peer, Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { LoggedMembers } from '../common/ports/peer-maps.ts'
import { PeerChoice, type PeerRules, isSamePeer } from './config/check-peers.ts'

/**
 * The most removed pids to remember. Pids derived from addresses change with each deployment, and
 * this limit covers years of deployments.
 */
const DROPPED_MAX = 65_536

/** A record that the operator removed a peer, with the public keys that the peer had. */
interface Removal {
  readonly keys: readonly string[]
  /** Whether a Raft group has added the pid as a member since the removal. */
  hasEntered: boolean
}

/** Tracks where each of a node's peers came from: the operator, `addPeer` or a Raft log. */
export class PeerOrigins {
  readonly #rules: PeerRules
  /**
   * The current peers that neither the config nor a discovery source has listed. The value is their
   * origin: `addPeer` or a Raft log.
   */
  readonly #unlisted = new Map<Pid, 'added' | 'logged'>()
  /** The peers that the operator has removed, and has not added or listed again. */
  readonly #dropped = new Map<Pid, Removal>()
  readonly #logs = new Map<string, LoggedMembers>()

  constructor(rules: PeerRules) {
    this.#rules = rules
  }

  /**
   * Returns whether the operator's removal of this member prevents a Raft log from adding it again.
   */
  isDropped(member: Peer): boolean {
    const removal = this.#dropped.get(member.pid)
    if (removal === undefined) return false
    return !removal.hasEntered || publicKeyTexts(member).some((key) => removal.keys.includes(key))
  }

  /** Records that a Raft group has added this pid as a member. */
  entered(pid: Pid): void {
    const removal = this.#dropped.get(pid)
    if (removal !== undefined) removal.hasEntered = true
  }

  /** Records an `addPeer` call, which cancels any earlier removal of the pid. */
  added(pid: Pid, isNew: boolean): void {
    this.#dropped.delete(pid)
    if (isNew || this.#unlisted.has(pid)) this.#unlisted.set(pid, 'added')
  }

  /**
   * Records a peer's removal. A Raft log may add the peer again, unless the operator removed it.
   */
  removed(peer: Peer, isByOperator: boolean): void {
    const { pid } = peer
    this.#unlisted.delete(pid)
    if (!isByOperator) return
    remember(this.#dropped, pid, { keys: publicKeyTexts(peer), hasEntered: false }, DROPPED_MAX)
    for (const log of this.#followed()) if (log.members?.has(pid)) log.onWithheld(pid, false)
  }

  /**
   * Records the peers that a discovery source emitted. Returns them, plus the current Raft members
   * that the operator has never listed.
   */
  answered(answer: Peers, current: Peers): Peers {
    for (const [pid, peer] of answer) {
      this.#dropped.delete(pid)
      // Do not treat a peer as listed if the source only echoes the node's existing entry, as
      // `seeds` does.
      if (peer !== current.get(pid)) this.#unlisted.delete(pid)
    }
    const members = this.#members()
    const absent = [...current.values()].filter(({ pid }) => !answer.has(pid))
    const logged = absent.filter(({ pid }) => this.#unlisted.has(pid) && members.has(pid))
    for (const peer of absent) this.removed(peer, !this.#unlisted.has(peer.pid))
    if (logged.length === 0) return answer
    const usable = new PeerChoice(this.#rules, answer.values()).add(logged).toPeers()
    const peers = new Map(answer)
    for (const peer of logged) if (usable.has(peer.pid)) this.#supply(peers, peer)
    return peers
  }

  /**
   * Applies the member list of a Raft log. Returns the new peers, or `current` if nothing changes.
   */
  logged(log: LoggedMembers, current: Peers): Peers {
    if (log.members === undefined) return current
    const former = this.#logs.get(log.group)?.members?.keys() ?? []
    this.#logs.set(log.group, log)
    for (const [pid, peer] of log.members)
      if (this.isDropped(peer)) log.onWithheld(pid, this.#dropped.get(pid)?.hasEntered === true)
    const members = this.#members()
    const isFromLog = (pid: Pid): boolean => this.#unlisted.get(pid) === 'logged'
    const left = [...former].filter((pid) => isFromLog(pid) && !members.has(pid))
    const changed = [...members.values()].filter((peer) => {
      const present = current.get(peer.pid)
      return present === undefined || (isFromLog(peer.pid) && !isSamePeer(present, peer))
    })
    if (left.length + changed.length === 0) return current
    const peers = new Map(current)
    for (const pid of left) {
      peers.delete(pid)
      this.#unlisted.delete(pid)
    }
    for (const peer of changed) this.#supply(peers, peer)
    return peers
  }

  #supply(peers: Map<Pid, Peer>, peer: Peer): void {
    peers.set(peer.pid, peer)
    this.#unlisted.set(peer.pid, 'logged')
  }

  #followed(): readonly LoggedMembers[] {
    return [...this.#logs.values()].filter((log) => log.isFollowed())
  }

  /** Returns the members of all active Raft logs, except those that the operator has removed. */
  #members(): Peers {
    const all = this.#followed().flatMap((log) => [...(log.members ?? [])])
    return new Map(all.filter(([, peer]) => !this.isDropped(peer)))
  }
}
