/**
 * The transport port: frames between endpoints.
 *
 * A frame is one or more parts that arrive together, in order, or not at all. A connection opens
 * once and closes once; the caller connects again for another one. Frames of one connection arrive
 * in the order in which they were sent. Frames on the wire may be lost silently when it closes.
 *
 * Every callback is called from a task of its own, never from inside a call of this port.
 */
import type { BindingSecurity, ConnectionSecurity } from './connection-security.ts'
import type { Hardening } from '../model/hardening.ts'
import type { Pid } from '../model/pid.ts'
import type { CertificateStats } from '../model/stats.ts'
import type { Bus } from './bus.ts'

/**
 * The parts of one frame. A part of 32 KiB or more belongs to the receiver and shares no memory. A
 * smaller one is lent: the receiver copies what it keeps after the callback.
 */
export type Frame = readonly Uint8Array[]

/** Identifies an accepted connection within its binding. Opaque. */
export type ConnectionId = string

/** The callbacks of a binding. */
export interface BindingHandler {
  /** It listens, at this endpoint with the port that the system chose. At most once. */
  bound(endpoint: string): void
  /**
   * It cannot listen: `error.code` is `EADDRINUSE` for an endpoint in use. At most once, instead of
   * `bound`.
   */
  failed(error: Error & { readonly code?: string | undefined }): void
  /** A frame arrived on `connection`. */
  frame(connection: ConnectionId, frame: Frame): void
  /**
   * `connection` is closed. Some transports notice only at the next `send` to it, or never.
   */
  disconnected(connection: ConnectionId): void
  /** A limit of `hardening` has refused or closed a connection; `detail` is for people. */
  limited?(detail: string): void
  /** Everything is released. The last callback, once, after `close` or `failed`. */
  closed(): void
}

/** A bound endpoint. */
export interface Binding {
  /** Sends a frame. If `connection` is closed, drops the frame and calls `disconnected`. */
  send(connection: ConnectionId, frame: Frame): void
  /** Counts a received frame that was of no use. A connection with many may be read slowly. */
  throttle?(connection: ConnectionId, frame: Frame): void
  /** Returns the pids that the caller has proven. Required where `traits.proves` is `pids`. */
  provenPids?(connection: ConnectionId): readonly Pid[]
  /** Closes the connections of a removed peer, after the frames that this task sends to them. */
  disconnect?(pid: Pid): void
  /**
   * Stops listening. Frames already sent have `lingerMs` to leave. A second call has no effect.
   */
  close(lingerMs: number): void
}

/** The callbacks of a connection. */
export interface ConnectionHandler {
  /**
   * It has to wait until others are open, with `true`, and begins to connect, with `false`: its
   * time limit begins then. A slow handshake that makes progress may repeat `false`.
   */
  queued?(isQueued: boolean): void
  /** @internal The peer has taken part of a frame: the connection is slow, but not lost. */
  progressed?(): void
  /** Frames can be sent. At most once. */
  opened(): void
  frame(frame: Frame): void
  /**
   * It was refused, lost or closed. The last callback, exactly once. `error.code` is
   *
   * - `EMFILE` where this process could not open a socket,
   * - `EACCES` where the binding refused the public key of this connection,
   * - `EPROTO` where only one end has keys,
   * - `EPIPE` where the binding ended the handshake: usually, it has another key than `serverKey`.
   */
  closed(reason: string, error?: Error & { readonly code?: string | undefined }): void
}

/** One connection to an endpoint. */
export interface Connection {
  /**
   * Sends a frame; drops it before `opened` and after `closed`. The bytes must not change until
   * `closed`.
   */
  send(frame: Frame): void
  /**
   * Closes the connection. Frames already sent have `lingerMs` to leave. A second call has no
   * effect.
   */
  close(lingerMs: number): void
}

/** Options of a binding or a connection. */
export interface TransportOptions {
  /** The node that binds or connects. Nodes share connections unless `traits.proves` is `pids`. */
  readonly self?: { readonly cluster: string; readonly pid: Pid } | undefined
  /** The largest part that a peer may send: a larger one closes the connection. */
  readonly maxPartBytes: number
  /**
   * Bounds connections, whole frames and unread frames, too, where the transport has sockets. The
   * first frame to such a binding must come at once, and have at most 60 KiB.
   */
  readonly hardening?: Hardening | undefined
}

/** Options of a binding. Without `security` it accepts connections without keys, and no others. */
export interface BindOptions extends TransportOptions {
  readonly security?: BindingSecurity | undefined
  /** Returns whether a caller that has proven this pid may connect now. Default: all may. */
  readonly admitsPid?: ((pid: Pid) => boolean) | undefined
  /** Connections that `hardening.maxConnectionsPerAddress` does not count: those of channels. */
  readonly exempt?:
    | {
        /** How many one address may have, once it has a connection that counts. */
        readonly max: number
        matches(firstFrame: Frame): boolean
      }
    | undefined
}

/** Options of a connection. Without `security` it reaches bindings without keys, and no others. */
export interface ConnectOptions extends TransportOptions {
  readonly security?: ConnectionSecurity | undefined
  /** The pid that the listener must prove; undefined for a seed, which may be any node. */
  readonly to?: Pid | undefined
  /** @internal An accepted connection of that pid. If two processes answer, its process wins. */
  readonly caller?: ConnectionId | undefined
}

/** The file descriptors that further connections need, and those that are available. */
export interface DescriptorBudget {
  readonly needed: number
  readonly available: number
  /** The limit of the process. */
  readonly limit: number
}

/** What a transport guarantees. A node refuses to open if its config needs more. */
export interface TransportTraits {
  /**
   * - `keys`: it enforces `security`, and nodes prove their pids with those keys.
   * - `pids`: it authenticates both ends itself, by `ConnectOptions.to` and `Binding.provenPids`.
   * - `nothing`: any caller can claim any pid.
   */
  readonly proves: 'keys' | 'pids' | 'nothing'
  /** @internal It has no heartbeats, so a link gives up a connection after this silence. */
  readonly silenceMs?: number | undefined
  /** @internal A remote server that it uses without TLS. */
  readonly plainServer?: string | undefined
}

/** Moves frames: over ZeroMQ, TLS or NATS, in memory, or in a simulated network. */
export interface Transport {
  readonly name: string
  /** Default: it is trusted to prove keys. */
  readonly traits?: TransportTraits | undefined
  bind(endpoint: string, options: BindOptions, handler: BindingHandler): Binding
  connect(endpoint: string, options: ConnectOptions, handler: ConnectionHandler): Connection
  /** Returns what further connections need; undefined where no limit is known. */
  descriptorBudget?(connections: number, isHardened?: boolean): DescriptorBudget | undefined
  /** @internal Returns the server's fan-out for one node, which then carries the directory. */
  bus?(self: NonNullable<TransportOptions['self']>): Bus
  /** Describes the certificate that it presents now, if it has one. */
  certificate?(): CertificateStats
  /** @deprecated Use `descriptorBudget`. */
  room?(connections: number): Readonly<Record<'need' | 'have' | 'limit', number>> | undefined
}
