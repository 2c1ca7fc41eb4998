/** Keeps the latest reports of all nodes, and a short history. */
import {
  type Observable,
  Subject,
  endWith,
  filter,
  finalize,
  ignoreElements,
  interval,
  merge,
  mergeMap,
  takeUntil,
  tap,
} from 'rxjs'
import { type NodeStatus, STATUS_MS } from '../../status/node-status.ts'
import { regularPids } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { ClusterView, DeadLetterView, Measures, NodeView, Point } from './view.ts'
import { groupsOf, hasFailed } from '../../problems/evidence.ts'
import { ProblemLog } from '../../problems/problem-log.ts'
import { allProblems } from '../../problems/find-problems.ts'
import type { Problem } from '../../problems/problem.ts'
import { Agreement } from '../../problems/rules/agreement.ts'
import type { Hosts } from '../../common/ports/facilities/hosts.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import { watchEvents } from '../../common/runtime/watch-events.ts'
import { LostInstances } from './lost-instances.ts'
import { ServiceWatch } from './service-watch.ts'
import { roundTrips, watchNode } from './watch-node.ts'
import { watchNodes } from './watch-nodes.ts'

const POINTS_MAX = 180
const DEAD_LETTERS_MAX = 50
/** The window over which rates and problems are computed. */
const RECENT_MS = 10_000
/** How long a duplicate pid is shown after it was reported. */
const CLAIM_MS = 60_000
const LOST = { state: 'down', problem: 'it has ended without a close, or is cut off' } as const
const NO_NODE: Problem = {
  type: 'no-node',
  tone: 'bad',
  pids: [],
  text: 'No node of the cluster is up.',
  next: 'If some are running, check the network between them and the dashboard command.',
}

/** The state that all browsers share. */
export class ClusterWatch {
  /** The pids that the client knew at the start, without occasional clients. */
  readonly pids: readonly Pid[]
  /** Emits once a second while `run` is subscribed to. */
  readonly ticks = new Subject<void>()
  readonly #client: ClusterNode
  readonly #nodes = new Map<Pid, NodeView>()
  readonly #histories = new Map<Pid | 'all', readonly Point[]>()
  readonly #deadLetters: DeadLetterView[] = []
  readonly #recent = new Map<Pid, readonly NodeStatus[]>()
  readonly #claims = new Map<
    Pid,
    { readonly endpoints: readonly string[]; readonly atMs: number }
  >()
  readonly #services = new ServiceWatch()
  readonly #log = new ProblemLog()
  /** The members of each Raft group, remembered in case none of them reports any more. */
  readonly #groups = new Map<string, readonly Pid[]>()
  readonly #agreement: Agreement
  readonly #hosts: Hosts | undefined
  /** Set with `joinCluster`. With a config, only an operator removes a node. */
  readonly #lost: LostInstances | undefined
  /** The node whose messages a page shows unless its user has chosen one. */
  #defaultPid: Pid
  #lastId = 0

  constructor(client: ClusterNode) {
    this.#client = client
    this.#agreement = new Agreement(hasJoined(client))
    this.#hosts = servicesOf(client)?.instance?.hosts
    this.pids = regularPids(client.peers.value).sort((a, b) => a - b)
    this.#lost = hasJoined(client) ? new LostInstances() : undefined
    this.#defaultPid = this.pids[0] ?? 0
  }

