/**
 * After the return of a peer, a node holds its calls until the peers have confirmed a version of its
 * records. The recorded confirmations may never reach that version: the recorded node may have run
 * another release, which counted differently or did not ask at all. So from the first return on, a
 * peer that has confirmed all that it was asked in the recording has done so in the replay too.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'
import type { ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import { MESSAGE } from '../../services/flow/association/packet.ts'
import type { Flow } from '../../services/flow/flow.ts'
import { PacketReader, beginsAssociation } from './flow-content.ts'

/** Follows the recorded packets, and confirms in the name of the scripted peers. */
export class RecordedConfirmations {
  readonly #packets: PacketReader
  /** By peer, the version that it has yet to confirm in the recording. */
  readonly #owed = new Map<Pid, unknown>()
  #hasSeenReturn = false

  constructor(recording: Recording) {
    this.#packets = new PacketReader(recording)
  }

  sent(event: SentEvent): void {
    if (beginsAssociation(event)) this.#owed.delete(event.to)
    for (const { fields } of this.#packets.read(event)) {
      const [type, version, mustConfirm] = fields
      if (type === MESSAGE.mark && mustConfirm === true) this.#owed.set(event.to, version)
    }
  }

  /** Call this before a packet is delivered. @returns what to run after its delivery */
  received(event: ReceivedEvent, { mesh, directory }: Flow): () => void {
    // What the node asks because of this packet cannot have an answer yet.
    const { version } = directory
    let isDue = false
    for (const { fields } of this.#packets.read(event)) {
      const [type, number] = fields
      isDue ||= type === MESSAGE.confirm || type === MESSAGE.open
      if (type === MESSAGE.confirm && number === this.#owed.get(event.from))
        this.#owed.delete(event.from)
    }
    return () => {
      this.#hasSeenReturn ||= [...mesh.associations].some(({ isReturning }) => isReturning)
      if (!isDue || !this.#hasSeenReturn) return
      for (const association of mesh.associations) {
        if (this.#owed.has(association.pid) || directory.hasConfirmed(association, version))
          continue
        directory.received(association, { fields: [MESSAGE.confirm, version], values: [] })
      }
    }
  }
}
