/**
 * Carries the messages of all namespaces over one topic.
 *
 * Listeners for each namespace would save traffic. But a dynamic namespace opens with its first
 * client, and would miss broadcasts until the other nodes know its listener. The hub hears
 * everything, so it can also tell a new adapter at once which other servers have its namespace.
 */
import {
  NEVER,
  Subject,
  Subscription,
  merge,
  noop,
  pairwise,
  switchMap,
  catchError,
  EMPTY,
  filter,
  tap,
} from 'rxjs'
import * as base from 'socket.io-adapter'
import { messageOf } from '../common/base/thrown-text.ts'
import { type Sink, emitTo } from '../common/handlers/sink.ts'
import type { Link } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import { ErrorReports } from '../common/ports/error-reports.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import type { TopicDefinition } from '../services/flow/definitions.ts'
import { flowOf } from '../services/flow/flow.ts'
import { synced } from '../services/flow/one-of.ts'
import { listen, publish, publishOne } from '../services/flow/publish.ts'
import type { Missed } from '../services/flow/topics/topic-carrier.ts'
import { gapWarnings } from './gap-warnings.ts'
import { type Message, type Packed, isPacked, pack, unpack } from './packing.ts'

/** The adapter of a namespace, as the hub sees it. */
export interface Member {
  readonly namespace: string
  readonly id: base.ServerId
  /** Tells the other servers that it exists. */
  announce(): void
  onMessage(message: base.ClusterMessage): void
  close(): void
}

/** The subject of all messages but responses, whose subject is the pid of the requester. */
const ALL = 'all'
/** The base class does not count a sender with this uid as a server that answers. */
export const EMITTER_UID = 'emitter'

/** Listens while it has a member. */
export class Hub {
  readonly #node: ClusterNode
  readonly #topic: TopicDefinition<typeof isPacked>
  readonly #missed: Sink<Missed>
  readonly #reports: ErrorReports
  /** By namespace, the adapters here. One hub may serve several servers. */
  readonly #members = new Map<string, Set<Member>>()
  /** By namespace and uid, the nodes of the adapters that have been heard. */
  readonly #heard = new Map<string, Map<base.ServerId, Pid>>()
  #listening = Subscription.EMPTY
  /** Whether an adapter of this node has had a message from another one of this node. */
  #hasNeighbour = false

  constructor(node: ClusterNode, name: string, missed: Sink<Missed> | undefined) {
    const { environment } = flowOf('createAdapter', node).mesh
    this.#node = node
    this.#topic = { kind: 'topic', name, value: isPacked }
    this.#missed = missed ?? gapWarnings(node.pid, environment)
    this.#reports = new ErrorReports(environment)
  }

