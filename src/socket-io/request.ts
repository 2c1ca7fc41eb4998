/**
 * A request to the other servers. It replaces the base class's requests, which end when their
 * adapter closes, and do not notice a server that leaves between being counted and being asked.
 */
import { Subscription, timer } from 'rxjs'
import * as base from 'socket.io-adapter'
import type { Pid } from '../common/model/pid.ts'
import { defaultScheduler } from '../common/runtime/system.ts'
import type { KnownServers } from './known-servers.ts'

/** An adapter's description of a request: its origin, its timeout and its callbacks. */
export interface RequestSpec {
  readonly nsp: string
  readonly uid: base.ServerId
  readonly timeoutMs: number
  /**
   * Whether to keep waiting, until the timeout, for a server that is lost after the request was
   * sent.
   */
  readonly outlastsLoss: boolean
  readonly onResponse: (response: base.ClusterResponse) => void
  /**
   * Called synchronously, so that later messages from the last server cannot overtake its answer.
   */
  readonly onEnded: (outcome: Outcome) => void
}

/** How a request has ended. */
export interface Outcome {
  /** Whether the request timed out, or this node closed, before all answers arrived. */
  readonly isPartial: boolean
  /** Set if answers are missing at the timeout, or at the close of the node. */
  readonly error?: Error
}

/** Collects the responses to one request. */
export class Request {
  readonly spec: RequestSpec
  /** Closed when the request has ended. */
  readonly lifetime: Subscription = new Subscription()
  readonly #servers: KnownServers
  readonly #onEnded: (outcome: Outcome) => void
  readonly #startMs = defaultScheduler.now()
  /** The servers whose links were down when the request was sent. */
  #unreached: readonly base.ServerId[] = []
  /** The servers whose answers are still awaited. Undefined until the request is sent. */
  #missing: Set<base.ServerId> | undefined
  /** The servers in `#missing` that are lost. */
  readonly #lost = new Set<base.ServerId>()
  /** The number of outstanding acknowledgements from the clients of other servers. */
  #owed = 0
  /**
   * The outstanding acknowledgements per server. Servers that have none, or have closed, are
   * omitted.
   */
  readonly #owedBy = new Map<base.ServerId, { readonly pid: Pid; readonly count: number }>()

  constructor(spec: RequestSpec, servers: KnownServers, onEnded: (outcome: Outcome) => void) {
    this.spec = spec
    this.#servers = servers
    this.#onEnded = onEnded
    this.lifetime.add(timer(spec.timeoutMs, defaultScheduler).subscribe(() => this.#onTimeout()))
  }

  get isSent(): boolean {
    return this.#missing !== undefined || this.lifetime.closed
  }

  /**
   * Returns whether all outstanding answers are from lost or closed servers. A closing node does
   * not wait for those.
   */
  isStranded(hasLeft: (pid: Pid) => boolean): boolean {
    if (this.#missing?.size !== this.#lost.size) return false
    return [...this.#owedBy.values()].every(({ pid }) => hasLeft(pid))
  }

  sentTo(servers: readonly base.ServerId[]): void {
    this.#missing = new Set(servers)
    this.#unreached = this.#servers.brokenIn(this.spec.nsp)
    if (this.#unreached.length > 0) this.waitOutBreaks()
    this.#check()
  }

  /**
   * Treats servers whose links are still down at half of the timeout as lost, so that the request
   * can succeed without them.
   */
  waitOutBreaks(): void {
    const leftMs = this.spec.timeoutMs / 2 - Math.max(0, defaultScheduler.now() - this.#startMs)
    if (leftMs <= 0) return this.stopAwaitingBroken()
    this.lifetime.add(timer(leftMs, defaultScheduler).subscribe(() => this.stopAwaitingBroken()))
  }

  stopAwaitingBroken(): void {
    for (const uid of this.#servers.brokenIn(this.spec.nsp)) this.stopAwaiting(uid, true)
  }

  receive(pid: Pid, response: base.ClusterResponse): void {
    if (response.type === base.MessageType.BROADCAST_CLIENT_COUNT)
      this.#owe(pid, response.uid, response.data.clientCount)
    if (response.type === base.MessageType.BROADCAST_ACK) this.#owe(pid, response.uid, -1)
    this.spec.onResponse(response)
    this.#stopAwaiting(response.uid)
  }

  /**
   * Stops waiting for a server. With `outlastsLoss`, a server that is lost after the send is only
   * marked as lost.
   */
  stopAwaiting(uid: base.ServerId, isLost: boolean): void {
    if (isLost && this.spec.outlastsLoss && !this.#unreached.includes(uid)) {
      if (this.#missing?.has(uid)) this.#lost.add(uid)
      return
    }
    this.#owedBy.delete(uid)
    this.#stopAwaiting(uid)
  }

  fail(error: Error): void {
    this.#end({ isPartial: true, error })
  }

  #owe(pid: Pid, uid: base.ServerId, change: number): void {
    this.#owed += change
    const count = (this.#owedBy.get(uid)?.count ?? 0) + change
    if (count > 0) this.#owedBy.set(uid, { pid, count })
    else this.#owedBy.delete(uid)
  }

  #stopAwaiting(uid: base.ServerId): void {
    this.#missing?.delete(uid)
    this.#lost.delete(uid)
    this.#check()
  }

  #check(): void {
    if (this.#missing?.size === 0 && this.#owed <= 0) this.#end({ isPartial: false })
  }

  #end(outcome: Outcome): void {
    if (this.lifetime.closed) return
    this.lifetime.unsubscribe()
    this.#onEnded(outcome)
  }

  #onTimeout(): void {
    this.fail(new Error(`timeout reached: missing ${this.#missing?.size ?? 0} responses`))
  }
}
