/** Takes a node that listens into the cluster, and keeps it there. */
import {
  EMPTY,
  type Observable,
  concat,
  defer,
  filter,
  first,
  ignoreElements,
  last,
  map,
  mergeMap,
  take,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import { shuffled } from '../discovery/shuffled.ts'
import { SourceReports } from '../discovery/source-reports.ts'
import { synced } from '../flow/one-of.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { type HostEndpoint, formatEndpoint } from '../model/endpoint.ts'
import type { Peer } from '../model/peer.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { internalsOf } from '../node/node-internals.ts'
import { discoveringNodeOf } from '../ports/discovering-node.ts'
import type { Environment } from '../ports/environment.ts'
import { AskQueue } from './ask-queue.ts'
import { Introductions, type Twin } from './introductions.ts'
import type { JoinSettings } from './join-options.ts'
import { isClient } from './pids.ts'
import { Roster } from './roster.ts'
import { type Failure, type Round, Search } from './search.ts'

const POLL_MS = 20
/** A stale address in DNS may never answer. Once a member has, the others get this long. */
const STRAGGLERS_MS = 500
/** How long the links to all members may take, once one member is connected. */
const LINKS_MS = 5_000
const WARN_MS = 3_000
/** Handshakes take seconds on a machine that starts many processes at once. */
const CONNECT_WARN_MS = 10_000
/** Processes that start together find each other within this time. */
const ALONE_MS = 2_000
const TIMEOUT_MS = 60_000
/** CoreDNS caches for 30 s, and the next look-up comes within 5 s. */
const STALE_DNS_MS = 35_000
const CLIENT_TIMEOUT_MS = 8_000
/** Many routers do not pass a connection to a mapped port back inside. */
const OWN_ENDPOINT_MS = 1_000
/** A twin that is still joining has given way by then. */
const TWIN_MS = 3_000
const ASKED_AGAIN_MAX = 3
const FAILURES_NAMED_MAX = 3

/** The cause of the error of a node that has found another process with its pid. */
export class PidTaken extends Error {}

/** The place of one node in the cluster, until the node closes. */
export class Membership {
  readonly #node: ClusterNode
  readonly #own: HostEndpoint
  readonly #settings: JoinSettings
  readonly #environment: Environment
  readonly #roster: Roster
  readonly #introductions: Introductions
  readonly #search: Search
  readonly #reports: Readonly<Record<'refusals' | 'waits', SourceReports>>
  readonly #startMs: number
  #round: Round | undefined
  /** When the node first had a member among its peers. */
  #metMs: number | undefined
  #twin: (Twin & { readonly sinceMs: number }) | undefined

  constructor(node: ClusterNode, own: HostEndpoint, settings: JoinSettings, env: Environment) {
    const roster = new Roster(node, settings.isPermanent)
    const introductions = new Introductions(node, formatEndpoint(own), roster, env)
    const reports = (): SourceReports => new SourceReports(discoveringNodeOf(node.peers))
    this.#node = node
    this.#own = own
    this.#settings = settings
    this.#environment = env
    this.#roster = roster
    this.#introductions = introductions
    this.#search = new Search({ node, own, settings, environment: env, roster, introductions })
    this.#reports = { refusals: reports(), waits: reports() }
    this.#startMs = env.monotonicMs()
  }

  /** Takes the question of another process. @returns why it is refused, if so */
  onAsker(asker: Peer): string | undefined {
    return this.#introductions.onAsker(asker)
  }

  /** Starts, and emits once the node can call the members and knows their services. */
  join(): Observable<void> {
    this.#start()
    const { scheduler, random } = this.#environment
    const ready = timer(0, POLL_MS, scheduler).pipe(first(() => this.#isReady()))
    // Members that were joining too may have learnt of others since their first answer.
    const askedAgain = defer(() => shuffled(this.#roster.members, random)).pipe(
      filter(({ pid }) => this.#roster.isPresent(pid)),
      take(ASKED_AGAIN_MAX),
      mergeMap(({ endpoint }) => this.#introductions.ask(endpoint)),
      takeUntil(timer(STRAGGLERS_MS, scheduler)),
    )
    return concat(ready, askedAgain, ready, synced(this.#node)).pipe(
      last(),
      map(() => {
        this.#refuseTwin()
        this.#introductions.hasJoined = true
      }),
    )
  }

  #start(): void {
    const [roster, introductions, search] = [this.#roster, this.#introductions, this.#search]
    const { running } = introductions
    const { scheduler } = this.#environment
    const forgetting = roster.start(this.#environment, this.#settings.graceMs)
    this.#node.closed.subscribe(() => forgetting.unsubscribe())
    this.#node.closing.subscribe(() => running.unsubscribe())
    running.add(introductions.twins.subscribe((twin) => this.#onTwin(twin)))
    running.add(roster.lost.subscribe(({ endpoint }) => search.keepAsking(endpoint)))
    const doubts = new AskQueue(({ pid, endpoint }) =>
      roster.isPresent(pid) || !roster.peers.has(pid)
        ? EMPTY
        : introductions
            .ask(endpoint)
            .pipe(tap(({ type }) => type === 'closed' && roster.portClosed(pid))),
    )
    running.add(doubts.running)
    running.add(roster.doubted.subscribe((peer) => doubts.add(peer)))
    // Binding proves nothing about a mapped port: it may lead to another process.
    const ownEndpoint = this.#settings.endpoint
      ? introductions.ask(formatEndpoint(this.#own))
      : EMPTY
    const checked = ownEndpoint.pipe(takeUntil(timer(OWN_ENDPOINT_MS, scheduler)), ignoreElements())
    const rounds = defer(() => (this.#twin === undefined ? search.rounds() : EMPTY))
    running.add(concat(checked, rounds).subscribe((round) => this.#onRound(round)))
  }

  #onRound(round: Round): void {
    // This host is scanned only in the first round, whose result the join still needs.
    this.#round = { ...round, neighbours: (this.#round ?? round).neighbours }
    const { refusals, waits } = this.#reports
    const refused = refusalsAmong([...round.listed, ...round.neighbours])
    if (refused.length > 0 && this.#fatalRefusal() === undefined) {
      refusals.failed(this.#turnedAway(refused), 'refused')
    }
    if (this.#roster.members.length > 0) this.#metMs ??= this.#nowMs()
    const isLate = this.#nowMs() - this.#startMs >= ALONE_MS
    if (this.#metMs !== undefined || !isLate || !this.#introductions.hasJoined) return
    if (round.listed.length === refusalsAmong(round.listed).length) return
    const message = `node ${this.#node.pid} is running alone because it could not reach any other member: ${describeFailures(round.listed)}`
    waits.failed(new ClusterError('NO_ANSWER', message), 'alone')
  }

  /** @throws ClusterError if the node cannot join */
  #isReady(): boolean {
    this.#refuseTwin()
    const refusal = this.#fatalRefusal()
    if (refusal !== undefined) throw refusal
    const nowMs = this.#nowMs()
    if (this.#roster.members.length > 0) this.#metMs ??= nowMs
    const sinceMetMs = nowMs - (this.#metMs ?? nowMs)
    if (this.#round === undefined && sinceMetMs < STRAGGLERS_MS) return false
    const { hasCalled } = internalsOf(this.#node)
    const links = [...this.#node.links.value].filter(([, one]) => !one.occasional && !one.goodbye)
    const connected = links.filter(([pid, { state }]) => state === 'up' && hasCalled(pid)).length
    const obstacle = this.#obstacle(links.length, connected)
    if (obstacle === undefined) {
      return (this.#introductions.isIdle && connected === links.length) || sinceMetMs >= LINKS_MS
    }
    const { pid, cluster } = this.#node
    const waitedMs = nowMs - this.#startMs
    if (waitedMs >= (isClient(pid) ? CLIENT_TIMEOUT_MS : TIMEOUT_MS)) {
      throw new ClusterError('NOT_READY', `node ${pid} could not join "${cluster}": ${obstacle}`)
    }
    const isConnecting = links.length > 0 && connected === 0
    if (isConnecting ? sinceMetMs < CONNECT_WARN_MS : waitedMs < WARN_MS) return false
    const waiting = new ClusterError(
      'NOT_READY',
      `node ${pid} is waiting to join "${cluster}": ${obstacle}`,
    )
    this.#reports.waits.failed(waiting, isConnecting ? 'connecting' : 'waiting')
    return false
  }

  /** Returns what keeps the node from starting, if anything. */
  #obstacle(members: number, connected: number): string | undefined {
    const { listed = [], neighbours = [], isDnsStale = false } = this.#round ?? {}
    const contested = [...listed, ...neighbours].filter(({ type }) => type === 'contested')
    const { minPeers, dns } = this.#settings
    if (members === 0 && contested.length > 0) return describeFailures(contested)
    if (members > 0 && connected === 0) {
      const problem = `no member has connected to this node at ${formatEndpoint(this.#own)}`
      return `${problem}. Open that port, or correct the host or endpoint option`
    }
    const mayBeCached = isDnsStale && this.#nowMs() - this.#startMs < STALE_DNS_MS
    if (members === 0 && listed.length > 0 && mayBeCached && minPeers === undefined) {
      const problem = `the DNS name "${dns}" does not list ${this.#own.host} yet`
      return `${problem}, and none of the listed addresses responds`
    }
    if (connected >= (minPeers ?? 0)) return undefined
    const failures = listed.length === 0 ? '' : `; ${describeFailures(listed)}`
    return `too few peers are connected (${connected}, but minPeers is ${minPeers})${failures}`
  }

  /** Returns the error of a node that is still joining, and that only meets refusals. */
  #fatalRefusal(): ClusterError | undefined {
    if (this.#introductions.hasJoined || this.#round === undefined) return undefined
    if (this.#roster.members.length > 0 || this.#settings.minPeers !== undefined) return undefined
    const { listed, neighbours } = this.#round
    const { pid, cluster } = this.#node
    const refused = refusalsAmong(isClient(pid) ? [...listed, ...neighbours] : listed)
    if (refused.length > 0) return this.#turnedAway(refused)
    if (!isClient(pid) || !this.#introductions.isIdle) return undefined
    const { port, portCount } = this.#settings
    const ports = `no member is listening on ports ${port} to ${port + portCount - 1} of this host`
    const reason = listed.length > 0 ? describeFailures(listed) : ports
    return new ClusterError('NO_ANSWER', `cannot reach the cluster "${cluster}": ${reason}`)
  }

  #turnedAway(refused: readonly Failure[]): ClusterError {
    const { pid, cluster } = this.#node
    const advice =
      'Give all members the same cluster name and secret, and give other clusters a different port'
    const message = `node ${pid} of "${cluster}" was turned away: ${describeFailures(refused)}`
    return new ClusterError('NOT_ADMITTED', `${message}. ${advice}`)
  }

  /** @throws ClusterError if another process has the pid of this node */
  #refuseTwin(): void {
    if (this.#twin === undefined) return
    const { endpoint } = this.#twin
    if (endpoint === formatEndpoint(this.#own)) {
      const advice = 'give each process its own endpoint'
      throw new ClusterError(
        'ADDRESS_IN_USE',
        `another process already joined at ${endpoint}: ${advice}`,
      )
    }
    const problem = `the process at ${endpoint} already has pid ${this.#node.pid}`
    const message = `${problem}: stop that process, or give this one a different pid`
    throw new ClusterError('NOT_ADMITTED', message, { cause: new PidTaken() })
  }

  /** Two that have joined apart cannot change their pids. The one that sorts last closes. */
  #onTwin(twin: Twin): void {
    const node = this.#node
    const own = formatEndpoint(this.#own)
    const isNew =
      this.#twin?.endpoint !== twin.endpoint || this.#twin.incarnation !== twin.incarnation
    if (isNew) this.#twin = { ...twin, sinceMs: this.#nowMs() }
    if (!this.#introductions.hasJoined) return
    if (isNew) this.#reports.waits.pidTaken(node.pid, [own, twin.endpoint])
    if (`${own} ${node.incarnation}` < `${twin.endpoint} ${twin.incarnation}`) return
    this.#search.keepAsking(twin.endpoint)
    if (this.#nowMs() - (this.#twin?.sinceMs ?? Infinity) < TWIN_MS) return
    const problem = `node ${node.pid} is closing because the process at ${twin.endpoint} has the same pid`
    this.#environment.warn?.(
      `${problem}: restart this process, and change its pid option if it has one`,
    )
    void node.close()
  }

  #nowMs(): number {
    return this.#environment.monotonicMs()
  }
}

function refusalsAmong(failures: readonly Failure[]): readonly Failure[] {
  return failures.filter(({ type }) => type === 'refused')
}

function describeFailures(failures: readonly Failure[]): string {
  const named = failures
    .slice(0, FAILURES_NAMED_MAX)
    .map(({ endpoint, reason }) => (reason.includes(endpoint) ? reason : `${endpoint} (${reason})`))
  const others = failures.length - named.length
  return `${named.join(', ')}${others > 0 ? ` and ${others} more` : ''}`
}
