/** What a node offers the library's own protocols, beyond a mailbox. Not part of the API. */
import type { Observable } from 'rxjs'
import type { Limits } from '../model/limits.ts'
import type { Pid } from '../model/pid.ts'
import type { DiscoveringNode } from './discovering-node.ts'
import type { ErrorReports } from './facilities/error-reports.ts'
import type { BusMembers } from './bus-members.ts'
import type { InstanceView } from './instance-view.ts'
import type { LateEnds } from './late-ends.ts'
import type { Loopback } from './loopback.ts'
import type { Channel, Mailbox } from './mailbox.ts'
import type { RunningWork } from './facilities/running-work.ts'
import type { Tallies } from './facilities/tallies.ts'
import type { TapPoint } from './tap.ts'
import type { ThreadShare } from './facilities/thread-share.ts'
import { isObject } from '../base/fields.ts'

/** Open streams per dashboard. A dashboard gets no broadcasts, and its streams are not recorded. */
export type Watchers = Map<Pid, number>

/** The traffic of a group: packets between its replicas, or requests of its clients. */
export type GroupTraffic = 'raft' | 'store'

/** The services of one node. The same object stands for the node and all of its channels. */
export interface NodeServices {
  readonly cluster: string
  readonly limits: Limits
  readonly peers: { readonly discovering: DiscoveringNode }
  readonly watchers: Watchers
  readonly late: LateEnds
  readonly tallies?: Tallies
  readonly thread?: Pick<ThreadShare, 'limitTurns'>
  readonly errors: ErrorReports
  /** Present once `joinCluster` has returned the node, until it closes. */
  instance?: InstanceView | undefined
  /** Present for `joinCluster` on a bus. */
  readonly busRoster?: BusMembers | undefined
  /** Whether `joinCluster` has chosen the pid, which a later process may get too. */
  readonly hasChosenPid: boolean
  /** Returns whether DNS, a seed or `admit` has brought a peer, and the config does not list it. */
  isDiscovered(pid: Pid): boolean
  /** Times the next batch to each peer. Steady traffic has no PING, and its ACKs are delayed. */
  measureRoundTrips(): void
  /**
   * With `callsAfterStall: 'wait'`, holds a mailbox's envelopes after a long stall until their peer
   * has confirmed the connection, or accepted a new one. @returns whether it does
   */
  confirmLink(links: Mailbox['links'], pid: Pid): boolean
  /** Returns the tap points of the node and of the channels that are open now. */
  tapPoints(): readonly TapPoint[]
  /** Warns of a mistake that no stream can report. A hint in a simulation. */
  warn(message: string): void
  /** Returns the `Flow`, which is opened at first use. `findFlow` gives it its type. */
  flow(): unknown
  /** Returns the loopback of the node's outbox or a channel's; undefined for any other. */
  loopbackOf(outbox: object): Loopback | undefined
  /** Returns a channel of any name, reserved ones included. */
  channel(name: string): Channel
  /** Returns the mailbox for one kind of a group's traffic. Its inbox has nothing else. */
  groupChannel(traffic: GroupTraffic, group: string): Mailbox
  /** The groups that run on a hand-made mailbox around this node, and so need its main inbox. */
  readonly handMadeGroups: Set<string>
  /** What `close` waits for. All channels stay usable until it has ended. */
  readonly work: RunningWork
  /** Returns the `order` of the oldest call of a handler that `close` waits for, or Infinity. */
  oldestCallToDrain(): number
  /** Keeps a lazy node connected to these peers, instead of those of the owner's last call. */
  holdLinks(owner: object, pids: readonly Pid[]): void
  /** Keeps the promise of `close` pending until `released` has completed. */
  awaitRelease(released: Observable<unknown>): void
  /** Runs `work` at once, or after `close` has resolved if it only waits for such releases now. */
  afterReleases(work: () => void): void
}

