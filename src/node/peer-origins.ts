/**
 * Decides between the operator and the Raft logs, which both name peers.
 *
 * The config and the sources speak for the operator. A log only fills in the members that they have
 * never listed, so that a group whose configs are out of date can restart. It must not undo a
 * removal, because that is how a stolen key is revoked. A member that the group adds afterwards is the
 * operator's later word. But a lagging replica may only be replaying an old entry, so the removed key
 * stays out.
 */
import { remember } from '../common/base/remember.ts'
import { publicKeyTexts } from '../common/keys/peer-keys.ts'
import type { Peer, Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { LoggedMembers } from '../common/ports/peer-maps.ts'
import { PeerChoice, type PeerRules, isSamePeer } from './config/check-peers.ts'

/** Pids that follow from addresses change with each deployment. This many cover years of them. */
const DROPPED_MAX = 65_536

/** The operator's removal of a peer. */
interface Removal {
  readonly keys: readonly string[]
  /** Whether the pid has entered the members of a log since. */
  hasEntered: boolean
}

/** Where the peers of one node have come from. */
export class PeerOrigins {
  readonly #rules: PeerRules
  /** The present peers that neither the config nor a source has listed. */
  readonly #unlisted = new Map<Pid, 'added' | 'logged'>()
  /** The pids that the operator has removed, and neither added nor listed since. */
  readonly #dropped = new Map<Pid, Removal>()
  readonly #logs = new Map<string, LoggedMembers>()

  constructor(rules: PeerRules) {
    this.#rules = rules
  }

  /** Returns whether a log must not supply this member. */
  isDropped(member: Peer): boolean {
    const removal = this.#dropped.get(member.pid)
    if (removal === undefined) return false
    return !removal.hasEntered || publicKeyTexts(member).some((key) => removal.keys.includes(key))
  }

  /** Notes that a pid has entered the members of a log. */
  entered(pid: Pid): void {
    const removal = this.#dropped.get(pid)
    if (removal !== undefined) removal.hasEntered = true
  }

  /** Notes a call of `addPeer`. */
  added(pid: Pid, isNew: boolean): void {
    this.#dropped.delete(pid)
    if (isNew || this.#unlisted.has(pid)) this.#unlisted.set(pid, 'added')
  }

  /** Notes that a peer has gone. Unless the operator has removed it, a log may supply it again. */
  removed(peer: Peer, isByOperator: boolean): void {
    const { pid } = peer
    this.#unlisted.delete(pid)
    if (!isByOperator) return
    remember(this.#dropped, pid, { keys: publicKeyTexts(peer), hasEntered: false }, DROPPED_MAX)
    for (const log of this.#followed()) if (log.members?.has(pid)) log.onWithheld(pid, false)
  }

  /** Notes the answer of a source. Returns its peers, and the members that it has never listed. */
  answered(answer: Peers, current: Peers): Peers {
    for (const [pid, peer] of answer) {
      this.#dropped.delete(pid)
      // A source that hands the node's own entry back, as `seeds` does, has not listed it.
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

  /** Notes the members of a log. Returns the new peers, or `current` if nothing changes. */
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

  /** Returns the members that the logs may supply. */
  #members(): Peers {
    const all = this.#followed().flatMap((log) => [...(log.members ?? [])])
    return new Map(all.filter(([, peer]) => !this.isDropped(peer)))
  }
}
