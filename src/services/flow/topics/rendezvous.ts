/** How the publishers and the listeners of a topic find each other. */
import type { Observable } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { EncodedMessage } from '../../../common/ports/codec.ts'
import type { Association } from '../association/association.ts'

/**
 * The overhead in bytes that each buffered message adds to its encoded size, for the `bufBytes`
 * limit.
 */
export const KEPT_BYTES = 128

/** A published message. */
export interface Published {
  readonly topic: string
  readonly subject: string
  readonly cell: EncodedMessage
  /**
   * The message's sequence number among this node's messages on non-retained topics.
   * `whenPublished` uses it to wait only for messages published before the call.
   */
  readonly number?: number
}

/**
 * The part of `Publishers` that a listener lookup uses to queue messages for the known listeners.
 */
export interface TopicSender {
  /**
   * The associations (peer sessions) that have a queue. A returning peer may appear twice: first
   * with its lost association, which still has its listeners, and then with its new one.
   */
  readonly receivers: readonly Association[]
  /**
   * Queues a message for the nodes that listen to it.
   * @param only limits the receivers to one node, or with `peers` to all nodes except this one
   * @returns whether any of those nodes listens
   */
  send(message: Published, only?: Association | 'peers'): boolean
  /**
   * Notifies the topic's listeners on node `to`, or on all nodes, that they have missed `count`
   * messages.
   */
  reportDropped(topic: string, count: number, to?: Association): void
  /**
   * Called when a listener lookup has ended.
   * @param possiblyLost the topics for which a listener may have missed buffered messages
   */
  onLookupEnded(possiblyLost: readonly string[]): void
}

/**
 * Looks up the listeners of topics. A new publisher knows no listeners yet, so its first messages
 * are buffered during the lookup.
 */
export interface Rendezvous {
  /**
   * Starts looking up a topic's listeners.
   * @returns a function that stops tracking them. A lookup that is still running finishes first
   */
  findListeners(topic: string): () => void
  /**
   * Begins to look for a topic's publishers. `found` emits once they are known, and `stop` ends the
   * lookup.
   */
  findPublishers(topic: string): { readonly found: Observable<void>; readonly stop: () => void }
  isFinding(topic: string): boolean
  /**
   * Lets a topic's listener lookup query every running peer, because a `whenPublished` call is
   * waiting for the topic.
   * @returns a function to call once when that call stops waiting. It may end the lookup
   */
  askAll?(topic: string): () => void
  /**
   * Returns whether a topic may have unknown listeners, because some peers did not answer the
   * lookup and the NATS server is down.
   */
  isBlind?(topic: string): boolean
  /**
   * Buffers a message while its topic's listener lookup is running.
   * @returns false if the caller must report the message as a dead letter, because the buffer is
   *   full
   */
  keep(message: Published): boolean
  /**
   * Returns the buffered messages of a topic that a peer has yet to get. The result may include
   * messages of other topics.
   */
  keptFor(pid: Pid, topic: string): readonly EncodedMessage[]
  /** The number of buffered messages per topic that a listener may still lack. */
  readonly keptCounts: ReadonlyMap<string, number>
  /** Called when a peer has announced a listener (`by` is 1) or removed one (`by` is -1). */
  countListener(topic: string, pid: Pid, by: 1 | -1): void
  /** Called when a peer's initial list of listeners and other records has arrived. */
  loaded(association: Association): void
  /**
   * Returns whether topics need the connection to a peer, which may otherwise be closed as idle.
   */
  uses(pid: Pid): boolean
  /**
   * Returns whether this node's list of a peer's listeners is incomplete or outdated. Nothing is
   * queued for the peer meanwhile.
   */
  isStale(pid: Pid): boolean
  /**
   * Returns whether a service call to a peer must wait, so that it does not overtake the topic
   * messages buffered for that peer.
   */
  owes(pid: Pid): boolean
  /** Calls `onFound` once the listener lookups have flushed all their buffered messages. */
  whenFound(onFound: () => void): void
  close(): void
}
