/** The adapter of one namespace. Socket.IO's base class has the protocol, and the hub carries it. */
import type { Namespace } from 'socket.io'
import * as base from 'socket.io-adapter'
import { invalidArgument } from '../common/model/check-arguments.ts'
import { EMITTER_UID, type Hub, type Member } from './hub.ts'
import type { Message } from './packing.ts'

type Options = base.BroadcastOptions

const DONE = Promise.resolve()
/** This module must load with any version, so that `createAdapter` can explain what is missing. */
const Base = base.ClusterAdapterWithHeartbeat ?? Object

/**
 * The base class applies a broadcast or a change of rooms to its own sockets only after a promise,
 * so a later `socket.emit` or `socket.disconnect` would overtake it. This class applies them at once.
 */
export class NamespaceAdapter extends Base implements Member {
  readonly #hub: Hub
  #isClosed = false

  constructor(namespace: unknown, hub: Hub) {
    // oxlint-disable-next-line no-underscore-dangle -- Socket.IO names `_opts`
    if ((namespace as Namespace).server._opts?.connectionStateRecovery) {
      throw invalidArgument('createAdapter', [
        'connectionStateRecovery is not supported, because no node keeps past broadcasts: ' +
          'remove that option of the server',
      ])
    }
    super(namespace, {})
    this.#hub = hub
    hub.add(this)
  }

  get namespace(): string {
    return (this.nsp as Namespace).name
  }

  get id(): base.ServerId {
    return this.uid
  }

  /** The hub announces the adapter, because older versions of Socket.IO do not call this. */
  override init(): void {}

  announce(): void {
    this.publish({ type: base.MessageType.HEARTBEAT })
  }

  override close(): void {
    if (this.#isClosed) return
    super.close()
    this.#isClosed = true
    this.#hub.delete(this)
  }

  override broadcast(packet: unknown, options: Options): Promise<void> {
    this.#share(base.MessageType.BROADCAST, options, { packet })
    base.Adapter.prototype.broadcast.call(this, packet, options)
    return DONE
  }

  override addSockets(options: Options, rooms: base.Room[]): Promise<void> {
    this.#share(base.MessageType.SOCKETS_JOIN, options, { rooms })
    base.Adapter.prototype.addSockets.call(this, options, rooms)
    return DONE
  }

  override delSockets(options: Options, rooms: base.Room[]): Promise<void> {
    this.#share(base.MessageType.SOCKETS_LEAVE, options, { rooms })
    base.Adapter.prototype.delSockets.call(this, options, rooms)
    return DONE
  }

  override disconnectSockets(options: Options, close: boolean): Promise<void> {
    this.#share(base.MessageType.DISCONNECT_SOCKETS, options, { close })
    base.Adapter.prototype.disconnectSockets.call(this, options, close)
    return DONE
  }

  protected doPublish(message: base.ClusterMessage): Promise<base.Offset> {
    this.#send(message)
    return Promise.resolve('')
  }

  protected doPublishResponse(uid: base.ServerId, response: base.ClusterResponse): Promise<void> {
    this.#send(response, uid)
    return DONE
  }

  #share(
    type: base.MessageType,
    { rooms, except = new Set(), flags }: Options,
    data: object,
  ): void {
    if (flags?.local === true) return
    const opts = { rooms: [...rooms], except: [...except], flags }
    this.#send({
      uid: this.uid,
      nsp: this.namespace,
      type,
      data: { opts, ...data },
    } as base.ClusterMessage)
  }

  /** A handler of `disconnect` may still broadcast after `close`, but nobody must wait for it. */
  #send(message: Message, to?: base.ServerId): void {
    this.#hub.send(this.#isClosed ? { ...message, uid: EMITTER_UID } : message, to)
  }
}
