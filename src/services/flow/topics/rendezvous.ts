/** How the publishers and the listeners of a topic find each other. */
import type { Observable } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { EncodedMessage } from '../../../common/ports/codec.ts'
import type { Association } from '../association/association.ts'

/**
 * The bytes that a kept message is counted as against `bufBytes`, in addition to its encoded size.
 */
export const KEPT_BYTES = 128

/** A published message. */
export interface Published {
  readonly topic: string
  readonly subject: string
  readonly cell: EncodedMessage
  /**
   * The message's number among those that this node has published on plain topics. `whenPublished`
   * waits only for those before its call.
   */
  readonly number?: number
}

/**
 * What a rendezvous needs of the publishers: it queues messages for the listeners that are known.
 */
export interface TopicSender {
  /**
   * The associations with a queue. A returning peer may appear twice: first with its lost
   * association, which still has its listeners, and then with its new one.
   */
  readonly receivers: readonly Association[]
  /**
   * Queues a message for the nodes that listen to it.
   *
   * @param only the one node that is to get it, or `peers` for all but this one
   * @returns whether any of them listens
   */
  send(message: Published, only?: Association | 'peers'): boolean
  /** Tells one node, or all, that it has missed messages, if it listens to the topic. */
  reportDropped(topic: string, count: number, to?: Association): void
  /**
   * Called when a lookup has ended. @param possiblyLost the topics whose kept messages may have
   * missed a listener
   */
  onLookupEnded(possiblyLost: readonly string[]): void
}

/**
 * The lookup of listeners. A new publisher knows none, so its first messages are kept until it
 * does.
 */
export interface Rendezvous {
  /**
   * Begins the lookup of a topic's listeners. @returns a function that ends it, once it keeps no
   * message
   */
  findListeners(topic: string): () => void
  /**
   * Begins to look for a topic's publishers. `found` emits once they are known, and `stop` ends the
   * lookup.
   */
  findPublishers(topic: string): { readonly found: Observable<void>; readonly stop: () => void }
  isFinding(topic: string): boolean
  /**
   * Makes a topic's lookup ask every running peer, because a call of `whenPublished` waits for its
   * messages.
   *
   * @returns a function to call once when that call no longer waits, which may end the lookup
   */
  askAll?(topic: string): () => void
  /**
   * Returns whether a topic may have unknown listeners: its lookup lacked answers, and the NATS
   * server is down.
   */
  isBlind?(topic: string): boolean
  /**
   * Keeps a message of a topic whose lookup is still running. @returns false if there is no room
   */
  keep(message: Published): boolean
  /**
   * Returns the kept messages of a topic that a peer has yet to get. Those of other topics may be
   * among them.
   */
  keptFor(pid: Pid, topic: string): readonly EncodedMessage[]
  /** By topic, the number of kept messages, if a listener may still lack them. */
  readonly keptCounts: ReadonlyMap<string, number>
  /** Called when a peer's record of a listener has arrived (1), or was removed (-1). */
  countListener(topic: string, pid: Pid, by: 1 | -1): void
  /** Called when the first batch of a peer's records has arrived. */
  loaded(association: Association): void
  /**
   * Returns whether topics need the connection to a peer, which may otherwise be closed as idle.
   */
  uses(pid: Pid): boolean
  /**
   * Returns whether a peer's records are incomplete or outdated, so that nothing is queued for it
   * now.
   */
  isStale(pid: Pid): boolean
  /** Returns whether a call to a peer must wait behind the messages that are kept for it. */
  owes(pid: Pid): boolean
  /** Calls back once the lookups have handed over all kept messages. */
  whenFound(onFound: () => void): void
  close(): void
}
