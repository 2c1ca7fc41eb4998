/** How the publishers and the listeners of a topic find each other. */
import type { Observable } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { EncodedMessage } from '../../../common/ports/codec.ts'
import type { Association } from '../association/association.ts'

/** What a kept message is counted as, beside its bytes. */
export const KEPT_BYTES = 128

/** A published message. */
export interface Published {
  readonly topic: string
  readonly subject: string
  readonly cell: EncodedMessage
  /** Tells a kept message of a plain topic from those behind a call of `whenPublished`. */
  readonly number?: number
}

/** Queues messages for the listeners that are known. */
export interface TopicSender {
  /**
   * The associations with a queue. A returning peer may appear twice: first with its lost
   * association, which still has its listeners, and then with its new one.
   */
  readonly receivers: readonly Association[]
  /** @param only the one node that is to get it, or all but this one @returns whether any listens */
  send(message: Published, only?: Association | 'peers'): boolean
  /** Tells one node, or all, that it has missed messages, if it listens to the topic. */
  reportDropped(topic: string, count: number, to?: Association): void
  /** A search has ended. @param possiblyLost the topics whose messages a listener may never get */
  searched(possiblyLost: readonly string[]): void
}

/** A new publisher knows no listener, so its first messages are kept until it does. */
export interface Rendezvous {
  /** Begins to look for the listeners of a topic. @returns ends that, once nothing is kept */
  findListeners(topic: string): () => void
  /** @returns `found` emits once the publishers are known; `stop` ends the search */
  findPublishers(topic: string): { readonly found: Observable<void>; readonly stop: () => void }
  isFinding(topic: string): boolean
  /** A call waits for the kept messages, so their search must hear from every running peer. */
  askAll?(topic: string): void
  /** Returns whether a search has lacked answers, which cannot come while the server is missing. */
  isBlind?(topic: string): boolean
  /** Takes over a message of a topic that `isFinding`. @returns false if there is no room */
  keep(message: Published): boolean
  /** Returns the kept messages that a peer has yet to get, at least those of one topic. */
  keptFor(pid: Pid, topic: string): readonly EncodedMessage[]
  /** By topic, the number of kept messages, if a listener may still lack them. */
  readonly keptCounts: ReadonlyMap<string, number>
  /** An association has brought a listener, or removed one. */
  countListener(topic: string, pid: Pid, by: 1 | -1): void
  /** An association has brought its first records. */
  loaded(association: Association): void
  /** Returns whether the connection to a peer is needed. */
  uses(pid: Pid): boolean
  /** Returns whether the listeners that an association has brought are not to get messages now. */
  isStale(pid: Pid): boolean
  /** See `Feature.owes`. */
  owes(pid: Pid): boolean
  /** Calls back once no message is kept. */
  whenFound(onFound: () => void): void
  close(): void
}
