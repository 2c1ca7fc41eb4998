/**
 * Without a roster, only listeners answer a question on the bus, so silence may also come from a
 * listener that is busy or far away. A roll call dials every peer instead. A peer answers with the
 * records of its association, or by refusing the channel. The server answers for an absent one.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'

/** The rounds of all topics share one list, so that a peer's answer serves each earlier round. */
export class RollCall {
  readonly #mesh: Mesh
  readonly #directory: Directory
  /** By pid, the first round that it may not have answered, ascending. */
  readonly #awaited = new Map<Pid, number>()
  #round = 0

  constructor(mesh: Mesh, directory: Directory) {
    this.#mesh = mesh
    this.#directory = directory
  }

  /** Asks all peers. @returns the number of this round */
  begin(): number {
    this.#round++
    const channel = this.#mesh.listen()
    for (const pid of [...channel.pids()]) {
      if (this.#hasAnswered(pid)) this.#awaited.delete(pid)
      // Since its last answer, the peer may have started, or opened the channel.
      channel.redial(pid)
      this.#mesh.reach(pid)?.probe()
      if (!this.#awaited.has(pid)) this.#awaited.set(pid, this.#round)
    }
    return this.#round
  }

  /** Returns whether a peer may be running, and has not answered a round. */
  lacksAnswer(round: number): boolean {
    for (const [pid, first] of this.#awaited) {
      if (first > round) return false
      if (!this.#hasAnswered(pid)) return true
      this.#awaited.delete(pid)
    }
    return false
  }

  #hasAnswered(pid: Pid): boolean {
    const peer = this.#mesh.reach(pid)
    if (peer === undefined || this.#mesh.listen().link(pid)?.isMainRefused === true) return true
    const { state, association } = peer
    if (association === undefined) return state === 'unopened' || state === 'unsupported'
    // Until its link is up, an association may be that of a former process.
    return (state === 'up' || state === 'away') && !this.#directory.isLoading(association)
  }
}
