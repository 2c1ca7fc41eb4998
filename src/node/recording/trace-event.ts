/** The types of the events in a simulation's trace and in a node's recording. */
import type { DeadReason, Outcome } from '../../common/model/dead-letter.ts'
import type {
  EnvelopeHeaders,
  Incarnation,
  MsgId,
  ReplyError,
} from '../../common/model/envelope.ts'
import type { LinkState, Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'

/** An event that happened on one node. */
export type NodeTraceEvent<Output = unknown> = { readonly atMs: number; readonly pid: Pid } & (
  | {
      readonly type: 'started'
      readonly incarnation: Incarnation
      /** Set in an async simulation if the process opened another node without restarting. */
      readonly isReopened?: true | undefined
    }
  | { readonly type: 'crashed' | 'paused' | 'resumed' | 'closed' }
  /**
   * An envelope was submitted for sending to its receiver. A broadcast produces one event per
   * receiver.
   */
  | {
      readonly type: 'sent'
      /** The name of the channel. Absent for the main inbox and outbox. */
      readonly channel?: string | undefined
      readonly to: Pid
      readonly msgId: MsgId
      readonly re?: MsgId | undefined
      readonly headers?: EnvelopeHeaders | undefined
      /** The error, if this is an error reply. In that case `msg` is undefined. */
      readonly error?: ReplyError | undefined
      readonly msg: unknown
    }
  /**
   * The inbox decoded an envelope, and either emitted it or buffered it for the first subscriber.
   */
  | {
      readonly type: 'received'
      /** The name of the channel. Absent for the main inbox and outbox. */
      readonly channel?: string | undefined
      readonly from: Pid
      readonly incarnation: Incarnation
      readonly msgId: MsgId
      readonly re?: MsgId | undefined
      readonly headers?: EnvelopeHeaders | undefined
      /** The error, if this is an error reply. In that case `msg` is undefined. */
      readonly error?: ReplyError | undefined
      readonly msg: unknown
    }
  | {
      readonly type: 'dead'
      /** The name of the channel. Absent for the main inbox and outbox. */
      readonly channel?: string | undefined
      readonly to: Pid
      readonly msgId?: MsgId | undefined
      readonly reason: DeadReason
      readonly outcome: Outcome
      /**
       * In a simulation, why the envelope could not be encoded. Such an envelope has no `msgId`.
       */
      readonly detail?: string | undefined
    }
  /**
   * The state of a link changed, or the reason why the link is `down` or `unresponsive` changed.
   */
  | {
      readonly type: 'link'
      /** The name of the channel. Absent for the main inbox and outbox. */
      readonly channel?: string | undefined
      readonly peer: Pid
      readonly state: LinkState
      readonly reason?: string | undefined
    }
  /** The node's peers changed. */
  | { readonly type: 'peers'; readonly peers: readonly Peer[] }
  /** The node's protocol emitted a value. */
  | { readonly type: 'output'; readonly value: Output }
  /** The node's protocol threw, or errored. */
  | { readonly type: 'failed'; readonly error: string }
  /** A timer set by the node's protocol fired. */
  | { readonly type: 'timer' }
)

/** The trace events of one type. */
export type TraceEventOf<T extends TraceEvent['type']> = Extract<TraceEvent, { readonly type: T }>
/** An envelope was submitted for sending to its receiver. */
export type SentEvent = TraceEventOf<'sent'>
/** An envelope was delivered by the inbox. */
export type ReceivedEvent = TraceEventOf<'received'>

/**
 * An event in a trace, as plain data. The union is closed, so `switch (event.type)` can be
 * exhaustive. `Output` is the type of the protocol's outputs.
 */
export type TraceEvent<Output = unknown> =
  | NodeTraceEvent<Output>
  /** A fault was applied. It is written in the syntax that `parseFault` reads. */
  | {
      readonly atMs: number
      readonly type: 'fault'
      readonly fault: string
      /**
       * The envelope that the fault dropped, duplicated or delayed, or that an `isolate` fault
       * blocked.
       */
      readonly envelope?:
        | {
            readonly from: Pid
            readonly to: Pid
            readonly incarnation: Incarnation
            readonly msgId: MsgId
          }
        | undefined
    }
  /** In an async simulation, a method call on a fake service took effect. */
  | {
      readonly atMs: number
      readonly pid: Pid
      readonly type: 'call'
      /** The name of the fake service and its method, such as `db.insert`. */
      readonly name: string
      readonly args: readonly unknown[]
      /** The method's return value. The calling process may never receive it. */
      readonly result?: unknown
      /** What the method threw, as text. */
      readonly error?: string | undefined
    }
  /** In an async simulation, a fake service invoked a callback that a process had passed to it. */
  | {
      readonly atMs: number
      readonly pid: Pid
      readonly type: 'callback'
      /**
       * The name of the fake service and the method that received the callback, such as
       * `queue.subscribe`.
       */
      readonly name: string
      readonly args: readonly unknown[]
    }
  /** A check failed. */
  | {
      readonly atMs: number
      readonly type: 'violated'
      readonly check: string
      readonly detail: string
    }
