/** Asks other processes for their members, and answers those that ask. */
import { EMPTY, type Observable, Subject, Subscription, catchError, defer, finalize } from 'rxjs'
import { filter, map, of, retry, share, tap, throwError, timer, toArray } from 'rxjs'
import type { SystemError } from '../../common/base/system-error.ts'
import { endpointError, formatEndpoint, transportOf } from '../../common/model/endpoint.ts'
import type { ClusterError } from '../../common/model/cluster-error.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Peer } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Greeter } from '../../node/admission/admissions.ts'
import type { Answer } from '../../node/admission/ask-members.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { Hosts } from '../../common/ports/instance-view.ts'
import { AskQueue } from './ask-queue.ts'
import type { JoinSettings } from './join-options.ts'
import type { OwnPlace } from './own-place.ts'
import { isClient } from './pids.ts'
import {
  type Lead,
  type Profile,
  describeApart,
  isApart,
  parseProfile,
  profileOf,
} from './profile.ts'
import type { Roster } from './roster.ts'

/** A process that stops, or is overloaded, ends a handshake as one with another secret does. */
const REFUSAL_RETRIES = 3
const REFUSAL_RETRY_MS = 300
/** No member runs there: the port is closed, the name does not exist, or another program answers. */
const CLOSED_CODES = new Set(['ECONNREFUSED', 'ENOTFOUND', 'EBADMSG'])

/** The result of asking one endpoint. */
export type Outcome = { readonly endpoint: string } & (
  | { readonly type: 'answered'; readonly pid: Pid }
  /**
   * `contested`: the listener has this node's pid, or knows it at another endpoint.
   * `apart`: it has this cluster's name and secret, but belongs to another group.
   */
  | {
      readonly type: 'closed' | 'silent' | 'refused' | 'contested' | 'apart'
      readonly reason: string
      /** Whether the refusal was a bare hang-up over TLS, as from the proxy of a process that is starting. */
      readonly isHangUp?: boolean | undefined
    }
)

/** An endpoint that has brought no peer. */
export type Failure = Exclude<Outcome, { readonly type: 'answered' }>

/** Another live process with the pid of this node. */
export interface Twin {
  readonly endpoint: string
  readonly incarnation: Incarnation | undefined
}

export interface IntroductionParts {
  readonly node: ClusterNode
  readonly place: OwnPlace
  readonly settings: JoinSettings
  readonly environment: Environment
  readonly roster: Roster
  /** The name of this machine; a simulated one has none. */
  readonly hostName?: string | undefined
}

/** The dependencies that a search shares with its listing, port scan and lost peers. */
export interface SearchParts extends IntroductionParts {
  readonly introductions: Introductions
  /** Whether this host is scanned even if members are found on other hosts. */
  readonly expectsNeighbours: boolean
}

/** Makes a node and the processes that it hears of peers of each other. */
export class Introductions implements Greeter {
  /** Emits whenever a twin has answered. */
  readonly twins: Subject<Twin> = new Subject()
  /** Emits when the phase of the node may have changed. */
  readonly changes: Subject<void> = new Subject()
  /** Emits the DNS name of each process that is a peer and has another name than this node. */
  readonly otherNames: Subject<string> = new Subject()
  /** Emits the endpoint of every question, when it is asked. */
  readonly asked: Subject<string> = new Subject()
  /** Emits the outcome of every question. */
  readonly outcomes: Subject<Outcome> = new Subject()
  /** Emits each process that a member has a link to, and this node has not. */
  readonly heardOf: Subject<Peer> = new Subject()
  /** Emits each endpoint whose process has said goodbye to a member, and is no peer of this node. */
  readonly heardLeft: Subject<string> = new Subject()
  readonly hosts = new Hosts()
  /** Owns the questions that no caller waits for. */
  readonly running: Subscription = new Subscription()
  /** Whether `joinCluster` has returned the node. */
  hasJoined = false
  /** Whether a member had joined already, and so is more than another newcomer. */
  hasMetCluster = false
  /** How often a process with this node's pid and endpoint has asked this node. */
  #ownQuestions = 0
  readonly #node: ClusterNode
  readonly #place: OwnPlace
  readonly #settings: JoinSettings
  readonly #hostName: string | undefined
  readonly #roster: Roster
  readonly #environment: Environment
  readonly #asking = new Map<string, Observable<Outcome>>()
  readonly #named = new AskQueue((peer) => (this.#isNews(peer) ? this.ask(peer.endpoint) : EMPTY))

