/** What a node offers the library's own protocols, beyond a mailbox. Not part of the API. */
import type { Observable, Unsubscribable } from 'rxjs'
import type { Limits } from '../model/limits.ts'
import type { Mailbox } from './mailbox.ts'

/** The traffic of a group: packets between its replicas, or requests of its clients. */
export type GroupTraffic = 'raft' | 'store'

/** The services of one node. The same object stands for the node and all of its channels. */
export interface NodeServices {
  readonly limits: Limits
  /** Returns the mailbox for one kind of a group's traffic. Its inbox has nothing else. */
  groupChannel?(traffic: GroupTraffic, group: string): Mailbox
  /**
   * Subscribes to `work` when the node begins to close. The library's channels stay usable until
   * it has ended; after `closeTimeoutMs` it is unsubscribed.
   *
   * @returns withdraws the work
   */
  holdClose(work: Observable<unknown>): Unsubscribable
}

const SERVICES = new WeakMap<object, NodeServices>()

/** Makes `servicesOf(mailbox)` return the services. */
export function provideServices(mailbox: object, services: NodeServices): void {
  SERVICES.set(mailbox, services)
}

/** Returns the services behind a mailbox; undefined for a hand-made one. */
export function servicesOf(mailbox: object): NodeServices | undefined {
  return SERVICES.get(mailbox)
}

/** Returns the mailbox that carries a group's traffic. A hand-made mailbox carries it itself. */
export function groupChannel<M extends object>(
  mailbox: M,
  traffic: GroupTraffic,
  group: string,
): M | Mailbox {
  return servicesOf(mailbox)?.groupChannel?.(traffic, group) ?? mailbox
}