  /** Watches the nodes while subscribed, and emits every report. */
  run(): Observable<NodeView> {
    const reports = hasJoined(this.#client) ? watchMembers(this.#client) : watchNodes(this.#client)
    const ticks = interval(STATUS_MS).pipe(tap(() => this.#tick()))
    const goodbyes = watchEvents(this.#client).pipe(
      tap((event) => event.type === 'link' && event.goodbye && this.#lost?.closed(event.pid)),
    )
    const silent = merge(ticks, goodbyes).pipe(ignoreElements())
    return merge(reports.pipe(tap((node) => this.#update(node))), silent)
  }

  /** Returns the node that a user has asked for, or a running one if that is unset or has gone. */
  choose(wanted: Pid | undefined): Pid {
    return wanted !== undefined && this.#nodes.has(wanted) ? wanted : this.#defaultPid
  }

  /**
   * @param wanted a service's key. Defaults to a service with a problem, or else the first provided
   *   service by name
   */
  view(chosen: Pid, wanted: string | null = null): ClusterView {
    const { services } = this.#services
    const provided = services
      .filter(({ side }) => side === 'provider')
      .sort((a, b) => a.name.localeCompare(b.name))
    const key =
      wanted ?? this.#log.present.find(({ service }) => service)?.service ?? provided[0]?.key
    const hosts = this.#hosts?.names()
    return {
      name: this.#client.cluster,
      problems: this.#log.present,
      pastProblems: this.#log.past,
      nodes: this.#sortedNodes()
        .map((node) => ({ ...node, host: hosts?.get(node.pid) }))
        .sort((a, b) => (a.host ?? '').localeCompare(b.host ?? '', 'en', { numeric: true })),
      services,
      service: key === undefined ? undefined : this.#services.detailsOf(key),
      deadLetters: this.#deadLetters,
      history: this.#histories.get('all') ?? [],
      chosen,
      chosenHistory: this.#histories.get(chosen) ?? [],
    }
  }

  #sortedNodes(): NodeView[] {
    return [...this.#nodes.values()].sort((a, b) => a.pid - b.pid)
  }

  #update(node: NodeView): void {
    const { pid, status } = node
    if (status === undefined) this.#recent.delete(pid)
    else {
      const isRecent = ({ atMs }: NodeStatus): boolean =>
        atMs > status.atMs - RECENT_MS + STATUS_MS / 2
      this.#recent.set(pid, [...(this.#recent.get(pid) ?? []).filter(isRecent), status])
    }
    for (const [claimed, endpoints] of status?.claims ?? []) {
      this.#claims.set(claimed, { endpoints, atMs: Date.now() })
    }
    this.#lost?.note(node, Date.now())
    if (node.state === 'removed') {
      this.#nodes.set(pid, { pid, ...LOST })
      for (const ended of this.#lost?.takeEnded(Date.now()) ?? [pid]) this.#delete(ended)
      return
    }
    const shown = status && {
      ...status,
      deadLetters: [],
      services: [],
      calls: [],
      peers: undefined,
    }
    this.#nodes.set(pid, shown ? { ...node, status: shown } : node)
    for (const sample of status?.deadLetters ?? []) {
      this.#deadLetters.unshift({ ...sample, id: ++this.#lastId, atMs: Date.now(), from: pid })
    }
    this.#deadLetters.splice(DEAD_LETTERS_MAX)
  }

  #delete(pid: Pid): void {
    this.#nodes.delete(pid)
    this.#histories.delete(pid)
  }

  #tick(): void {
    const atMs = Date.now()
    for (const pid of this.#lost?.takeEnded(atMs) ?? []) this.#delete(pid)
    if (hasFailed(this.#nodes.get(this.#defaultPid)?.state ?? 'down')) {
      const running = this.#sortedNodes().filter(({ state }) => !hasFailed(state))
      const best = running.find(({ state }) => state === 'up') ?? running[0]
      this.#defaultPid = best?.pid ?? this.#defaultPid
    }
    const add = (key: Pid | 'all', measures: Measures | undefined): void => {
      const points = [...(this.#histories.get(key) ?? []), { atMs, ...measures }]
      this.#histories.set(key, points.slice(-POINTS_MAX))
    }
    for (const { pid, measures } of this.#nodes.values()) add(pid, measures)
    add('all', totalOf([...this.#nodes.values()]))
    this.#services.tick(this.#recent, atMs, atMs - POINTS_MAX * STATUS_MS)
    this.#log.update(this.#findProblems(atMs), atMs)
    this.ticks.next()
  }

  #findProblems(nowMs: number): Problem[] {
    for (const [pid, { atMs }] of this.#claims)
      if (atMs < nowMs - CLAIM_MS) this.#claims.delete(pid)
    const claims = new Map([...this.#claims].map(([pid, { endpoints }]) => [pid, endpoints]))
    const nodes = this.#sortedNodes()
    for (const [name, pids] of this.#groups) {
      if (!pids.some((pid) => hasFailed(this.#nodes.get(pid)?.state))) this.#groups.delete(name)
    }
    for (const { name, pids } of groupsOf(nodes)) this.#groups.set(name, pids)
    const evidence = { nodes, recent: this.#recent, claims, groups: this.#groups, nowMs }
    const observer = { hosts: this.#hosts?.names(), agreement: this.#agreement }
    const problems = allProblems(evidence, this.#services.calls, observer)
    return nodes.every(({ state }) => hasFailed(state)) ? [NO_NODE, ...problems] : problems
  }
}

function totalOf(nodes: readonly NodeView[]): Measures | undefined {
  const all = nodes.flatMap(({ measures }) => measures ?? [])
  if (all.length === 0) return undefined
  const total = (key: 'sent' | 'received' | 'inFlight'): number =>
    all.reduce((sum, one) => sum + one[key], 0)
  const times = roundTrips(nodes.flatMap(({ status }) => status ?? []))
  return { sent: total('sent'), received: total('received'), inFlight: total('inFlight'), ...times }
}

/** Returns whether `joinCluster` chose the client's pid, which means that there is no config. */
function hasJoined(client: ClusterNode): boolean {
  return servicesOf(client)?.hasChosenPid === true
}

/** Emits every report, and the state `removed` when the client has forgotten a member. */
function watchMembers(client: ClusterNode): Observable<NodeView> {
  const watched = new Set<Pid>()
  return client.peers.pipe(
    mergeMap(regularPids),
    filter((pid) => !watched.has(pid)),
    mergeMap((pid) => {
      watched.add(pid)
      return watchNode(client, pid).pipe(
        takeUntil(client.peers.pipe(filter((peers) => !peers.has(pid)))),
        endWith<NodeView, NodeView[]>({ pid, state: 'removed' }),
        finalize(() => watched.delete(pid)),
      )
    }),
  )
}
