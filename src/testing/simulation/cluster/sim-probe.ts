/**
 * The `Probe` (instrumentation hooks) of a simulated node. It checks every envelope, and traces it
 * if the trace has a subscriber.
 */
import type { DeadReason, Outcome } from '../../../common/model/dead-letter.ts'
import type { Envelope, Incarnation, MsgId } from '../../../common/model/envelope.ts'
import type { NodeEvent } from '../../../common/model/node-event.ts'
import { receivedEvent, sentEvent } from './envelope-events.ts'
import type { DeliveryCheck } from '../checks/delivery-check.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Probe, SentHeader } from '../../../common/ports/probe.ts'
import type { TraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import { channelField } from '../../../common/model/channel.ts'
import type { RunStats } from '../run-stats/run-stats.ts'
import type { RunHints } from '../run-stats/run-hints.ts'

/** Receives the trace events and violations of a simulated cluster. */
export interface TraceSink {
  /** Whether the trace has a subscriber. If not, callers can skip building events. */
  readonly traced: boolean
  trace(event: TraceEvent): void
  readonly runStats: Pick<RunStats, 'dead' | 'watch'>
  readonly envelopes: RunHints['envelopes']
  violated(check: string, detail: string, cause?: unknown): void
}

/** Observes one node, from its start to its end. */
export class SimProbe implements Probe {
  /** Set once the node has opened. The node sends nothing before that. */
  incarnation = '' as Incarnation
  /**
   * Whether `sent` or `dead` was called since `audit` last checked the node's envelope counters.
   */
  changedSinceAudit = false
  /** Handles the events of the node; set when the node is open. */
  onEvent: (event: NodeEvent) => void = () => undefined
  readonly #pid: Pid
  readonly #clock: VirtualClock
  readonly #deliveryCheck: DeliveryCheck
  readonly #sink: TraceSink

  constructor(pid: Pid, clock: VirtualClock, deliveryCheck: DeliveryCheck, sink: TraceSink) {
    this.#pid = pid
    this.#clock = clock
    this.#deliveryCheck = deliveryCheck
    this.#sink = sink
  }

  sent(
    to: Pid,
    header: SentHeader,
    decode: () => Pick<Envelope, 'msg' | 'error'>,
    _bytes: unknown,
    channel?: string,
  ): void {
    this.changedSinceAudit = true
    this.#sink.envelopes.sent++
    this.#deliveryCheck.on(channel).sent(this.incarnation, to, header.msgId)
    if (!this.#sink.traced) return
    const origin = { atMs: this.#clock.nowMs, pid: this.#pid }
    this.#sink.trace(sentEvent(origin, to, header, decode(), channel))
  }

  dead(to: Pid, msgId: MsgId, reason: DeadReason, outcome: Outcome, channel?: string): void {
    this.changedSinceAudit = true
    this.#reportAnomaly(
      this.#deliveryCheck.on(channel).deadLettered(this.incarnation, to, msgId, outcome),
      msgId,
      this.#pid,
      to,
    )
    this.#traceDead({ to, msgId, reason, outcome, ...channelField(channel) })
  }

  unsent(to: Pid | undefined, reason: DeadReason, detail: string, channel?: string): void {
    const outcome = 'not-delivered'
    this.#traceDead({ to: to ?? this.#pid, reason, outcome, detail, ...channelField(channel) })
  }

  #traceDead(fields: Omit<TraceEventOf<'dead'>, 'atMs' | 'pid' | 'type'>): void {
    const event = { atMs: this.#clock.nowMs, pid: this.#pid, type: 'dead', ...fields } as const
    if (this.#sink.traced) this.#sink.trace(event)
    this.#sink.runStats.dead(event)
    this.#sink.envelopes.isSettled = true
  }

  received(envelope: Envelope, _bytes: unknown, channel?: string): void {
    const { pid: from, incarnation, msgId } = envelope
    const isReply = envelope.re !== undefined
    const pid = this.#pid
    this.#sink.envelopes.isSettled = true
    this.#reportAnomaly(
      this.#deliveryCheck.on(channel).delivered(incarnation, pid, msgId, this.incarnation, isReply),
      msgId,
      from,
      pid,
    )
  }

  /**
   * Traces an envelope that reaches the inbox. Called after `received`, but an injected fault may
   * delay, repeat or prevent this call.
   */
  admitted(envelope: Envelope, channel: string | undefined): void {
    if (!this.#sink.traced) return
    this.#sink.trace(receivedEvent({ atMs: this.#clock.nowMs, pid: this.#pid }, envelope, channel))
  }

  event(event: NodeEvent): void {
    this.onEvent(event)
  }

  #reportAnomaly(anomaly: string | undefined, msgId: MsgId, from: Pid, to: Pid): void {
    if (anomaly === undefined) return
    this.#sink.violated('delivery', `envelope ${msgId} from node ${from} to node ${to} ${anomaly}`)
  }
}
