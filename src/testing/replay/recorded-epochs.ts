/**
 * Gives the replayed node the associations that the recorded node had.
 *
 * Each envelope of streams, services, topics and presence names the epoch of its receiver, which
 * discards the envelope if it has another epoch: see `FlowPeer`. A node draws an epoch for each peer
 * that it meets, and a new one when it gives an association up. The replayed node would draw other
 * epochs, because no NATS server tells it whom to meet, and its scripted peers are never silent.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import type { Association } from '../../services/flow/association/association.ts'
import { type FlowPeer, describeUnreachable } from '../../services/flow/association/flow-peer.ts'
import { beginsAssociation, epochsOf } from './flow-content.ts'

/** Follows the epochs of a recording, and lists the envelopes that the replay loses nevertheless. */
export class RecordedEpochs {
  /** The envelopes that the recorded node has delivered, and the replayed node has discarded. */
  readonly discarded = new Set<ReceivedEvent>()
  /** By peer, the epoch in the last envelope that the recorded node has sent so far. */
  readonly #epochs = new Map<Pid, number>()
  /** By peer, the envelopes that have been added to `discarded` since that last envelope. */
  readonly #recent = new Map<Pid, ReceivedEvent[]>()
  /** By peer, the replayed association that stands for the present recorded one. */
  readonly #associations = new Map<Pid, Association | undefined>()

  /** Ends the replayed association if a new epoch shows that the recorded node has given it up. */
  sent(event: SentEvent, peer: FlowPeer | undefined): void {
    const { to } = event
    const { epoch, toEpoch } = epochsOf(event)
    const recent = this.#recent.get(to)?.splice(0) ?? []
    const formerEpoch = this.#epochs.get(to) ?? epoch
    this.#epochs.set(to, epoch)
    if (epoch === formerEpoch) return
    // A node forgets its peer's epoch at a loss. If it knows that epoch again, envelopes have come
    // after the loss, so the recorded node has discarded them too.
    if (toEpoch !== 0) for (const one of recent) this.discarded.delete(one)
    if (peer?.association !== undefined && peer.association === this.#associations.get(to))
      peer.lose({ reason: 'peer-timeout', message: describeUnreachable(to, 0) })
  }

  /** Calls `deliver` to hand an envelope to the replayed node, and notes what becomes of it. */
  receive(event: ReceivedEvent, peer: FlowPeer | undefined, deliver: () => void): void {
    const { from } = event
    const { toEpoch } = epochsOf(event)
    // The epoch is unknown if the recording has dropped its start.
    const isCurrent = toEpoch > 0 && toEpoch === (this.#epochs.get(from) ?? toEpoch)
    if (peer === undefined || !isCurrent) return deliver()
    if (beginsAssociation(event)) peer.assumeEpoch(toEpoch)
    const discardedBefore = peer.discarded
    deliver()
    if (beginsAssociation(event)) this.#associations.set(from, peer.association)
    if (peer.discarded === discardedBefore) return
    this.discarded.add(event)
    const recent = this.#recent.get(from) ?? []
    recent.push(event)
    this.#recent.set(from, recent)
  }

  /** Explains the discarded envelopes, if there are any. */
  get reasons(): string[] {
    if (this.discarded.size === 0) return []
    return [
      `the replayed node has discarded ${this.discarded.size} of the recorded envelopes for ` +
        'streams, services, topics or presence, because it had lost their sender, or lacked ' +
        'earlier envelopes: inbox.missing lists them',
    ]
  }
}
