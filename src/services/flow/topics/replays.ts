/**
 * Follows the replays of offline queues after a peer has resumed. There are two, one in each
 * direction.
 */
import { Subject } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import { MESSAGE } from '../association/packet.ts'

/** The replays between this node and all its peers. */
export class Replays {
  /**
   * Emits a peer's pid once each of the two nodes has got the other's replay without a gap. The log
   * then says that nothing was lost.
   */
  readonly complete = new Subject<Pid>()
  /**
   * By peer, how many of three things have yet to arrive: the two replays, and its records, which
   * may show a gap.
   */
  readonly #awaited = new WeakMap<Association, number>()
  readonly #deferred = new WeakSet<Association>()

  /** Notes that a peer is asked to hold its replay, which would slow a fetch of retained values. */
  defer(association: Association): void {
    this.#deferred.add(association)
  }

  /** Lets a peer send the replay that it was asked to hold. */
  admit(association: Association): void {
    if (this.#deferred.delete(association)) association.send([MESSAGE.hold, false])
  }

  expect(association: Association): void {
    this.#awaited.set(association, 3)
  }

  /** Tells the peer that it has got all of this node's replay. */
  delivered(association: Association): void {
    association.send([MESSAGE.resume])
    this.arrived(association)
  }

  arrived(association: Association): void {
    const count = this.#awaited.get(association) ?? 0
    this.#awaited.set(association, count - 1)
    if (count === 1) this.complete.next(association.pid)
  }

  /** Notes that a listener has a gap despite the replays, which then never count as complete. */
  noteGap(association: Association): void {
    this.#awaited.set(association, Infinity)
  }

  /** Returns whether `complete` has yet to emit for an association that has resumed. */
  isIncomplete(association: Association): boolean {
    return (this.#awaited.get(association) ?? 0) > 0
  }
}
