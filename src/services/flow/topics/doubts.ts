/** Remembers which topics may have lost a message, until a call has reported that. */
import { remember } from '../../../common/base/remember.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Absence } from '../association/absences.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import { peerRecordsMaxOf } from '../directory/record.ts'

/** A lost node that may still run and listen. */
interface CutOff {
  readonly absence: Absence
  /** Whether it has put the topic in doubt. */
  isCounted: boolean
}

/** Topics may be made from data, so it remembers only as many as a node can listen to. */
export class Doubts {
  readonly #mesh: Mesh
  /** The topics in doubt, each with whether a call has reported that. */
  readonly #topics = new Map<string, boolean>()
  readonly #cutOff = new Map<string, Map<Pid, CutOff>>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
  }

  has(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** @returns false if the topic had an unreported doubt already */
  add(topic: string): boolean {
    if (this.#topics.get(topic) === false) return false
    remember(this.#topics, topic, false, peerRecordsMaxOf(this.#mesh.limits))
    return true
  }

  reported(topic: string): void {
    if (this.#topics.has(topic)) this.#topics.set(topic, true)
  }

  /** Notes a lost listener. Even a connection that ends abruptly does not prove a crash. */
  lost(topic: string, association: Association, isCounted: boolean): void {
    const absence = this.#mesh.absences.of(association)
    if (absence === undefined) return
    const nodes = this.#cutOff.get(topic) ?? new Map<Pid, CutOff>()
    nodes.set(association.pid, { absence, isCounted })
    remember(this.#cutOff, topic, nodes, peerRecordsMaxOf(this.#mesh.limits))
  }

  /** Ends a reported doubt before a message. @returns whether a lost node misses that message */
  publishing(topic: string): boolean {
    if (this.#topics.get(topic) === true) this.#topics.delete(topic)
    const nodes = this.#cutOff.get(topic)
    if (nodes === undefined) return false
    const { absences, peers } = this.#mesh
    // A node that stays away counts once, and one that reconnects does until its records are in.
    for (const [pid, one] of nodes) {
      const staysAway = one.isCounted && peers.get(pid)?.isReachable !== true
      if (staysAway || absences.all.get(pid) !== one.absence) nodes.delete(pid)
      one.isCounted = true
    }
    if (nodes.size === 0) this.#cutOff.delete(topic)
    return nodes.size > 0
  }
}