const SERVICES = new WeakMap<object, NodeServices>()
/** A hand-made mailbox usually passes on some of these from the node that it wraps. */
const PARTS = ['peers', 'closed', 'links', 'outbox', 'inbox'] as const
/** For each `withSelf` or `typed` of a channel, the same mailbox without its node. */
const BARE_VIEWS = new WeakMap<object, object>()
/** Groups on hand-made mailboxes whose node is unknown, as `pid group`. */
const untracedGroups = new Set<string>()

/** Makes `servicesOf(mailbox)` return the services. */
export function provideServices(mailbox: Mailbox, services: NodeServices): void {
  SERVICES.set(mailbox, services)
  for (const part of PARTS) SERVICES.set(mailbox[part], services)
}

/** Returns a view of a mailbox that belongs to the same node. A channel's would not by itself. */
export function keepNode<M extends object>(view: M, mailbox: object): M {
  const services = servicesOf(mailbox)
  if (services === undefined || servicesOf(view) !== undefined) return view
  const kept = { ...view }
  SERVICES.set(kept, services)
  BARE_VIEWS.set(kept, view)
  return kept
}

/**
 * Returns the mailbox that a group runs on. The view of a channel counts as hand-made, and carries
 * the traffic itself, because members of earlier releases listen there.
 */
export function mailboxOfGroup<M extends object>(mailbox: M): M {
  return (BARE_VIEWS.get(mailbox) as M | undefined) ?? mailbox
}

/** Returns the services behind a mailbox; undefined for a hand-made one without `channel`. */
export function servicesOf(mailbox: object): NodeServices | undefined {
  const hasChannels = (mailbox as Partial<Mailbox>).channel !== undefined
  return SERVICES.get(mailbox) ?? (hasChannels ? servicesOfParts(mailbox) : undefined)
}

/** Returns the end of a message about a value without services, if it is a node all the same. */
export function otherCopyAdvice(value: unknown): string {
  if (!isObject(value) || typeof value['askMembers'] !== 'function') return ''
  return (
    ': this node comes from another copy of rx-cluster, so install only one, and mark it as ' +
    'external in your bundler (serverExternalPackages in Next.js)'
  )
}

/** Returns the services of the node that any mailbox passes parts of, for reports. */
export function servicesBehind(mailbox: object): NodeServices | undefined {
  return SERVICES.get(mailbox) ?? servicesOfParts(mailbox)
}

/**
 * Declares a part that a higher layer keeps for each node, and creates at first use.
 *
 * @returns finds the part by any mailbox of the node. A hand-made mailbox has one of its own
 */
export function nodePart<T, M extends object = object>(
  create: (mailbox: M) => T,
): (mailbox: M) => T {
  const parts = new WeakMap<object, T>()
  return (mailbox) => {
    const node = servicesOf(mailbox) ?? mailbox
    if (!parts.has(node)) parts.set(node, create(mailbox))
    return parts.get(node) as T
  }
}

/** Returns the mailbox that carries a group's traffic. A hand-made mailbox carries it itself. */
export function groupChannel<M extends object>(
  mailbox: M,
  traffic: GroupTraffic,
  group: string,
): M | Mailbox {
  const services = servicesOf(mailbox)
  if (services !== undefined) return services.groupChannel(traffic, group)
  const wrapped = servicesOfParts(mailbox)
  if (wrapped !== undefined) wrapped.handMadeGroups.add(group)
  else untracedGroups.add(`${(mailbox as Partial<Mailbox>).pid} ${group}`)
  return mailbox
}

/** Returns whether a group may be reading its messages from the main inbox of a node. */
export function isHandMadeGroup(services: NodeServices, pid: Pid, group: string): boolean {
  return services.handMadeGroups.has(group) || untracedGroups.has(`${pid} ${group}`)
}

function servicesOfParts(mailbox: Partial<Mailbox>): NodeServices | undefined {
  return PARTS.map((part) => SERVICES.get(mailbox[part] ?? mailbox)).find(Boolean)
}
