/**
 * Answers "is this node alone?". Five decisions ask that, and each needs its own answer, because
 * they count different peers for different times. Do not merge them. This class has the first
 * three.
 *
 * - `reachesNobody` holds while no peer's link is up, not even that of a peer which uses no flow.
 *   It also holds for a node without peers. `whenPublished` then still counts a lost listener whose
 *   messages are kept, although discovery has removed its pid.
 * - `isCutOff` holds while no association with another node is up, and some peer has fallen silent
 *   in the last `LOST_PROCESS_MS`. So a node whose peers have all closed or crashed is not cut off.
 * - `wasCutOff` holds while `isCutOff` does, and for `LATE_MS` afterwards, because a node may
 *   notice one loss after other peers are back. It tells an outage of this node from a split, in
 *   `resume`, and makes a publisher that is first met afterwards a possible gap.
 * - `LostProcess.wasAlone` belongs to one lost process. It is set when the last association with
 *   another node ends, for any reason. It has no time limit, and lasts until the next catch-up. If
 *   it is set when that process returns, this node catches up as after a stall.
 * - `BusRoster.#isolatedMs` is the last time at which a member of `joinCluster` on NATS had no
 *   server, saw no member other than clients, or had stalled. It needs no association. If the node
 *   learns within `RETURN_MS` that others have given it up, it catches up. On such a member, this
 *   takes the place of `wasAlone`.
 */
import type { Pid } from '../../../common/model/pid.ts'
import { LATE_MS } from '../tuning.ts'
import type { Association } from './association.ts'
import type { FlowPeer } from './flow-peer.ts'
import type { LostProcesses } from './lost-processes.ts'
import type { StallClock } from './stall-clock.ts'

/** What `Isolation` reads of a mesh. */
export interface IsolationHost {
  readonly pid: Pid
  readonly clock: StallClock
  readonly lostProcesses: LostProcesses
  readonly peers: ReadonlyMap<Pid, FlowPeer>
  readonly associations: ReadonlySet<Association>
}

/** Whether a node is out of contact with all its peers. The header compares the three answers. */
export class Isolation {
  readonly #mesh: IsolationHost
  /**
   * The `StallClock.runningMs` until which `isCutOff` has held, or Infinity while it still does.
   */
  #cutOffUntilMs = -Infinity

  constructor(mesh: IsolationHost) {
    this.#mesh = mesh
  }

  /** Whether no peer answers, not even one that uses no flow. */
  get reachesNobody(): boolean {
    for (const { state } of this.#mesh.peers.values())
      if (state === 'up' || state === 'unopened') return false
    return true
  }

  /** Whether this node reaches no peer, although some may be running. */
  get isCutOff(): boolean {
    for (const { pid, carrier } of this.#mesh.associations)
      if (pid !== this.#mesh.pid && !carrier.isAway) return false
    return this.#mesh.lostProcesses.silent.length > 0
  }

  /** Whether this node is cut off, or was a moment ago. It knows only what `update` has seen. */
  get wasCutOff(): boolean {
    return this.#mesh.clock.runningMs - this.#cutOffUntilMs < LATE_MS
  }

  /**
   * Samples `isCutOff` for `wasCutOff`. `OfflineQueues`, its only reader, calls this when a peer
   * changes.
   */
  update(): void {
    if (this.isCutOff) this.#cutOffUntilMs = Infinity
    else if (this.#cutOffUntilMs === Infinity) this.#cutOffUntilMs = this.#mesh.clock.runningMs
  }
}
