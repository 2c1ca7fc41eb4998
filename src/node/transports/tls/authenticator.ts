/** How the ends of a TLS connection prove their pids. */
import type { ConnectionOptions, Server, TLSSocket } from 'node:tls'
import type { Observable, Subscription } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { BindOptions, ConnectOptions } from '../../../common/ports/transport.ts'

/** A refusal describes the other end, as in "has no certificate". */
export interface Authenticator {
  /** Emits when every connection must be authenticated again. */
  readonly distrusted: Observable<void>
  /** Likely causes, by the reason that OpenSSL gives for a failed handshake. */
  readonly causes: readonly (readonly [reason: RegExp, cause: string])[]
  /** Creates a server that does not listen. `owner` ends when the binding closes. */
  createServer(owner: Subscription): Server
  /** How many secrets a caller tries in turn. Default: 1. */
  readonly secrets?: number
  /** @param secret the index of the secret to try */
  dialOptions(options: ConnectOptions, secret?: number): ConnectionOptions
  /** Returns the pids that an admitted caller has proven, or why it is refused. */
  checkCaller(socket: TLSSocket, options: BindOptions): readonly Pid[] | string
  /** Returns why the listener is refused, if it is. */
  checkListener(socket: TLSSocket, options: ConnectOptions): string | undefined
}
