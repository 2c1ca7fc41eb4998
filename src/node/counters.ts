/** Per-peer counters of a node's sent, delivered, dead-lettered and received envelopes. */
import type { Counters, PeerStats } from '../common/model/stats.ts'
import type { Pid } from '../common/model/pid.ts'

/**
 * The envelope counters of one peer. Invariant: `sent = delivered + dead + in flight`. The number
 * in flight is not stored here, but in the peer's outbound session.
 */
export class PeerCounters {
  sent = 0
  delivered = 0
  dead = 0
  received = 0
}

/**
 * A node's counters for all peers. The receiving code updates `received`, and the sending code
 * updates the rest.
 */
export class NodeCounters {
  readonly #peers = new Map<Pid, PeerCounters>()
  /** The combined counters for removed peers, and for envelopes addressed to unknown pids. */
  readonly others = new PeerCounters()

  /** Returns a peer's counters, creating them on first use. */
  of(pid: Pid): PeerCounters {
    let counters = this.#peers.get(pid)
    if (counters === undefined) {
      counters = new PeerCounters()
      this.#peers.set(pid, counters)
    }
    return counters
  }

  /** Returns the statistics of a peer that has no outbound session, and so nothing in flight. */
  idleStats(pid: Pid): PeerStats {
    const { sent, delivered, dead, received } = this.#peers.get(pid) ?? new PeerCounters()
    const queue = { inFlight: 0, queued: 0, unacknowledged: 0, roundTripMs: undefined }
    return Object.assign({ sent, delivered, dead, received }, queue)
  }

  /**
   * Deletes a removed peer's counters, and adds its outgoing counts to `others` to preserve the
   * totals.
   */
  remove(pid: Pid): void {
    const former = this.#peers.get(pid)
    if (former === undefined) return
    this.#peers.delete(pid)
    addTo(this.others, former)
  }

  /** Sums the outgoing counts of all current peers and `others`. */
  totals(): Omit<Counters, 'inFlight'> {
    const totals = { sent: 0, delivered: 0, dead: 0 }
    addTo(totals, this.others)
    for (const counters of this.#peers.values()) addTo(totals, counters)
    return totals
  }
}

function addTo(
  totals: { sent: number; delivered: number; dead: number },
  { sent, delivered, dead }: PeerCounters,
): void {
  totals.sent += sent
  totals.delivered += delivered
  totals.dead += dead
}
