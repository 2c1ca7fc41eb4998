/**
 * A question to the other servers. The requests of Socket.IO's base class end with their adapter, and
 * miss a server that leaves between their count and their start.
 */
import { Subscription, timer } from 'rxjs'
import * as base from 'socket.io-adapter'
import { defaultScheduler } from '../common/runtime/system.ts'

/** What an adapter asks. */
export interface Question {
  readonly nsp: string
  readonly uid: base.ServerId
  readonly timeoutMs: number
  readonly onResponse: (response: base.ClusterResponse) => void
}

/** How a request has ended. */
export interface Outcome {
  /** Whether a server was lost before its answer, or the own node has closed. */
  readonly isPartial: boolean
  /** Set if answers are missing at the timeout, or at the close of the node. */
  readonly error?: Error
}

/** Collects the responses to one question. */
export class Request {
  readonly question: Question
  /** Final once `life` is closed. */
  outcome: Outcome = { isPartial: false }
  /** Closed when the request has ended. */
  readonly life: Subscription = new Subscription()
  /** Undefined until it has been sent. */
  #missing: Set<base.ServerId> | undefined
  /** The acknowledgements that the clients of other servers still owe. */
  #owed = 0

  constructor(question: Question) {
    this.question = question
    this.life.add(timer(question.timeoutMs, defaultScheduler).subscribe(() => this.#onTimeout()))
  }

  get isSent(): boolean {
    return this.#missing !== undefined || this.life.closed
  }

  sentTo(servers: readonly base.ServerId[]): void {
    this.#missing = new Set(servers)
    this.#check()
  }

  receive(response: base.ClusterResponse): void {
    if (response.type === base.MessageType.BROADCAST_CLIENT_COUNT)
      this.#owed += response.data.clientCount
    if (response.type === base.MessageType.BROADCAST_ACK) this.#owed--
    this.question.onResponse(response)
    this.#missing?.delete(response.uid)
    this.#check()
  }

  /** Goes on without a server. */
  excuse(uid: base.ServerId, isLost: boolean): void {
    if (this.#missing?.delete(uid) !== true) return
    if (isLost) this.outcome = { isPartial: true }
    this.#check()
  }

  fail(error: Error): void {
    this.outcome = { isPartial: true, error }
    this.life.unsubscribe()
  }

  #check(): void {
    if (this.#missing?.size === 0 && this.#owed <= 0) this.life.unsubscribe()
  }

  #onTimeout(): void {
    this.fail(new Error(`timeout reached: missing ${this.#missing?.size ?? 0} responses`))
  }
}
