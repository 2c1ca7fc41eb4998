/**
 * Decides whether a lost listener still counts for `whenPublished`. A loss proves no crash, so a true
 * may be wrong. But if a dead process counted for ever, it would fail the calls of all live ones.
 */
import { remember } from '../../../../common/base/remember.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Absence } from '../../association/absences.ts'
import type { Association } from '../../association/association.ts'
import type { Mesh } from '../../association/mesh.ts'
import { peerRecordsMaxOf } from '../../directory/record.ts'

/**
 * - `new`: it has not put the topic in doubt yet.
 * - `counted`: it has, and so did every message since.
 * - `dismissed`: it has stayed away after that.
 * - `owed`: `maxStallMs` keeps a queue for it, to which the message belongs.
 */
type Standing = 'new' | 'counted' | 'dismissed' | 'owed'

/** The lost listeners of one topic on one node. */
interface Absent {
  readonly absence: Absence
  /** Whether both nodes are members on a bus, whose outage explains the loss. */
  readonly isOfOutage: boolean
  standing: Standing
}

/** The listeners that this node has lost, until their records are in again. */
export class AbsentListeners {
  readonly #mesh: Mesh
  readonly #topics = new Map<string, Map<Pid, Absent>>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  /** @param isCounted whether the loss itself has put the topic in doubt */
  add(topic: string, association: Association, isCounted: boolean): void {
    const { absences, busRoster, limits } = this.#mesh
    const absence = absences.of(association)
    if (absence === undefined) return
    const isOfOutage = busRoster?.reception.explainsLoss === true
    const nodes = this.#topics.get(topic) ?? new Map<Pid, Absent>()
    nodes.set(association.pid, { absence, isOfOutage, standing: isCounted ? 'counted' : 'new' })
    remember(this.#topics, topic, nodes, peerRecordsMaxOf(limits))
  }

  /** Called before each message. @returns whether a listener that counts will miss it */
  publishing(topic: string): boolean {
    const nodes = this.#topics.get(topic)
    if (nodes === undefined) return false
    const { absences, isOnDemand, peers } = this.#mesh
    let isMissed = false
    for (const [pid, one] of nodes) {
      const isAbsent = absences.all.get(pid) === one.absence
      const counts = isAbsent && this.#counts(pid, one.standing, one.isOfOutage)
      one.standing = counts ? 'counted' : 'dismissed'
      isMissed ||= counts
      // On a bus, it counts again in an outage.
      if (!counts && !(isAbsent && isOnDemand && peers.has(pid))) nodes.delete(pid)
    }
    if (nodes.size === 0) this.#topics.delete(topic)
    return isMissed
  }

  /** Returns whether a listener counts for a message that `maxStallMs` is to keep for it. */
  countsIfOwed({ pid }: Association): boolean {
    return this.#counts(pid, 'owed', false)
  }

  #counts(pid: Pid, standing: Standing, isOfOutage: boolean): boolean {
    const mesh = this.#mesh
    // A program that stops at the first false must get one.
    if (standing === 'new' || mesh.lacksServer) return true
    if (standing === 'dismissed') return false
    // A node that is cut off forgets all its peers, although they are running.
    if (standing === 'owed') return mesh.listen().isPeer(pid) || mesh.reachesNobody
    const peer = mesh.peers.get(pid)
    if (peer?.isReachable === true) return true
    // After an outage, the other node may need longer to reconnect than this one.
    return isOfOutage && peer?.state === 'away' && mesh.busRoster?.has(pid) === true
  }
}
