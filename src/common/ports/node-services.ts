/**
 * The internal interface that a node offers to the library's own protocols, in addition to
 * `Mailbox`.
 */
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

/**
 * The number of open streams of each connected dashboard, keyed by its pid. A dashboard gets no
 * broadcasts, and its streams are not recorded.
 */
export type Watchers = Map<Pid, number>

/**
 * The two kinds of a Raft group's traffic: packets between its replicas (`raft`), and client
 * requests (`store`).
 */
export type GroupTraffic = 'raft' | 'store'

/** The internal services of one node, shared by the node and all its channels. */
export interface NodeServices {
  readonly cluster: string
  readonly limits: Limits
  readonly peers: { readonly discovering: DiscoveringNode }
  readonly watchers: Watchers
  readonly late: LateEnds
  readonly tallies?: Tallies
  readonly thread?: Pick<ThreadShare, 'limitTurns'>
  readonly errors: ErrorReports
  /**
   * The discovery state. It is set from when `joinCluster` returns the node until the node closes.
   */
  instance?: InstanceView | undefined
  /** The heartbeat-based member list. It is set only for `joinCluster` on a bus such as NATS. */
  readonly busRoster?: BusMembers | undefined
  /** Whether `joinCluster` chose the pid, in which case a later process may reuse it. */
  readonly hasChosenPid: boolean
  /**
   * Returns whether a peer was added by DNS, a seed, a heartbeat on NATS or `admit`, and is not
   * listed in the config.
   */
  isDiscovered(pid: Pid): boolean
  /**
   * Measures the round-trip time with the next batch to each peer. Steady traffic may give no
   * measurement by itself, because it needs no PINGs and its ACKs are delayed.
   */
  measureRoundTrips(): void
  /**
   * Implements `callsAfterStall`. After a long stall, holds back a mailbox's envelopes to a
   * peer until that peer has confirmed the connection, or accepted a new one.
   * @returns whether envelopes are being held back
   */
  confirmLink(links: Mailbox['links'], pid: Pid): boolean
  /** Returns the points at which a probe can be attached, for the node and each open channel. */
  tapPoints(): readonly TapPoint[]
  /** Warns of a mistake that no stream can report. In a simulation, the warning becomes a hint. */
  warn(message: string): void
  /**
   * Returns the node's `Flow` (streams, topics and presence), and opens it on first use. Use
   * `findFlow` to get a typed result.
   */
  flow(): unknown
  /**
   * Returns the `Loopback` for the outbox of this node or of one of its channels, and undefined for
   * any other outbox.
   */
  loopbackOf(outbox: object): Loopback | undefined
  /** Returns a channel of any name, reserved ones included. */
  channel(name: string): Channel
  /** Returns a mailbox that carries only one kind of traffic of one Raft group. */
  groupChannel(traffic: GroupTraffic, group: string): Mailbox
  /**
   * The Raft groups that run on a user-made wrapper of this node, and so read their messages from
   * its main inbox.
   */
  readonly handMadeGroups: Set<string>
  /** What `close` waits for. All channels stay usable until it has ended. */
  readonly work: RunningWork
  /**
   * Returns the sequence number of the oldest handler call that `close` waits for, or Infinity if
   * there is none.
   */
  oldestCallToDrain(): number
  /**
   * Keeps a lazy node connected to these peers. The list replaces the previous one from the same
   * `owner`.
   */
  holdLinks(owner: object, pids: readonly Pid[]): void
  /**
   * Keeps the promise of `close` pending until `released` has completed, for at most 5 s after the
   * node has closed.
   */
  awaitRelease(released: Observable<unknown>): void
  /**
   * Runs `work` at once, unless the node has closed and the promise of `close` is only held up by
   * `awaitRelease`. In that case `work` runs after the promise has resolved.
   */
  afterReleases(work: () => void): void
}

