/** Records a node's most recent events in a bounded ring buffer. */
import type { DeadReason, Outcome } from '../../common/model/dead-letter.ts'
import { optionalFields, toReplyError } from '../../common/model/envelope.ts'
import type {
  Envelope,
  EnvelopeHeaders,
  Incarnation,
  MsgId,
  ReplyError,
} from '../../common/model/envelope.ts'
import { type LinkState, type Peer, type Peers, frozenPeer } from '../../common/model/peer.ts'
import type { RecordedPeer, Recording } from './recording.ts'
import type { Codec } from '../../common/ports/codec.ts'
import type { Environment } from '../../common/ports/environment.ts'
import type { NodeConfig } from '../config/config.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import type { Observable } from 'rxjs'
import type { NodeTraceEvent } from './trace-event.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Probe, SentHeader } from '../../common/ports/probe.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'
import { applyToLinks } from './link-states.ts'
import { recordedLimitsOf } from '../../common/model/limits.ts'
import { systemDate } from '../../common/runtime/system.ts'
import type { Watchers } from '../../common/ports/node-services.ts'
import { FLOW_CHANNEL, channelField } from '../../common/model/channel.ts'

/** The node's streams that are recorded in addition to its envelopes. */
export interface RecordedStreams {
  readonly events: Observable<NodeEvent>
  readonly peers: Observable<Peers> & { readonly value: Peers }
}

/**
 * An entry in the ring buffer. Its message stays encoded in `body` until `recording()` is called.
 */
interface RecordedEvent {
  readonly atMs: number
  readonly data: EventData
  readonly body: Uint8Array | undefined
  /** Whether `body` is an error reply instead of a message. */
  readonly isError: boolean
  /**
   * The bytes freed when this event is dropped. If events share a `body`, only the last is charged
   * for it.
   */
  bytes: number
}

/** A trace event without its time, pid and payload, which `recording()` fills in. */
type EventData<E = NodeTraceEvent> = E extends unknown
  ? Omit<E, 'atMs' | 'pid' | 'msg' | 'error'>
  : never

/**
 * Keeps a node's latest events: at most `recordEvents` events, and `recordBytes` bytes of messages.
 */
export class Recorder implements Probe {
  readonly #environment: Environment
  readonly #config: NodeConfig
  readonly #incarnation: Incarnation
  readonly #codec: Codec
  readonly #next: Probe | undefined
  readonly #startedAt = systemDate()
  readonly #startedMs: number
  readonly #ring = new RingQueue<RecordedEvent>()
  /**
   * The peers as they were before the oldest event in the buffer. `#links` has their link states at
   * that time.
   */
  #peers: Peers
  readonly #links = new Map<Pid, LinkState>()
  #last: RecordedEvent | undefined
  #watchers: Watchers | undefined
  #bytes = 0
  #dropped = 0

  /** @param next another probe, to which each call is forwarded after it is recorded */
  constructor(
    environment: Environment,
    config: NodeConfig,
    incarnation: Incarnation,
    codec: Codec,
    next: Probe | undefined,
  ) {
    this.#environment = environment
    this.#config = config
    this.#incarnation = incarnation
    this.#codec = codec
    this.#next = next
    this.#peers = config.peers
    this.#startedMs = environment.monotonicMs()
    this.#record({ type: 'started', incarnation }, { atMs: 0 })
  }

  /**
   * Subscribes to the node's streams. Call it before anything else subscribes, so that events are
   * recorded in their true order.
   */
  attach({ events, peers }: RecordedStreams, watchers?: Watchers): void {
    this.#watchers = watchers
    events.subscribe((event) => {
      if (event.type === 'closed') this.#record({ type: 'closed' })
      else if (event.type === 'link' && event.channel === undefined) {
        const { pid: peer, state, reason } = event
        const data = { type: 'link', peer, state } as const
        this.#record(reason === undefined ? data : { ...data, reason })
      }
    })
    const first = peers.value
    peers.subscribe((current) => {
      if (current !== first) this.#record({ type: 'peers', peers: withoutKeys(current) })
    })
  }

  sent(
    to: Pid,
    header: SentHeader,
    decode: () => Pick<Envelope, 'msg' | 'error'>,
    bytes: () => Uint8Array,
    channel?: string,
  ): void {
    const { msgId, re, headers, isError } = header
    const data = { type: 'sent', to, msgId, ...optionalFields({ re, headers }) } as const
    this.#record({ ...data, ...channelField(channel) }, { borrowed: bytes(), isError })
    this.#next?.sent(to, header, decode, bytes, channel)
  }

  dead(to: Pid, msgId: MsgId, reason: DeadReason, outcome: Outcome, channel?: string): void {
    this.#record({ type: 'dead', to, msgId, reason, outcome, ...channelField(channel) })
    this.#next?.dead(to, msgId, reason, outcome, channel)
  }

  received(envelope: Envelope, bytes: () => Uint8Array, channel?: string): void {
    const { pid: from, incarnation, msgId, re, error } = envelope
    // Copy the headers, because the application may mutate them later.
    const headers = envelope.headers === undefined ? undefined : { ...envelope.headers }
    const optional = { ...optionalFields({ re, headers }), ...channelField(channel) }
    const data = { type: 'received', from, incarnation, msgId, ...optional } as const
    this.#record(data, { borrowed: bytes(), isError: error !== undefined })
    this.#next?.received(envelope, bytes, channel)
  }

