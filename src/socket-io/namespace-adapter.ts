/**
 * The adapter of one namespace. Socket.IO's base class answers requests, and the hub sends them.
 */
import { noop } from 'rxjs'
import type { Namespace } from 'socket.io'
import * as base from 'socket.io-adapter'
import { promiseOf } from '../common/base/promise-of.ts'
import type { Hub, Member } from './hub.ts'
import type { Message } from './packing.ts'
import type { Outcome, RequestSpec } from './request.ts'
import { EMITTER_UID } from './wire.ts'

type Options = base.BroadcastOptions
type RequestOptions = Pick<RequestSpec, 'timeoutMs' | 'onResponse' | 'onEnded'>

/** The default request timeout, as in Socket.IO's own adapters. */
const TIMEOUT_MS = 5_000
const DONE = Promise.resolve()
/**
 * Falls back to `Object` on an old `socket.io-adapter`, so that `createAdapter` can load and
 * explain the problem.
 */
const Base = base.ClusterAdapter ?? Object

/**
 * Unlike its base class, this adapter applies broadcasts and room changes to local sockets
 * synchronously. Otherwise a later `socket.emit` or `socket.disconnect` would overtake them.
 */
export class NamespaceAdapter extends Base implements Member {
  readonly #hub: Hub
  readonly #emitOnly: boolean
  /**
   * Whether other servers wait for this adapter's answers. False if emit-only or closed, though it
   * can still send.
   */
  #isMember: boolean

  constructor(namespace: unknown, hub: Hub, emitOnly: boolean) {
    super(namespace)
    this.#hub = hub
    this.#emitOnly = emitOnly
    this.#isMember = !emitOnly
    if (this.#isMember) hub.add(this)
    // oxlint-disable-next-line no-underscore-dangle -- Socket.IO names `_opts`
    if (!(namespace as Namespace).server._opts?.connectionStateRecovery) return
    // Disable this private method, which would append an empty argument to remote broadcasts.
    Object.assign(this, { addOffsetIfNecessary: noop })
    hub.warn(
      'the Socket.IO option connectionStateRecovery recovers nothing, because no node keeps past ' +
        'broadcasts, and with it every socket.emit goes to all nodes: remove that option',
    )
  }

  get namespace(): string {
    return (this.nsp as Namespace).name
  }

  get id(): base.ServerId {
    return this.uid
  }

  receive(message: base.ClusterMessage): void {
    this.onMessage(message)
  }

  override close(): void {
    if (this.#isMember) this.#hub.delete(this)
    this.#isMember = false
  }

  override serverCount(): Promise<number> {
    return Promise.resolve(this.#serverCount)
  }

  override addAll(id: base.SocketId, rooms: Set<base.Room>): Promise<void> | void {
    if (this.#emitOnly)
      this.#hub.warn(
        'a Socket.IO server with emitOnly has a client, which no other server can reach: remove that option',
      )
    return super.addAll(id, rooms)
  }

  override async sockets(rooms: Set<base.Room>): Promise<Set<base.SocketId>> {
    const sockets = (await this.fetchSockets({ rooms, except: new Set() })) as { id: string }[]
    return new Set(sockets.map(({ id }) => id))
  }

  override async fetchSockets(options: Options): Promise<unknown[]> {
    const own = base.Adapter.prototype.fetchSockets.call(this, options)
    if (options.flags?.local === true) return own
    const others: unknown[][] = []
    await promiseOf({
      subscribe: (done) =>
        this.#ask(
          base.MessageType.FETCH_SOCKETS,
          { opts: encoded(options) },
          {
            timeoutMs: options.flags?.timeout || TIMEOUT_MS,
            onResponse: ({ data }) => 'sockets' in data && others.push(data.sockets),
            onEnded: ({ error }) => (error === undefined ? done.complete() : done.error(error)),
          },
        ),
    })
    return [await own, ...others].flat()
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const ack = packet.at(-1)
    if (typeof ack !== 'function') return super.serverSideEmit(packet)
    const replies: unknown[] = []
    this.#ask(
      base.MessageType.SERVER_SIDE_EMIT,
      { packet: packet.slice(0, -1) },
      {
        timeoutMs: TIMEOUT_MS,
        onResponse: ({ data }) => replies.push(Reflect.get(data, 'packet')),
        onEnded: ({ error = null }) => ack(error, replies),
      },
    )
  }

  /**
   * Socket.IO expects one client count per currently known server, but the first request may
   * discover more servers. So this reports the total as the first count, and 0 for the rest. If
   * answers are missing, it reports no count, and Socket.IO times out.
   */
  override broadcastWithAck(
    packet: unknown,
    options: Options,
    onCount: (clients: number) => void,
    ack: (reply: unknown) => void,
  ): void {
    const { local = false, timeout = 0 } = options.flags ?? {}
    const servers = this.#serverCount
    let clients = 0
    /** The counts still awaited: one from this server, and one for all other servers together. */
    let uncounted = local ? 1 : 2
    const counted = (own: number): void => {
      clients += own
      if (--uncounted > 0) return
      for (let index = 0; index < servers; index++) onCount(index === 0 ? clients : 0)
    }
    const onResponse = ({ data }: base.ClusterResponse): void => {
      if ('clientCount' in data) clients += data.clientCount
      else ack(Reflect.get(data, 'packet'))
    }
    if (!local) {
      const onEnded = ({ isPartial }: Outcome): void => (isPartial ? undefined : counted(0))
      const data = { opts: encoded(options), packet }
      this.#ask(base.MessageType.BROADCAST, data, { timeoutMs: timeout, onResponse, onEnded })
    }
    base.Adapter.prototype.broadcastWithAck.call(this, packet, options, counted, ack)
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
    this.#hub.send({ ...message, uid: this.#sender })
    return Promise.resolve('')
  }

  protected doPublishResponse(uid: base.ServerId, response: base.ClusterResponse): Promise<void> {
    this.#hub.respond({ ...response, uid: this.#sender }, uid)
    return DONE
  }

  get #serverCount(): number {
    return 1 + this.#hub.servers.beside(this.namespace, this.uid).length
  }

  get #sender(): base.ServerId {
    return this.#isMember ? this.uid : EMITTER_UID
  }

  #share(type: base.MessageType, options: Options, data: object): void {
    if (options.flags?.local === true) return
    this.#hub.send(this.#message(type, { opts: encoded(options), ...data }))
  }

  #ask(
    type: base.MessageType,
    data: object,
    { timeoutMs, onResponse, onEnded }: RequestOptions,
  ): void {
    // Keep waiting for a lost server in a broadcast: without that server's client count, Socket.IO
    // waits for its timeout anyway.
    const outlastsLoss = type === base.MessageType.BROADCAST
    // List the fields: a spread followed by more fields would make a request 10% slower.
    const spec = {
      nsp: this.namespace,
      uid: this.uid,
      timeoutMs,
      outlastsLoss,
      onResponse,
      onEnded,
    }
    this.#hub.ask(spec, (requestId) => this.#message(type, { requestId, ...data }))
  }

  #message(type: base.MessageType, data: object): Message {
    return { uid: this.#sender, nsp: this.namespace, type, data } as Message
  }
}

function encoded({ rooms, except = new Set(), flags }: Options): object {
  return { rooms: [...rooms], except: [...except], flags }
}
