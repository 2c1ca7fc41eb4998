/** The consumers of replies of a node, by the peer whose replies they expect. */
import { EndedRequests } from './ended-requests.ts'
import type { Incarnation, MsgId } from '../../common/model/envelope.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ReplyConsumer } from '../../common/ports/mailbox.ts'

const NO_CONSUMERS: readonly ReplyConsumer[] = []

/** The consumers of replies, by peer, and the requests that have ended. */
export class ReplyConsumers {
  readonly ended: EndedRequests
  readonly #consumers = new Map<Pid, readonly ReplyConsumer[]>()
  readonly #onlyEnded: readonly [EndedRequests]
  /** Which incarnation of a removed peer has what was asked. Only of peers with consumers. */
  readonly #removed = new Map<Pid, Incarnation>()
  #isClosed = false

  /** @param node stands in the messages of `rx-cluster:late-reply` */
  constructor(node: object) {
    this.ended = new EndedRequests(node)
    this.#onlyEnded = [this.ended]
  }

  /** Whether no reply is for a request. */
  get isEmpty(): boolean {
    return this.#consumers.size === 0 && this.ended.isEmpty
  }

  /** Returns whether a request waits for a reply of a peer. */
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

  /** Remembers the incarnation of a removed peer that accepted the session to it, if any. */
  peerRemoved(pid: Pid, receiver: Incarnation | undefined): void {
    if (receiver !== undefined && this.#consumers.has(pid)) this.#removed.set(pid, receiver)
  }

  /** Returns that incarnation for a peer that is added again: it may have restarted meanwhile. */
  formerReceiver(pid: Pid): Incarnation | undefined {
    return this.#removed.get(pid)
  }

  /** Returns what takes this reply: those that wait for it, or else the requests that ended. */
  find(pid: Pid, re: MsgId): readonly Pick<ReplyConsumer, 'reply'>[] {
    const waiting = this.#findWaiting(pid, re)
    return waiting.length === 0 && this.ended.has(re) ? this.#onlyEnded : waiting
  }

  /** Notifies those that expect replies of a peer: it has restarted. */
  peerRestarted(pid: Pid): void {
    for (const consumer of this.#consumers.get(pid) ?? NO_CONSUMERS) consumer.peerRestarted(pid)
  }

  /** Ends all of them: no reply will come. */
  close(): void {
    this.#isClosed = true
    const all = new Set([...this.#consumers.values()].flat())
    this.#consumers.clear()
    for (const consumer of all) consumer.closed()
  }

  #findWaiting(pid: Pid, re: MsgId): readonly ReplyConsumer[] {
    const consumers = this.#consumers.get(pid) ?? NO_CONSUMERS
    const [only] = consumers
    // Almost always one: all requests of a mailbox share it.
    if (consumers.length === 1) return only?.expects(pid, re) === true ? consumers : NO_CONSUMERS
    return consumers.filter((consumer) => consumer.expects(pid, re))
  }
}