  /**
   * Returns the recording. It decodes every buffered message, so the cost grows with their total
   * size.
   */
  recording(): Recording {
    const { pid, cluster, bind } = this.#config
    const events: NodeTraceEvent[] = []
    for (let index = 0; index < this.#ring.length; index++) {
      const { atMs, data, ...message } = this.#ring.at(index) as RecordedEvent
      events.push({ atMs, pid, ...data, ...this.#decode(message) } as NodeTraceEvent)
    }
    return {
      pid,
      incarnation: this.#incarnation,
      cluster,
      bind,
      startedAt: this.#startedAt,
      limits: recordedLimitsOf(this.#config),
      dropped: this.#dropped,
      peers: withoutKeys(this.#peers).map((peer): RecordedPeer => {
        return { ...peer, link: this.#links.get(peer.pid) ?? 'connecting' }
      }),
      events,
    }
  }

  #decode({ body, isError }: Pick<RecordedEvent, 'body' | 'isError'>): Partial<Envelope> {
    if (body === undefined) return {}
    const msg = this.#codec.decode(body, 0, body.length)
    return isError ? { error: toReplyError(msg as ReplyError), msg: undefined } : { msg }
  }

  #record(
    data: EventData,
    {
      borrowed,
      isError = false,
      atMs = this.#elapsedMs(),
    }: { borrowed?: Uint8Array; isError?: boolean; atMs?: number } = {},
  ): void {
    if (isFlowWith(this.#watchers, data)) return
    const body = borrowed === undefined ? undefined : this.#copyBody(data, borrowed)
    const headers = 'headers' in data ? headerBytes(data.headers) : 0
    const recorded = { atMs, data, body, isError, bytes: (body?.length ?? 0) + headers }
    this.#ring.push(recorded)
    this.#last = recorded
    this.#bytes += recorded.bytes
    const { recordEvents, recordBytes } = this.#config
    while (this.#ring.length > recordEvents || this.#bytes > recordBytes) this.#dropOldest()
  }

  /** Returns the milliseconds since recording began, rounded to the microsecond. */
  #elapsedMs(): number {
    return Math.round((this.#environment.monotonicMs() - this.#startedMs) * 1000) / 1000
  }

  /**
   * Copies an encoded message. Consecutive sends of one message to several receivers share a copy.
   */
  #copyBody(data: EventData, borrowed: Uint8Array): Uint8Array {
    const last = this.#last
    const previous = last?.body
    const isRepeated =
      data.type === 'sent' && last?.data.type === 'sent' && last.data.msgId === data.msgId
    // Compare the bytes too, because the application may reuse a `msgId` for a different message.
    if (!isRepeated || previous === undefined || Buffer.compare(previous, borrowed) !== 0) {
      return copyBytes(borrowed)
    }
    this.#bytes -= previous.length
    last.bytes -= previous.length
    return previous
  }

  /** Drops the oldest event, and applies it to the recording's initial peers and link states. */
  #dropOldest(): void {
    const { data, bytes } = this.#ring.shift() as RecordedEvent
    this.#bytes -= bytes
    this.#dropped++
    if (this.#ring.length === 0) this.#last = undefined
    if (data.type === 'link' || data.type === 'peers') applyToLinks(this.#links, data)
    if (data.type === 'peers') this.#peers = new Map(data.peers.map((peer) => [peer.pid, peer]))
  }
}

/**
 * Returns whether an event is stream traffic to or from a connected dashboard, which is not
 * recorded.
 */
export function isFlowWith(watchers: Watchers | undefined, event: EventData): boolean {
  if (!('channel' in event) || event.channel !== FLOW_CHANNEL || event.type === 'link') return false
  return watchers?.has(event.type === 'received' ? event.from : event.to) === true
}

/** Strips the peers' public keys: recordings do not store keys, and a replay runs without them. */
function withoutKeys(peers: Peers): Peer[] {
  return [...peers.values()].map((peer) => frozenPeer({ ...peer, publicKey: undefined }))
}

/** Creates a node's recorder, or returns undefined if `recordEvents` is 0. */
export function createRecorder(
  environment: Environment,
  config: NodeConfig,
  incarnation: Incarnation,
  codec: Codec,
  next: Probe | undefined,
): Recorder | undefined {
  if (config.recordEvents === 0) return undefined
  return new Recorder(environment, config, incarnation, codec, next)
}

/** Returns the total UTF-8 size of the header names and values. */
function headerBytes(headers: EnvelopeHeaders | undefined): number {
  let bytes = 0
  for (const text of Object.entries(headers ?? {}).flat()) bytes += Buffer.byteLength(text)
  return bytes
}

/**
 * Copies bytes. Small copies can safely use `Buffer`'s shared pool, because they are dropped at
 * about the same time as their neighbours in it.
 */
function copyBytes(borrowed: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(borrowed)
  return new Uint8Array(buffer, byteOffset, length)
}