const SERVICES = new WeakMap<object, NodeServices>()
/**
 * The mailbox properties by which a user-made wrapper is traced to its node, because a wrapper
 * usually passes some of them through.
 */
const PARTS = ['peers', 'closed', 'links', 'outbox', 'inbox'] as const
/**
 * Maps a `withSelf` or `typed` wrapper of a channel to the same wrapper without registered node
 * services.
 */
const BARE_VIEWS = new WeakMap<object, object>()
/**
 * The Raft groups that run on user-made mailboxes whose node is unknown. Each entry has the form
 * `<pid> <group>`.
 */
const untracedGroups = new Set<string>()

/** Registers the services of a mailbox, so that `servicesOf` finds them. */
export function provideServices(mailbox: Mailbox, services: NodeServices): void {
  SERVICES.set(mailbox, services)
  for (const part of PARTS) SERVICES.set(mailbox[part], services)
}

/**
 * Makes sure that `servicesOf` finds the node of `mailbox` through its wrapper `view`, and returns
 * the wrapper to use. The wrapper of a channel needs this, because it has no `channel` method.
 */
export function keepNode<M extends object>(view: M, mailbox: object): M {
  const services = servicesOf(mailbox)
  if (services === undefined || servicesOf(view) !== undefined) return view
  const kept = { ...view }
  SERVICES.set(kept, services)
  BARE_VIEWS.set(kept, view)
  return kept
}

/**
 * Returns the mailbox that a Raft group should use, which is normally `mailbox` itself. For a
 * `withSelf` or `typed` wrapper of a channel, it returns the wrapper without its node services. The
 * group's traffic then stays on that channel, where members of 0.16.0 listen.
 */
export function mailboxOfGroup<M extends object>(mailbox: M): M {
  return (BARE_VIEWS.get(mailbox) as M | undefined) ?? mailbox
}

/**
 * Returns the node services behind a mailbox, if any. A user-made mailbox has them only if it has a
 * `channel` method, and passes through one of the node's `PARTS`.
 */
export function servicesOf(mailbox: object): NodeServices | undefined {
  const hasChannels = (mailbox as Partial<Mailbox>).channel !== undefined
  return SERVICES.get(mailbox) ?? (hasChannels ? servicesOfParts(mailbox) : undefined)
}

/**
 * Returns advice to append to an error message about a `value` for which `servicesOf` found
 * nothing. If that value is a node all the same, it comes from another copy of this package. For
 * any other value, the result is ''.
 */
export function otherCopyAdvice(value: unknown): string {
  if (!isObject(value) || typeof value['askMembers'] !== 'function') return ''
  return (
    ': this node comes from another copy of rx-cluster, so install only one, and mark it as ' +
    'external in your bundler (serverExternalPackages in Next.js)'
  )
}

/** Like `servicesOf`, but also finds the node behind a user-made mailbox without `channel`. */
export function servicesBehind(mailbox: object): NodeServices | undefined {
  return SERVICES.get(mailbox) ?? servicesOfParts(mailbox)
}

/**
 * Declares per-node state of a higher layer, which is created on first use.
 *
 * @returns a function that finds the state, given any mailbox of the node. A mailbox that
 *   `servicesOf` cannot trace to a node gets its own state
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

/**
 * Returns the mailbox that carries a Raft group's traffic: a dedicated channel if `servicesOf`
 * finds the node, and otherwise the mailbox itself.
 */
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

/**
 * Returns whether a Raft group may be running on a user-made mailbox, and so reading from the
 * node's main inbox.
 */
export function isHandMadeGroup(services: NodeServices, pid: Pid, group: string): boolean {
  return services.handMadeGroups.has(group) || untracedGroups.has(`${pid} ${group}`)
}

function servicesOfParts(mailbox: Partial<Mailbox>): NodeServices | undefined {
  return PARTS.map((part) => SERVICES.get(mailbox[part] ?? mailbox)).find(Boolean)
}