  constructor({ node, place, settings, roster, environment, hostName }: IntroductionParts) {
    this.#node = node
    this.#place = place
    this.#settings = settings
    this.#hostName = hostName
    if (!isClient(node.pid)) this.hosts.add({ pid: node.pid, endpoint: this.endpoint }, hostName)
    this.#roster = roster
    this.#environment = environment
    this.running.add(this.#named.running)
    node.closing.subscribe(() => this.running.unsubscribe())
  }

  get endpoint(): string {
    return formatEndpoint(this.#place.endpoint)
  }

  /** Whether every member that an answer has named has been asked. */
  get isIdle(): boolean {
    return this.#named.isEmpty
  }

  /** Takes the question of another process. @returns why it is refused, if so */
  onAsker(asker: Peer, text: string | undefined): string | undefined {
    const { pid } = this.#node
    const profile = parseProfile(text)
    if (this.#isApart(asker, profile)) return undefined
    if (asker.pid === pid) {
      if (this.#place.has(asker.endpoint)) this.#ownQuestions++
      // Only the twin that would give way asks back, or the two would never stop.
      if (asker.endpoint < this.#place.endpointFor(asker.endpoint)) this.#follow([asker])
    } else if (this.#roster.isPermanent(pid) && !this.hasJoined) {
      // A session would supersede any running process with this pid, so ask for one first.
      this.#follow([asker])
    } else if (!isClient(pid) || !isClient(asker.pid)) return this.#add(asker, profile)
    return undefined
  }

  profileFor(asker: Peer, text: string): string {
    if (this.#isApart(asker, parseProfile(text))) return this.#ownProfile({ verdict: 'apart' })
    const isPeer = this.#roster.peers.get(asker.pid)?.endpoint === asker.endpoint
    const left = this.#roster.departed
    return this.#ownProfile({
      ...(isPeer && { verdict: 'peer' }),
      ...(left.length > 0 && { left }),
    })
  }

  /**
   * Asks an endpoint, and then the unknown members that it names. Emits once, and never errors.
   *
   * @param lead undefined for an endpoint that is listed, or that a member has named
   */
  ask(endpoint: string, lead?: Lead): Observable<Outcome> {
    const key = `${endpoint} ${lead?.lead}`
    return defer(() => {
      const asking =
        this.#asking.get(key) ??
        this.#askNow(endpoint, lead).pipe(
          finalize(() => {
            this.#asking.delete(key)
            this.changes.next()
          }),
          share(),
        )
      this.#asking.set(key, asking)
      return asking
    })
  }

  askIfUnknown(endpoint: string, lead?: Lead): Observable<Outcome> {
    return this.isKnown(endpoint) ? EMPTY : this.ask(endpoint, lead)
  }

  /** Returns whether an endpoint is that of this node or of a member. */
  isKnown(endpoint: string): boolean {
    return (
      this.#place.has(endpoint) || this.#roster.members.some((one) => one.endpoint === endpoint)
    )
  }

  /** Returns whether the process at an endpoint may be answering a question of this node now. */
  isExpected(endpoint: string): boolean {
    // A newcomer asks seeds by their names, and is called in place of its predecessor.
    return !this.hasJoined || [...this.#asking.keys()].some((key) => key.startsWith(`${endpoint} `))
  }

  /** Asks a peer: over its link, or else as a process that may have been replaced meanwhile. */
  askPeer({ pid, endpoint }: Peer): Observable<Outcome> {
    const incarnation = internalsOf(this.#node).incarnationOf(pid)
    return this.#askNow(endpoint, { lead: 'remembered', incarnation }, pid)
  }

  #askNow(endpoint: string, lead: Lead | undefined, peer?: Pid): Observable<Outcome> {
    const { scheduler } = this.#environment
    const ownQuestions = this.#ownQuestions
    const delay = (error: ClusterError): Observable<unknown> =>
      isRefusal(error) ? timer(REFUSAL_RETRY_MS, scheduler) : throwError(() => error)
    const profile = this.#ownProfile(lead ?? {})
    const greeting = { endpoint: this.#place.endpointFor(endpoint), profile }
    this.asked.next(endpoint)
    return internalsOf(this.#node)
      .ask(endpoint, greeting, peer)
      .pipe(
        retry({ count: REFUSAL_RETRIES, delay }),
        map((answer) => this.#onAnswer(endpoint, lead, answer, this.#ownQuestions > ownQuestions)),
        catchError((error: ClusterError) => {
          const unreached = CLOSED_CODES.has(causeCodeOf(error)) ? 'closed' : 'silent'
          const type = isRefusal(error) ? 'refused' : unreached
          const { isHangUp } = (error.cause ?? {}) as Partial<SystemError>
          return of<Outcome>({ type, endpoint, reason: reasonOf(error, endpoint), isHangUp })
        }),
        tap((outcome) => this.outcomes.next(outcome)),
      )
  }

  get #profile(): Omit<Profile, 'hasJoined'> {
    return { ...profileOf(this.#settings), host: this.#hostName }
  }

  #ownProfile(more: Partial<Profile>): string {
    return JSON.stringify({ ...this.#profile, hasJoined: this.hasJoined, ...more })
  }

  #isApart({ pid, endpoint }: Peer, profile: Profile | undefined): boolean {
    if (profile === undefined || !isApart(profile, this.#profile, this.#node.incarnation))
      return false
    return !this.#roster.isPresent(pid) || this.#roster.peers.get(pid)?.endpoint !== endpoint
  }

  /** @returns why the process cannot be a peer, if so */
  #add(peer: Peer, profile: Profile | undefined): string | undefined {
    const problem = this.#roster.add(peer, this.#hasMoved(peer))
    if (problem !== undefined || isClient(peer.pid)) return problem
    this.hosts.add(peer, profile?.host)
    this.hasMetCluster ||= profile?.hasJoined !== false
    const { dns } = this.#profile
    if (dns && profile?.dns && profile.dns !== dns) this.otherNames.next(profile.dns)
    return undefined
  }

  /**
   * Returns whether a peer on this machine has moved as this node has. Its link stays up at the former
   * address, which other machines may not reach. With a permanent pid, it could be a twin instead.
   */
  #hasMoved({ pid, endpoint }: Peer): boolean {
    const known = this.#roster.peers.get(pid)?.endpoint
    if (known === undefined || this.#roster.isPermanent(pid)) return false
    return this.#place.hasMovedAlike(known, endpoint)
  }

  /** @param wasAsked whether the question reached this node: only ZeroMQ keys name an incarnation */
  #onAnswer(endpoint: string, lead: Lead | undefined, answer: Answer, wasAsked: boolean): Outcome {
    const { pid } = this.#node
    const { members, incarnation } = answer
    const [listener, ...others] = members
    const profile = parseProfile(answer.profile)
    if (listener === undefined) return { type: 'refused', endpoint, reason: 'it lists no members' }
    if (profile?.verdict === 'apart') {
      return { type: 'apart', endpoint, reason: describeApart(lead, this.#profile, profile) }
    }
    if (listener.pid === pid) {
      const isSameProcess =
        incarnation === undefined ? wasAsked : incarnation === this.#node.incarnation
      if (isSameProcess && this.#place.has(listener.endpoint)) {
        return { type: 'answered', endpoint, pid }
      }
      this.twins.next({ endpoint: listener.endpoint, incarnation })
      return { type: 'contested', endpoint, reason: `it also has pid ${pid}` }
    }
    const rival = others.find((one) => one.pid === pid && !this.#place.has(one.endpoint))
    if (rival !== undefined) {
      this.#follow([rival])
      const reason = `it reports that pid ${pid} is already in use at ${rival.endpoint}`
      return { type: 'contested', endpoint, reason }
    }
    const add = (): string | undefined =>
      isClient(listener.pid) ? undefined : this.#add(listener, profile)
    const problem = profile?.verdict === 'peer' ? answer.withConnection(add) : add()
    if (problem !== undefined) return { type: 'refused', endpoint, reason: problem }
    for (const left of profile?.left ?? []) {
      this.#roster.hasLeft(left)
      if (!this.isKnown(left)) this.heardLeft.next(left)
    }
    for (const other of others) if (this.#isNews(other)) this.heardOf.next(other)
    this.#follow(others)
    return { type: 'answered', endpoint, pid: listener.pid }
  }

  /** Hearsay alone adds no peer: members that ask each other would never forget one. */
  #follow(named: readonly Peer[]): void {
    for (const peer of named) if (this.#isNews(peer)) this.#named.add(peer)
  }

  #isNews({ pid, endpoint }: Peer): boolean {
    if (this.#roster.isPresent(pid) || internalsOf(this.#node).peers.wasRemoved(pid)) return false
    return !this.#place.has(endpoint) && endpointError(endpoint, 'connect') === undefined
  }
}

function isRefusal(error: ClusterError): boolean {
  return error.code === 'NOT_ADMITTED' || ['EPIPE', 'EPROTO'].includes(causeCodeOf(error))
}

function causeCodeOf({ cause }: ClusterError): string {
  return String((cause as { readonly code?: string } | undefined)?.code)
}

function reasonOf(error: ClusterError, endpoint: string): string {
  const isVague = causeCodeOf(error) === 'EPIPE' && transportOf(endpoint) === 'zmq'
  if (!isVague) return error.message.split(`${endpoint}: `).at(-1) as string
  return (
    'it ended the handshake, which means that it has a different secret or cluster name, ' +
    'uses tls://, is a proxy behind which no process listens, or is not an rx-cluster node'
  )
}

/** Collects the outcomes that have brought no peer. */
export function failures(): (outcomes: Observable<Outcome>) => Observable<Failure[]> {
  return (outcomes) =>
    outcomes.pipe(
      filter((outcome) => outcome.type !== 'answered'),
      toArray(),
    )
}
