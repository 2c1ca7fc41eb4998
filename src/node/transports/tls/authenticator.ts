/** How the ends of a TLS connection prove their pids. */
import type { ConnectionOptions, Server, TLSSocket } from 'node:tls'
import type { Observable, Subscription } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { BindOptions, ConnectOptions } from '../../../common/ports/transport.ts'

/**
 * Authenticates TLS connections. Its refusal texts are phrases about the other end, such as "has no
 * certificate".
 */
export interface Authenticator {
  /** Emits when every connection must be authenticated again. */
  readonly distrusted: Observable<void>
  /** Patterns for OpenSSL's handshake errors, each with the likely cause to report. */
  readonly causes: readonly (readonly [reason: RegExp, cause: string])[]
  /**
   * Creates a TLS server that is not listening itself. `owner` is unsubscribed when the binding
   * closes.
   */
  createServer(owner: Subscription): Server
  /** The number of secrets that a caller tries, one after another. Default: 1. */
  readonly secrets?: number
  /**
   * Returns the TLS options for an outgoing connection.
   * @param secret the index of the secret to try
   */
  dialOptions(options: ConnectOptions, secret?: number): ConnectionOptions
  /**
   * Returns the pids that a caller has authenticated as, or a string with the reason for refusing
   * it.
   */
  checkCaller(socket: TLSSocket, options: BindOptions): readonly Pid[] | string
  /** Returns the reason for refusing the listener, or undefined if it is accepted. */
  checkListener(socket: TLSSocket, options: ConnectOptions): string | undefined
}