  add(member: Member): void {
    const { namespace: nsp } = member
    this.#members.set(nsp, (this.#members.get(nsp) ?? new Set<Member>()).add(member))
    this.#tell(member, base.MessageType.HEARTBEAT)
    member.announce()
    if (this.#listening.closed) this.#listening = this.#listen()
  }

  delete(member: Member): void {
    // It will get no more answers, so its requests must not wait for any.
    this.#tell(member, base.MessageType.ADAPTER_CLOSE)
    const members = this.#members.get(member.namespace)
    members?.delete(member)
    if (members?.size === 0) this.#members.delete(member.namespace)
    if (this.#members.size > 0) return
    this.#listening.unsubscribe()
    this.#heard.clear()
  }

  /** The base class swallows errors, so they are reported here. @param to the uid of a requester */
  send(message: Message, to?: base.ServerId): void {
    const { nsp, type } = message
    const pid = to === undefined ? undefined : this.#heard.get(nsp)?.get(to)
    try {
      publishOne(this.#node, this.#topic, `${pid ?? ALL}`, pack(message))
    } catch (error) {
      // Only a closed node refuses these, and the other nodes have seen it leave.
      if (type === base.MessageType.HEARTBEAT || type === base.MessageType.ADAPTER_CLOSE) return
      const problem = `a Socket.IO message was not sent to the other nodes: ${messageOf(error)}`
      this.#reports.warnOnce(problem, problem)
    }
  }

  #listen(): Subscription {
    const node = this.#node
    const greet = (): void => this.#greet()
    // A sink that throws must not end the listener.
    const gaps = new Subject<Missed>()
    const life = gaps.subscribe((gap) => this.#onGap(gap))
    const messages = merge(
      // The second listener gets the gaps of the whole topic.
      listen(node, this.#topic, `${node.pid}`, { missed: noop }),
      listen(node, this.#topic, ALL, { ready: greet, missed: gaps }),
      // Other nodes report the loss of this one only while it counts as a publisher.
      NEVER.pipe(publish(node, this.#topic, ALL)),
    )
    const returns = node.links.pipe(
      tap((links) => this.#forget((pid) => isGone(node, links, pid))),
      pairwise(),
      filter(([before, links]) =>
        [...links.keys()].some((pid) => isUp(links, pid) && !isUp(before, pid)),
      ),
      switchMap(() => synced(node).pipe(catchError(() => EMPTY))),
    )
    life.add(returns.subscribe(greet))
    life.add(
      messages.subscribe({
        next: ({ pid, msg }) => this.#receive(pid, msg),
        complete: () => this.#all().forEach((member) => member.close()),
      }),
    )
    return life
  }

  /** Gives a member a message in the name of each adapter of its namespace. */
  #tell(member: Member, type: base.MessageType.HEARTBEAT | base.MessageType.ADAPTER_CLOSE): void {
    const { namespace: nsp } = member
    for (const uid of this.#heard.get(nsp)?.keys() ?? []) member.onMessage({ type, uid, nsp })
  }

  #all(): Member[] {
    return [...this.#members.values()].flatMap((members) => [...members])
  }

  /** Asks all adapters to announce themselves. This node hears that too. */
  #greet(): void {
    if (this.#node.isClosing) return
    this.send({ type: base.MessageType.INITIAL_HEARTBEAT, uid: EMITTER_UID, nsp: '' })
  }

  #receive(pid: Pid, packed: Packed): void {
    const [nsp, uid, type] = packed
    if (type === base.MessageType.INITIAL_HEARTBEAT)
      return this.#all().forEach((one) => one.announce())
    if (type === base.MessageType.ADAPTER_CLOSE) return this.#remove(nsp, uid)
    if (uid !== EMITTER_UID && this.#heard.get(nsp)?.has(uid) !== true) {
      this.#heard.set(nsp, (this.#heard.get(nsp) ?? new Map()).set(uid, pid))
    }
    for (const member of this.#members.get(nsp) ?? []) {
      if (member.id === uid) continue
      this.#hasNeighbour ||= pid === this.#node.pid && uid !== EMITTER_UID
      member.onMessage(unpack(packed))
    }
  }

  #onGap(gap: Missed): void {
    // The end of a replay: no adapter's message is missing.
    if (gap.count === 0) return emitTo(this.#missed, gap)
    if (gap.reason === 'lost') {
      // Messages that waited here until after the link was down have made the node known again.
      this.#forget((pid) => pid === gap.pid)
      this.#greet()
    } else {
      // An adapter's last message may be in the gap. The living ones return with their heartbeats.
      for (const pids of this.#heard.values())
        for (const [uid, pid] of pids) if (pid === gap.pid) pids.delete(uid)
    }
    // An adapter gives its own clients their broadcasts without the topic.
    if (gap.pid !== this.#node.pid || this.#hasNeighbour) emitTo(this.#missed, gap)
  }

  /** A request that waits for a dead node then ends at once, and not at its timeout. */
  #forget(isLost: (pid: Pid) => boolean): void {
    for (const [nsp, pids] of this.#heard) {
      for (const [uid, pid] of pids) if (isLost(pid)) this.#remove(nsp, uid)
    }
  }

  #remove(nsp: string, uid: base.ServerId): void {
    const pids = this.#heard.get(nsp)
    pids?.delete(uid)
    if (pids?.size === 0) this.#heard.delete(nsp)
    for (const member of this.#members.get(nsp) ?? []) {
      member.onMessage({ type: base.MessageType.ADAPTER_CLOSE, uid, nsp })
    }
  }
}

function isUp(links: ReadonlyMap<Pid, Link>, pid: Pid): boolean {
  return links.get(pid)?.state === 'up'
}

/** An unresponsive node may still answer. A request without its sockets would be wrong in silence. */
function isGone(node: ClusterNode, links: ReadonlyMap<Pid, Link>, pid: Pid): boolean {
  return pid !== node.pid && (links.get(pid)?.state ?? 'down') === 'down'
}
