/**
 * Decides whether a lost listener still *counts* for `whenPublished`, meaning that a message it
 * misses makes the result false.
 *
 * A lost listener may still be running, so ignoring it can give a wrong true. But if a dead process
 * counted forever, `whenPublished` would keep failing on all live nodes.
 */
import { remember } from '../../../../common/base/remember.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association } from '../../association/association.ts'
import type { LostProcess } from '../../association/lost-processes.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/**
 * How a lost listener affects `whenPublished`:
 *
 * - `new`: the listener has not yet made a result false.
 * - `counted`: it has made a result false, and does so again while its node seems to be running.
 * - `dismissed`: its node seems to be gone, so it is ignored unless the NATS server is down.
 * - `queued`: the messages that it misses are kept for it in an offline queue.
 */
type ListenerState = 'new' | 'counted' | 'dismissed' | 'queued'

/** The lost listeners of one topic on one node. */
interface Absent {
  readonly lostProcess: LostProcess
  /** Whether the node was lost in an outage of the NATS server, and so may still be running. */
  readonly isOfOutage: boolean
  state: ListenerState
}

/** Tracks the listeners on lost nodes, until those nodes announce their listeners again. */
export class AbsentListeners {
  readonly #mesh: Mesh
  readonly #topics = new Map<string, Map<Pid, Absent>>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  /**
   * Records that a listening node was lost.
   * @param isCounted whether the loss has already made `whenPublished` false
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
   * Updates the states of a topic's lost listeners before each message is published.
   * @returns whether the message must make `whenPublished` false, because one of them will miss it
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
      // Forget a listener that no longer affects `whenPublished`. On NATS, keep it while its node
      // is a peer, because it matters again during a server outage.
      if (!counts && !(isAbsent && isOnDemand && peers.has(pid))) nodes.delete(pid)
    }
    if (nodes.size === 0) this.#topics.delete(topic)
    return isMissed
  }

  /**
   * Returns whether `whenPublished` must be false for a message that is only queued for a lost
   * listener's return.
   */
  countsIfQueued({ pid }: Association): boolean {
    return this.#counts(pid, 'queued', false)
  }

  #counts(pid: Pid, state: ListenerState, isOfOutage: boolean): boolean {
    const mesh = this.#mesh
    // A lost listener that misses a message makes `whenPublished` false at least once, so that a
    // program that stops at the first false notices the loss.
    if (state === 'new' || mesh.lacksServer) return true
    if (state === 'dismissed') return false
    // A listener whose messages are being kept matters while its node is a peer. It also matters
    // while this node is isolated, because isolation removes even running nodes from the peers.
    if (state === 'queued') return mesh.listen().isPeer(pid) || mesh.isolation.reachesNobody
    const peer = mesh.peers.get(pid)
    if (peer?.isReachable === true) return true
    // After a NATS outage, keep counting a cluster member that is still away: it may take longer to
    // reconnect than this node.
    return isOfOutage && peer?.state === 'away' && mesh.busRoster?.has(pid) === true
  }
}
