/** Routes incoming replies to the consumers that wait for them. */
import { EndedRequests } from './ended-requests.ts'
import type { Incarnation, MsgId } from '../../common/model/envelope.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ReplyConsumer } from '../../common/ports/mailbox.ts'

const NO_CONSUMERS: readonly ReplyConsumer[] = []

/** The reply consumers of each peer, and the ids of requests that have ended. */
export class ReplyConsumers {
  readonly ended: EndedRequests
  readonly #consumers = new Map<Pid, readonly ReplyConsumer[]>()
  readonly #onlyEnded: readonly [EndedRequests]
  /**
   * The last incarnation of each removed peer that consumers still wait for. That process may have
   * received their requests.
   */
  readonly #removed = new Map<Pid, Incarnation>()
  #isClosed = false

  /** @param node identifies the node on the diagnostics channel `rx-cluster:late-reply` */
  constructor(node: object) {
    this.ended = new EndedRequests(node)
    this.#onlyEnded = [this.ended]
  }

  /** Whether there are no consumers and no ended requests, so that no reply can match. */
  get isEmpty(): boolean {
    return this.#consumers.size === 0 && this.ended.isEmpty
  }

  /** Returns whether any request is waiting for a reply from `pid`. */
  awaits(pid: Pid): boolean {
    return this.#consumers.has(pid)
  }

  add(pid: Pid, consumer: ReplyConsumer): void {
    if (this.#isClosed) {
      consumer.closed()
      return
    }
    const present = this.#consumers.get(pid) ?? NO_CONSUMERS
    this.#consumers.set(pid, [...present, consumer])
  }

  remove(pid: Pid, consumer: ReplyConsumer): void {
    const left = (this.#consumers.get(pid) ?? NO_CONSUMERS).filter((other) => other !== consumer)
    if (left.length > 0) this.#consumers.set(pid, left)
    else {
      this.#consumers.delete(pid)
      this.#removed.delete(pid)
    }
  }

  /** Remembers which incarnation a removed peer had, if consumers still wait for its replies. */
  peerRemoved(pid: Pid, receiver: Incarnation | undefined): void {
    if (receiver !== undefined && this.#consumers.has(pid)) this.#removed.set(pid, receiver)
  }

  /**
   * Returns the incarnation that a peer had when it was removed, to detect a restart when it is
   * added again.
   */
  formerReceiver(pid: Pid): Incarnation | undefined {
    return this.#removed.get(pid)
  }

  /**
   * Returns the consumers that wait for this reply. If its request has ended, returns the handler
   * for late replies instead.
   */
  find(pid: Pid, re: MsgId): readonly Pick<ReplyConsumer, 'reply'>[] {
    const waiting = this.#findWaiting(pid, re)
    return waiting.length === 0 && this.ended.has(re) ? this.#onlyEnded : waiting
  }

  /** Notifies a peer's consumers that the peer has restarted. */
  peerRestarted(pid: Pid): void {
    for (const consumer of this.#consumers.get(pid) ?? NO_CONSUMERS) consumer.peerRestarted(pid)
  }

  /** Notifies all consumers that no more replies will come. */
  close(): void {
    this.#isClosed = true
    const all = new Set([...this.#consumers.values()].flat())
    this.#consumers.clear()
    for (const consumer of all) consumer.closed()
  }

  #findWaiting(pid: Pid, re: MsgId): readonly ReplyConsumer[] {
    const consumers = this.#consumers.get(pid) ?? NO_CONSUMERS
    const [only] = consumers
    // Fast path: there is almost always one consumer, shared by all requests of a mailbox.
    if (consumers.length === 1) return only?.expects(pid, re) === true ? consumers : NO_CONSUMERS
    return consumers.filter((consumer) => consumer.expects(pid, re))
  }
}
