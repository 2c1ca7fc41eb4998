/** What a binding listens with: a ROUTER, or the acceptor of a hardened node. */
import type { Binding, BindingHandler } from '../../../common/ports/transport.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'

/** The callbacks of a bound socket. They do not throw. */
export type BoundSocketHandler = Required<
  Pick<BindingHandler, 'frame' | 'disconnected' | 'limited'>
>

/** A socket that accepts connections. */
export interface BoundSocket extends Pick<Binding, 'send' | 'throttle'> {
  /**
   * Listens. The first frame comes in a later task. Where it rejects, nothing is left to close.
   *
   * @returns the endpoint, with the port that the system chose
   */
  bind(endpoint: Endpoint): Promise<string>
  /** Resolves when the address is free. Frames already sent have `lingerMs` to leave. */
  close(lingerMs: number): Promise<void>
}
