/** The socket of a binding: one ROUTER, whose routing ids are the connection ids. */
import type { Router } from 'zeromq'
import type { BoundSocket, BoundSocketHandler } from '../net/bound-socket.ts'
import type { ConnectionId, Frame } from '../../../common/ports/transport.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'
import { RESERVED_DESCRIPTORS } from '../net/descriptors.ts'
import type { Sockets } from './sockets.ts'
import { formatAddress } from '../net/address.ts'
import { monitorEvents } from './monitor-events.ts'
import { readFrames } from './read-frames.ts'
import { requireDescriptors } from '../../../common/runtime/free-descriptors.ts'
import { systemError } from '../../../common/base/system-error.ts'
import { lacksNetlink } from '../../../common/runtime/network-interfaces.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { bindRouter } from './bind-router.ts'

/** The most connection ids to cache. A full cache is simply cleared. */
const CONNECTION_IDS_MAX = 4_096
const NETLINK_ADVICE =
  'ZeroMQ cannot list the network interfaces: add AF_NETLINK to RestrictAddressFamilies'

/** A ROUTER that listens. */
export class RouterSocket implements BoundSocket {
  readonly #sockets: Sockets
  readonly #router: Router
  readonly #handler: BoundSocketHandler
  readonly #connectionIds = new Map<string, ConnectionId>()

  constructor(sockets: Sockets, router: Router, handler: BoundSocketHandler) {
    this.#sockets = sockets
    this.#router = router
    this.#handler = handler
  }

  async bind(endpoint: Endpoint): Promise<string> {
    const router = this.#router
    const address = formatAddress(endpoint)
    try {
      // Fail early if netlink sockets are unavailable. libzmq lists the network interfaces for any
      // host except `*`, and aborts the process if it cannot.
      if ('host' in endpoint && endpoint.host !== '*' && lacksNetlink())
        throw systemError('EAFNOSUPPORT', NETLINK_ADVICE)
      await bindRouter(router, address)
    } catch (error) {
      router.close()
      this.#sockets.released(router)
      throw error
    }
    runtime.setImmediate(() => void readFrames(router, (parts) => this.#onFrame(parts), true))
    return router.lastEndpoint ?? address
  }

  /**
   * Sends a frame without waiting, because the frames in flight are limited by the session's credit
   * rather than by a high-water mark. If sending fails, the frame is lost, so the connection is
   * reported as disconnected.
   */
  send(connection: ConnectionId, frame: Frame): void {
    const onFailed = (): void => this.#handler.disconnected(connection)
    try {
      const message: Uint8Array[] = [Buffer.from(connection, 'latin1'), ...frame]
      this.#router.send(message).catch(onFailed)
    } catch {
      runtime.queueMicrotask(onFailed)
    }
  }

  /**
   * Closes the socket, and waits until it is released. The socket monitor is opened only now,
   * because it costs two descriptors, and emits 190,000 events per second if the process runs out
   * of them.
   */
  async close(lingerMs: number): Promise<void> {
    const router = this.#router
    router.linger = lingerMs
    const released = waitUntilReleased(this.#sockets, router)
    router.close()
    await released
    this.#sockets.released(router)
  }

  #onFrame(parts: Buffer[]): void {
    const routingId = parts.shift()
    if (routingId === undefined || parts.length === 0) return
    this.#handler.frame(this.#connectionId(routingId.toString('latin1')), parts)
  }

  /** Returns the same string for every frame of a connection, which makes comparisons cheap. */
  #connectionId(routingId: string): ConnectionId {
    const cached = this.#connectionIds.get(routingId)
    if (cached !== undefined) return cached
    if (this.#connectionIds.size >= CONNECTION_IDS_MAX) this.#connectionIds.clear()
    this.#connectionIds.set(routingId, routingId)
    return routingId
  }
}

/**
 * Waits until a closed socket is released, unless there are too few descriptors for a monitor. The
 * descriptors are checked first: if only a monitor's reading end fails to open, its next event
 * blocks the I/O thread of all sockets for ever.
 */
async function waitUntilReleased(sockets: Sockets, router: Router): Promise<void> {
  try {
    requireDescriptors(RESERVED_DESCRIPTORS)
    await monitorEvents(sockets.monitorOf(router), () => undefined)
  } catch {
    // Do not wait if the process is out of descriptors or sockets.
  }
}
