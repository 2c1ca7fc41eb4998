/**
 * Keeps a replayed node from holding a returning peer's calls longer than the recorded node did.
 *
 * When a lost or silent peer returns, a node can hold that peer's calls until the peers have
 * confirmed the current version of the node's announcements. The recorded confirmations may never
 * reach that version, because the recorded node may have run another release, which counted
 * versions differently or did not ask at all. So after the first return, a peer with no outstanding
 * confirmation in the recording is treated as confirmed in the replay.
 *
 * The calls can also wait until the node has fetched retained messages. A replay does not reproduce
 * silence, so the node may fetch at a different time and miss the recorded answer. A held call is
 * therefore released when its recorded reply is sent.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'
import type { ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import type { Association } from '../../services/flow/association/association.ts'
import { MESSAGE } from '../../services/flow/association/packet.ts'
import type { Flow } from '../../services/flow/flow.ts'
import type { EarlyRule } from '../../services/flow/streams/serving/call-gate.ts'
import { PacketReader, beginsAssociation } from './flow-content.ts'

/** Tracks the recorded packets, to release a returning peer's calls as the recorded node did. */
export class RecordedReturns {
  readonly #packets: PacketReader
  /** The version that each peer has yet to confirm in the recording. */
  readonly #owed = new Map<Pid, unknown>()
  /** The ids of a returning peer's calls that the recorded node has answered. */
  readonly #answered = new WeakMap<Association, Set<unknown>>()
  /**
   * The `EarlyRule` functions that were installed here, and so already admit the answered calls.
   */
  readonly #extended = new WeakSet<object>()
  #hasSeenReturn = false

  constructor(recording: Recording) {
    this.#packets = new PacketReader(recording)
  }

  /**
   * Handles a recorded send.
   * @returns whether a held call may start now
   */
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

  /**
   * Call this before a recorded envelope is delivered.
   * @returns a function to call after the delivery
   */
  received(event: ReceivedEvent, { mesh, directory }: Flow): () => void {
    // Read the version before the delivery, because a newer version that this packet causes cannot
    // be confirmed yet.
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
