/** The probe of a replayed node, which emits its envelopes as trace events. */
import type { DeadReason, Outcome } from '../../common/model/dead-letter.ts'
import {
  type Envelope,
  type MsgId,
  type ReplyError,
  toReplyError,
} from '../../common/model/envelope.ts'
import { receivedEvent, sentEvent } from '../simulation/cluster/envelope-events.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import type { NodeTraceEvent } from '../../node/recording/trace-event.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Probe, SentHeader } from '../../common/ports/probe.ts'
import { messagePack } from '../../common/codec/message-pack.ts'
import { channelField } from '../../common/model/channel.ts'

/** Emits a trace event for each envelope that is sent, dead-lettered or delivered. */
export class ReplayProbe implements Probe {
  /** Handles the node's events. Set once the node is open. */
  onEvent: (event: NodeEvent) => void = () => undefined
  readonly #eventFields: () => { readonly atMs: number; readonly pid: Pid }
  readonly #emit: (event: NodeTraceEvent) => void
  readonly #codec = messagePack({ maxMessageValues: Infinity })

  constructor(
    eventFields: () => { readonly atMs: number; readonly pid: Pid },
    emit: (event: NodeTraceEvent) => void,
  ) {
    this.#eventFields = eventFields
    this.#emit = emit
  }

  event(event: NodeEvent): void {
    this.onEvent(event)
  }

  sent(
    to: Pid,
    header: SentHeader,
    decode: () => Pick<Envelope, 'msg' | 'error'>,
    _bytes: unknown,
    channel?: string,
  ): void {
    this.#emit(sentEvent(this.#eventFields(), to, header, decode(), channel))
  }

  dead(to: Pid, msgId: MsgId, reason: DeadReason, outcome: Outcome, channel?: string): void {
    this.#emit({
      ...this.#eventFields(),
      type: 'dead',
      to,
      msgId,
      reason,
      outcome,
      ...channelField(channel),
    })
  }

  received(envelope: Envelope, bytes: () => Uint8Array, channel?: string): void {
    const borrowed = bytes()
    // Decode a fresh copy, because the protocol may mutate the envelope's content.
    const body = this.#codec.decode(borrowed, 0, borrowed.length)
    const isError = envelope.error !== undefined
    const error = isError ? toReplyError(body as ReplyError) : undefined
    const headers = envelope.headers === undefined ? undefined : { ...envelope.headers }
    const copy = { ...envelope, headers, error, msg: isError ? undefined : body }
    this.#emit(receivedEvent(this.#eventFields(), copy, channel))
  }
}
