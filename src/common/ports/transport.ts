/**
 * The interface of a transport, which carries frames between endpoints.
 *
 * A frame is one or more parts that arrive together, in order, or not at all. A connection opens
 * once and closes once; the caller connects again for another one. Frames of one connection arrive
 * in the order in which they were sent. Frames on the wire may be lost silently when it closes.
 *
 * Every callback is called in a separate task, never synchronously from a method of this interface.
 */
import type { BindingSecurity, ConnectionSecurity } from './connection-security.ts'
import type { Hardening } from '../model/hardening.ts'
import type { Pid } from '../model/pid.ts'
import type { CertificateStats } from '../model/stats.ts'
import type { Bus } from './bus.ts'

/**
 * The parts of one frame. A part of 32 KiB or more belongs to the receiver and shares no memory. A
 * smaller part is only valid during the callback, so the receiver must copy anything it keeps.
 */
export type Frame = readonly Uint8Array[]

/** An opaque id for an accepted connection, unique within its binding. */
export type ConnectionId = string

/** The callbacks of a binding. */
export interface BindingHandler {
  /**
   * Called at most once, when the binding is listening. `endpoint` includes the port that the
   * system chose.
   */
  bound(endpoint: string): void
  /**
   * Called at most once, instead of `bound`, if the binding cannot listen. `error.code` is
   * `EADDRINUSE` if the endpoint is in use.
   */
  failed(error: Error & { readonly code?: string | undefined }): void
  /** Called when a frame arrives on `connection`. */
  frame(connection: ConnectionId, frame: Frame): void
  /**
   * Called when `connection` has closed. Some transports only notice this on the next `send`, or
   * never.
   */
  disconnected(connection: ConnectionId): void
  /**
   * Called when a `hardening` limit has refused or closed a connection. `detail` is a
   * human-readable reason.
   */
  limited?(detail: string): void
  /** @internal Called at most once, after `bound`, if the transport has stopped working for good. */
  broken?(reason: string): void
  /**
   * Called once, after `close` or `failed`, when all resources are released. This is the last
   * callback.
   */
  closed(): void
}

/** A bound endpoint. */
export interface Binding {
  /** Sends a frame. If `connection` is closed, drops the frame and calls `disconnected`. */
  send(connection: ConnectionId, frame: Frame): void
  /**
   * Reports that a received frame was useless. The transport may read more slowly from a connection
   * that sends many such frames.
   */
  throttle?(connection: ConnectionId, frame: Frame): void
  /**
   * Returns the pids that the caller has authenticated as. Required if `traits.proves` is `pids`.
   */
  provenPids?(connection: ConnectionId): readonly Pid[]
  /** Closes a removed peer's connections, after sending the frames queued for them in this task. */
  disconnect?(pid: Pid): void
  /**
   * Stops listening. Frames that were already sent get up to `lingerMs` to be flushed. A second
   * call has no effect.
   */
  close(lingerMs: number): void
}

/** The callbacks of a connection. */
export interface ConnectionHandler {
  /**
   * Called with `true` if the connection has to wait for others to open first, and with `false`
   * when it starts connecting, which starts its timeout. A slow handshake that is making progress
   * may report `false` again.
   */
  queued?(isQueued: boolean): void
  /**
   * @internal Called when the listener has accepted the connection, or has read part of a frame.
   *   Such progress shows that the connection is slow, not lost.
   */
  progressed?(): void
  /** Called at most once, when frames can be sent. */
  opened(): void
  frame(frame: Frame): void
  /**
   * Called exactly once, when the connection is refused, lost or closed. This is the last callback.
   * `error.code` is:
   *
   * - `ECONNREFUSED` if nothing listens there, which is also assumed for a connection that closes
   *   without an error before it has opened,
   * - `ETIMEDOUT`, or another code of the system, if the host could not be reached,
   * - `EMFILE` if this process could not open a socket,
   * - `EACCES` if the listener refused this connection's public key,
   * - `EPROTO` if only one end has keys,
   * - `EPIPE` if the listener ended the handshake, usually because its key differs from
   *   `serverKey`.
   */
  closed(reason: string, error?: Error & { readonly code?: string | undefined }): void
}

