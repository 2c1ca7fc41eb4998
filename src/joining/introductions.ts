/** Asks other processes for their members, and answers those that ask. */
import { EMPTY, type Observable, Subject, Subscription, catchError, defer, finalize } from 'rxjs'
import { map, of, retry, share, tap, throwError, timer } from 'rxjs'
import { endpointError, transportOf } from '../model/endpoint.ts'
import type { ClusterError } from '../model/cluster-error.ts'
import type { Incarnation } from '../model/envelope.ts'
import type { Peer } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { Answer } from '../node/admission/ask-members.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { internalsOf } from '../node/node-internals.ts'
import type { Environment } from '../ports/environment.ts'
import { AskQueue } from './ask-queue.ts'
import { isClient } from './pids.ts'
import type { Roster } from './roster.ts'

/** A process that stops, or is overloaded, ends a handshake as one with another secret does. */
const REFUSAL_RETRIES = 3
const REFUSAL_RETRY_MS = 300
/** An attempt that fails sooner has met a closed port, and not a silent host. */
const CLOSED_PORT_MS = 1_000

/** What has come of asking one endpoint. */
export type Outcome = { readonly endpoint: string } & (
  | { readonly type: 'answered'; readonly pid: Pid }
  /** `contested`: the listener has this node's pid, or knows it at another endpoint. */
  | { readonly type: 'closed' | 'silent' | 'refused' | 'contested'; readonly reason: string }
)

/** Another live process with the pid of this node. */
export interface Twin {
  readonly endpoint: string
  readonly incarnation: Incarnation | undefined
}

/** Makes a node and the processes that it hears of peers of each other. */
export class Introductions {
  /** Emits whenever a twin has answered. */
  readonly twins: Subject<Twin> = new Subject()
  /** Emits when the phase of the node may have changed. */
  readonly changes: Subject<void> = new Subject()
  /** Owns the questions that no caller waits for. */
  readonly running: Subscription = new Subscription()
  /** Whether `joinCluster` has returned the node. */
  hasJoined = false
  /** How often a process with this node's pid and endpoint has asked it. */
  #ownQuestions = 0
  readonly #node: ClusterNode
  readonly #endpoint: string
  readonly #roster: Roster
  readonly #environment: Environment
  readonly #asking = new Map<string, Observable<Outcome>>()
  readonly #named = new AskQueue((peer) => (this.#isNews(peer) ? this.ask(peer.endpoint) : EMPTY))

  constructor(node: ClusterNode, endpoint: string, roster: Roster, environment: Environment) {
    this.#node = node
    this.#endpoint = endpoint
    this.#roster = roster
    this.#environment = environment
    const doubts = new AskQueue(({ pid, endpoint }) =>
      roster.isPresent(pid) || !roster.peers.has(pid)
        ? EMPTY
        : this.ask(endpoint).pipe(tap(({ type }) => type === 'closed' && roster.portClosed(pid))),
    )
    this.running.add(this.#named.running)
    this.running.add(doubts.running)
    this.running.add(roster.doubted.subscribe((peer) => doubts.add(peer)))
    node.closing.subscribe(() => this.running.unsubscribe())
  }

  /** Whether every member that an answer has named has been asked. */
  get isIdle(): boolean {
    return this.#named.isEmpty
  }

  /** Takes the question of another process. @returns why it is refused, if so */
  onAsker(asker: Peer): string | undefined {
    const { pid } = this.#node
    if (asker.pid === pid) {
      if (asker.endpoint === this.#endpoint) this.#ownQuestions++
      // Only the one that would give way asks back, or the two would never stop.
      if (asker.endpoint < this.#endpoint) this.#follow([asker])
    } else if (this.#roster.isPermanent(pid) && !this.hasJoined) {
      // A session would supersede a running process with this pid. The asker's answer names that.
      this.#follow([asker])
    } else if (!isClient(pid) || !isClient(asker.pid)) return this.#roster.add(asker)
    return undefined
  }

  /** Asks an endpoint, and then the unknown members that it names. Emits once, and never errors. */
  ask(endpoint: string): Observable<Outcome> {
    return defer(() => {
      const asking =
        this.#asking.get(endpoint) ??
        this.#askNow(endpoint).pipe(
          finalize(() => {
            this.#asking.delete(endpoint)
            this.changes.next()
          }),
          share(),
        )
      this.#asking.set(endpoint, asking)
      return asking
    })
  }

  #askNow(endpoint: string): Observable<Outcome> {
    const { monotonicMs, scheduler } = this.#environment
    const startMs = monotonicMs()
    const ownQuestions = this.#ownQuestions
    const delay = (error: ClusterError): Observable<unknown> =>
      isRefusal(error) ? timer(REFUSAL_RETRY_MS, scheduler) : throwError(() => error)
    return internalsOf(this.#node)
      .ask(endpoint)
      .pipe(
        retry({ count: REFUSAL_RETRIES, delay }),
        map((answer) => this.#onAnswer(endpoint, answer, this.#ownQuestions > ownQuestions)),
        catchError((error: ClusterError) => {
          const unreached = monotonicMs() - startMs < CLOSED_PORT_MS ? 'closed' : 'silent'
          const type = isRefusal(error) ? 'refused' : unreached
          return of<Outcome>({ type, endpoint, reason: reasonOf(error, endpoint) })
        }),
      )
  }

  /** @param wasAsked whether the question reached this node: only ZeroMQ keys name an incarnation */
  #onAnswer(endpoint: string, { members, incarnation }: Answer, wasAsked: boolean): Outcome {
    const { pid } = this.#node
    const [listener, ...others] = members
    if (listener === undefined) return { type: 'refused', endpoint, reason: 'it lists no members' }
    if (listener.pid === pid) {
      const isSameProcess =
        incarnation === undefined ? wasAsked : incarnation === this.#node.incarnation
      if (isSameProcess && listener.endpoint === this.#endpoint) {
        return { type: 'answered', endpoint, pid }
      }
      this.twins.next({ endpoint: listener.endpoint, incarnation })
      return { type: 'contested', endpoint, reason: `it also has pid ${pid}` }
    }
    const rival = others.find((one) => one.pid === pid && one.endpoint !== this.#endpoint)
    if (rival !== undefined) {
      this.#follow([rival])
      const reason = `it reports that pid ${pid} is already in use at ${rival.endpoint}`
      return { type: 'contested', endpoint, reason }
    }
    const problem = isClient(listener.pid) ? undefined : this.#roster.add(listener)
    if (problem !== undefined) return { type: 'refused', endpoint, reason: problem }
    this.#follow(others)
    return { type: 'answered', endpoint, pid: listener.pid }
  }

  /** Hearsay alone adds no peer: members that ask each other would never forget one. */
  #follow(named: readonly Peer[]): void {
    for (const peer of named) if (this.#isNews(peer)) this.#named.add(peer)
  }

  #isNews({ pid, endpoint }: Peer): boolean {
    if (this.#roster.isPresent(pid) || internalsOf(this.#node).peers.wasRemoved(pid)) return false
    return endpoint !== this.#endpoint && endpointError(endpoint, 'connect') === undefined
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
    'uses tls://, or is not an rx-cluster node'
  )
}
