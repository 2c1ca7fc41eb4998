/** What `services/flow/` needs of a node, and the types that it shares with operators. */
import type { Observable } from 'rxjs'
import type { DeadLetter } from '../model/dead-letter.ts'
import type { Envelope, EnvelopeHeaders, Incarnation, OutgoingEnvelope } from '../model/envelope.ts'
import type { Limits } from '../model/limits.ts'
import type { Pid } from '../model/pid.ts'

/** The largest message that a node accepts. */
export type MessageLimits = Pick<Limits, 'maxMessageBytes' | 'maxMessageValues'>

/** The delay of an acknowledgement that waits for a ride on an answer, or on a topic's next message. */
export const LATE_ACK_DELAY_MS = 25

/** The link to a peer on the channel `rx/flow`. */
export interface FlowLink {
  /**
   * `away`: down or unresponsive. `closed`: the peer has said BYE. `unopened`: it uses nothing of
   * `services/flow/`. `unsupported`: it has no channels. `idle`: a lazy node has no session with it.
   */
  readonly state: 'connecting' | 'up' | 'away' | 'closed' | 'unopened' | 'unsupported' | 'idle'
  readonly reason: string | undefined
  /** Whether the peer is silent although its connection stands. */
  readonly isUnresponsive: boolean
  readonly isMainUp: boolean
  /** Whether a member that this node has met is out of reach, and has not said goodbye. */
  readonly isMainLost: boolean
  /** Whether the peer is absent, or refuses this node. A silent one may be running. */
  readonly isMainRefused: boolean
  /** Whether this channel's last dial has found nobody. On NATS, an idle main link notices a crash later. */
  readonly isRefused: boolean
  /** The process that the main link is connected to. */
  readonly incarnation: Incarnation | undefined
  readonly accepts: MessageLimits
}

/** The callbacks of the channel `rx/flow`. */
export interface FlowHandler {
  received(envelope: Envelope): void
  /** The link of a peer has changed, or the peer was added or removed. */
  changed(pid: Pid): void
  /** Envelopes to a peer were delivered, or else some were lost. */
  settled(pid: Pid, isLost: boolean): void
  /** Returns whether a lazy node must stay connected to a peer. */
  needs(pid: Pid): boolean
}

/** The channel `rx/flow`. */
export interface FlowChannel {
  /** Emits each new peer, even one that stays idle. */
  readonly added: Observable<Pid>
  pids(): Iterable<Pid>
  /** Undefined for a pid that is not a peer. */
  link(pid: Pid): FlowLink | undefined
  isPeer(pid: Pid): boolean
  /** Opens the main link to a peer that is idle. */
  wake(pid: Pid): void
  /** Dials a peer again at once if it was absent, so that its refusals are up to date. */
  redial(pid: Pid): void
  connect(pid: Pid): void
  /** Closes the connection to a peer. What is in flight is lost. */
  hangUp(pid: Pid): void
  send(envelope: OutgoingEnvelope): void
  /** Writes what was sent to a peer now, instead of at the end of the task. */
  flush(pid: Pid): void
  /** Acknowledges what has arrived at the end of this task, instead of after a timer. */
  acknowledge(): void
  /** Lets the acknowledgement of the envelope that has just arrived wait for a ride. */
  noteUnhurried(bytes: number): void
  inFlight(pid: Pid): number
  /**
   * Returns when a peer has last connected to this node, or answered on a link to it, whether on the
   * main link or on this channel. Envelopes do not count. It is -Infinity if that has not happened.
   */
  heardMs(pid: Pid): number
  /** Returns the peers that have sent any frame since the last call. */
  takeHeard(): ReadonlySet<Pid>
  /**
   * @param envelope called only if something receives dead letters; undefined only counts
   * @param isKept whether the message may still be delivered, and so causes no warning
   */
  deadLetter(
    fate: Omit<DeadLetter, 'envelope'>,
    envelope: (() => OutgoingEnvelope) | undefined,
    to?: Pid,
    isKept?: boolean,
  ): void
  /** Returns whether the application receives dead letters. */
  handlesDeadLetters(): boolean
  badMessage(pid: Pid, detail: string): void
}

/** A target that stands for any node that offers a service. Created by `oneOf`. */
export interface OneOf {
  readonly type: 'one-of'
  readonly key: string | undefined
}

/** The context that a handler receives along with its request. */
export interface HandlerContext {
  /**
   * Aborted if the call is cancelled, or either node goes away, before the handler finishes. As the
   * `signal` of `request` or `observe`, it also limits their timeout to `remainingMs`.
   */
  readonly signal: AbortSignal
  /**
   * The milliseconds that are left now until the caller's timeout, or 0. Only a request to `oneOf`
   * with a finite timeout, from a node of 0.5.0 or later, has such a deadline.
   */
  readonly remainingMs?: number | undefined
}

/** A stream, or a request that travels as a stream of one value. */
export interface FlowRequest {
  readonly target: Pid | OneOf
  readonly name: string
  readonly value: unknown
  readonly headers: EnvelopeHeaders | undefined
}
