/** When the two replays of an association begin and end, one in each direction. */
import { Subject } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import { MESSAGE } from '../association/packet.ts'

/** The replays of a node. */
export class Replays {
  /** Emits a peer once both have arrived without a gap. Until then, a log reads as after a loss. */
  readonly complete = new Subject<Pid>()
  /** How many have not arrived of the two replays and the peer's records, which may show a gap. */
  readonly #awaited = new WeakMap<Association, number>()
  readonly #deferred = new WeakSet<Association>()

  /** Notes that a peer is asked to hold its replay, which would slow a fetch of retained values. */
  defer(association: Association): void {
    this.#deferred.add(association)
  }

  /** Asks for a replay that was deferred. */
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

  noteGap(association: Association): void {
    this.#awaited.delete(association)
  }
}
