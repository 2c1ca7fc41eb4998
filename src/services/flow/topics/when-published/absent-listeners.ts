/**
 * Decides whether a lost listener still *counts* for `whenPublished`, so that a message which it
 * misses is a possible loss. A loss proves no crash, so a true may be wrong. But if a dead process
 * counted for ever, it would fail the calls of all live ones.
 */
import { remember } from '../../../../common/base/remember.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association } from '../../association/association.ts'
import type { LostProcess } from '../../association/lost-processes.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/**
 * How a lost listener has affected `whenPublished`:
 * - `new`: no possible loss has been noted for this listener yet.
 * - `counted`: one has been noted, and each message that it misses is another.
 * - `dismissed`: the listener has stayed away for too long, and no longer counts.
 * - `queued`: what the listener misses is kept for it in an offline queue.
 */
type ListenerState = 'new' | 'counted' | 'dismissed' | 'queued'

/** The lost listeners of one topic on one node. */
interface Absent {
  readonly lostProcess: LostProcess
  /** Whether the node was lost in an outage of the NATS server, and so may still be running. */
  readonly isOfOutage: boolean
  state: ListenerState
}

/** The listeners that this node has lost, until it has received their node's records again. */
export class AbsentListeners {
  readonly #mesh: Mesh
  readonly #topics = new Map<string, Map<Pid, Absent>>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  /**
   * Notes the loss of a listening node. @param isCounted whether that has already caused a possible
   * loss
   */
  add(topic: string, association: Association, isCounted: boolean): void {
    const { lostProcesses, busRoster, limits } = this.#mesh
    const lostProcess = lostProcesses.of(association)
    if (lostProcess === undefined) return
    const isOfOutage = busRoster?.reception.explainsLoss === true
    const nodes = this.#topics.get(topic) ?? new Map<Pid, Absent>()
    nodes.set(association.pid, { lostProcess, isOfOutage, state: isCounted ? 'counted' : 'new' })
    remember(this.#topics, topic, nodes, peerRecordsMaxOf(limits))
  }

  /**
   * Updates the states of the lost listeners before each message. @returns whether one that
   * counts will miss it
   */
  publishing(topic: string): boolean {
    const nodes = this.#topics.get(topic)
    if (nodes === undefined) return false
    const { lostProcesses, isOnDemand, peers } = this.#mesh
    let isMissed = false
    for (const [pid, one] of nodes) {
      const isAbsent = lostProcesses.all.get(pid) === one.lostProcess
      const counts = isAbsent && this.#counts(pid, one.state, one.isOfOutage)
      one.state = counts ? 'counted' : 'dismissed'
      isMissed ||= counts
      // A dismissed listener is forgotten, unless it is still a peer on a bus, where it counts
      // again in an outage.
      if (!counts && !(isAbsent && isOnDemand && peers.has(pid))) nodes.delete(pid)
    }
    if (nodes.size === 0) this.#topics.delete(topic)
    return isMissed
  }

  /**
   * Returns whether a message that is only added to a lost listener's offline queue is a possible
   * loss.
   */
  countsIfQueued({ pid }: Association): boolean {
    return this.#counts(pid, 'queued', false)
  }

  #counts(pid: Pid, state: ListenerState, isOfOutage: boolean): boolean {
    const mesh = this.#mesh
    // A lost listener counts at least once, so that a program which stops at the first false gets
    // one.
    if (state === 'new' || mesh.lacksServer) return true
    if (state === 'dismissed') return false
    // A listener with an offline queue also counts while this node is cut off, which makes it
    // forget even running peers.
    if (state === 'queued') return mesh.listen().isPeer(pid) || mesh.isolation.reachesNobody
    const peer = mesh.peers.get(pid)
    if (peer?.isReachable === true) return true
    // A member that is away after an outage still counts, because it may need longer to reconnect
    // than this node.
    return isOfOutage && peer?.state === 'away' && mesh.busRoster?.has(pid) === true
  }
}
