/**
 * After the return of a peer, a node holds its calls until the peers have confirmed a version of its
 * records. The recorded confirmations may never reach that version: the recorded node may have run
 * another release, which counted differently or did not ask at all. So from the first return on, a
 * peer that has confirmed all that it was asked in the recording has done so in the replay too.
 *
 * The node also fetches first. A replay repeats no silence, so it can fetch at another time and miss
 * the recorded answer. A call therefore stops waiting for its peer when its recorded reply leaves.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'
import type { ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import type { Association } from '../../services/flow/association/association.ts'
import { MESSAGE } from '../../services/flow/association/packet.ts'
import type { Flow } from '../../services/flow/flow.ts'
import type { EarlyRule } from '../../services/flow/streams/serving/call-gate.ts'
import { PacketReader, beginsAssociation } from './flow-content.ts'

/** Follows the recorded packets, and ends the waits that the recorded node did not have. */
export class RecordedReturns {
  readonly #packets: PacketReader
  /** By peer, the version that it has yet to confirm in the recording. */
  readonly #owed = new Map<Pid, unknown>()
  /** The ids of the calls of a returning peer that the recorded node has answered. */
  readonly #answered = new WeakMap<Association, Set<unknown>>()
  /** The early rules of `CallGate` that already include these calls. */
  readonly #extended = new WeakSet<object>()
  #hasSeenReturn = false

  constructor(recording: Recording) {
    this.#packets = new PacketReader(recording)
  }

  /** @returns whether a held call may start now */
  sent(event: SentEvent, flow: Flow | undefined): boolean {
    let isReleased = false
    if (beginsAssociation(event)) this.#owed.delete(event.to)
    for (const { fields } of this.#packets.read(event)) {
      const [type, number, mustConfirm] = fields
      if (type === MESSAGE.mark && mustConfirm === true) this.#owed.set(event.to, number)
      if (flow && (type === MESSAGE.values || type === MESSAGE.end))
        isReleased = this.#release(flow, event.to, number)
    }
    return isReleased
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

  #release({ mesh, providers }: Flow, pid: Pid, id: unknown): boolean {
    const association = mesh.peers.get(pid)?.association
    if (association?.isReturning !== true) return false
    const answered = this.#answered.get(association) ?? new Set()
    this.#answered.set(association, answered.add(id))
    const own = providers.gate.earlyRuleOf(association)
    if (own === undefined || !this.#extended.has(own)) {
      const rule: EarlyRule = (service, one) => answered.has(one) || own?.(service, one) === true
      providers.gate.setEarlyRule(association, rule)
      this.#extended.add(rule)
    }
    providers.gate.release()
    return true
  }
}