/** One connection to an endpoint. */
export interface Connection {
  /**
   * Sends a frame. Frames sent before `opened` or after `closed` are dropped. The bytes must not
   * change until `closed`.
   */
  send(frame: Frame): void
  /**
   * Closes the connection. Frames that were already sent get up to `lingerMs` to be flushed. A
   * second call has no effect.
   */
  close(lingerMs: number): void
}

/** Options for a binding or a connection. */
export interface TransportOptions {
  /**
   * The node that binds or connects. Nodes on the same transport share connections unless
   * `traits.proves` is `pids`.
   */
  readonly self?: { readonly cluster: string; readonly pid: Pid } | undefined
  /**
   * The size of the largest frame part that a peer may send. A larger part closes the connection.
   */
  readonly maxPartBytes: number
  /**
   * Adds limits on connections, total frame size and unread frames, if the transport uses sockets.
   * The first frame sent to a hardened binding must arrive promptly and be at most 60 KiB.
   */
  readonly hardening?: Hardening | undefined
}

/** Options for a binding. Without `security`, it only accepts connections that do not use keys. */
export interface BindOptions extends TransportOptions {
  readonly security?: BindingSecurity | undefined
  /**
   * Returns whether a caller that has authenticated as this pid may connect now. By default, all
   * callers may connect.
   */
  readonly admitsPid?: ((pid: Pid) => boolean) | undefined
  /**
   * @internal Whether the address may have belonged to another cluster before, so that connection
   *   attempts from that cluster need not be reported.
   */
  readonly expectsStrangers?: boolean | undefined
  /**
   * The connections that are exempt from `hardening.maxConnectionsPerAddress`, namely channel
   * connections.
   */
  readonly exempt?:
    | {
        /**
         * How many exempt connections an address may have, provided that it also has a non-exempt
         * one.
         */
        readonly max: number
        matches(firstFrame: Frame): boolean
      }
    | undefined
}

/**
 * Options for a connection. Without `security`, it can only reach bindings that do not use keys.
 */
export interface ConnectOptions extends TransportOptions {
  readonly security?: ConnectionSecurity | undefined
  /**
   * The pid that the listener must authenticate as. Undefined for a seed, which may be any node.
   */
  readonly to?: Pid | undefined
  /**
   * @internal An incoming connection from the pid `to`. If two processes answer for that pid, the
   *   one that opened this connection is chosen.
   */
  readonly caller?: ConnectionId | undefined
}

/** How many file descriptors new connections need, and how many are available. */
export interface DescriptorBudget {
  readonly needed: number
  readonly available: number
  /** The process's file descriptor limit. */
  readonly limit: number
}

/**
 * The guarantees that a transport provides. A node refuses to open if its config needs stronger
 * ones.
 */
export interface TransportTraits {
  /**
   * How the transport authenticates peers.
   *
   * - `keys`: it enforces `security`, and nodes prove their pids with those keys.
   * - `pids`: it authenticates both ends itself, using `ConnectOptions.to` and
   *   `Binding.provenPids`.
   * - `nothing`: any caller can claim any pid.
   */
  readonly proves: 'keys' | 'pids' | 'nothing'
  /** @internal For transports without heartbeats: how long a link tolerates a silent connection. */
  readonly silenceMs?: number | undefined
  /** @internal How many event-loop turns a round trip takes on a hardened node. Default: 1. */
  readonly hardenedTurns?: number | undefined
  /** @internal A remote server that the transport uses without TLS. */
  readonly plainServer?: string | undefined
}

/** Carries frames between nodes, over ZeroMQ, TLS or NATS, in memory, or in a simulated network. */
export interface Transport {
  readonly name: string
  /**
   * The transport's guarantees. By default, the transport is assumed to authenticate peers by their
   * keys.
   */
  readonly traits?: TransportTraits | undefined
  bind(endpoint: string, options: BindOptions, handler: BindingHandler): Binding
  connect(endpoint: string, options: ConnectOptions, handler: ConnectionHandler): Connection
  /**
   * Returns how many file descriptors new connections need and how many are available, or undefined
   * if no limit is known.
   */
  descriptorBudget?(connections: number, isHardened?: boolean): DescriptorBudget | undefined
  /**
   * @internal Returns the server's publish/subscribe interface for one node. If it exists, the
   *   service directory is sent over it.
   */
  bus?(self: NonNullable<TransportOptions['self']>): Bus
  /** Describes the certificate that the transport currently presents, if it has one. */
  certificate?(): CertificateStats
}
