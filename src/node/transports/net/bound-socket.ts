/** The interface of a binding's listening socket, which is a ZeroMQ ROUTER or an `Acceptor`. */
import type { Binding, BindingHandler } from '../../../common/ports/transport.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'

/** The callbacks of a bound socket. They do not throw. */
export type BoundSocketHandler = Required<
  Pick<BindingHandler, 'frame' | 'disconnected' | 'limited'>
>

/** A socket that accepts connections. */
export interface BoundSocket extends Pick<Binding, 'send' | 'throttle'> {
  /**
   * Starts listening. The first frame arrives in a later task. If the promise rejects, there is
   * nothing to close.
   *
   * @returns the endpoint, with the port that the system chose
   */
  bind(endpoint: Endpoint): Promise<string>
  /**
   * Closes the socket, and resolves when its address is free. Frames that were already sent get
   * `lingerMs` to be flushed.
   */
  close(lingerMs: number): Promise<void>
}
