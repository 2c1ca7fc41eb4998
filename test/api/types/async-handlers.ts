/** An async handler may return an Observable of its replies. */
import {
  type ClusterNode,
  type Mailbox,
  type OutgoingEnvelope,
  defineRequest,
  defineStream,
  handle,
  replyWith,
  serve,
} from 'rx-cluster'
import { type Observable, ReplaySubject, Subject, of } from 'rxjs'
import { z } from 'zod'

declare const node: ClusterNode
const Count = defineRequest({ name: 'count', request: z.boolean(), reply: z.number() })
const Counts = defineStream({ name: 'counts', request: z.boolean(), value: z.number() })

handle(node, Count, async ({ msg }) => (msg ? of(1) : 2))
serve(node, Counts, async ({ msg }) => (msg ? of(1) : 2))
handle(node, Count, () => new Promise((resolve) => resolve(1)))
serve(node, Counts, () => new Promise((resolve) => resolve(1)))
// @ts-expect-error
handle(node, Count, async () => of('one'))
// @ts-expect-error
serve(node, Counts, async () => of('one'))

class Session extends Subject<number> {
  id = 1
}
type Replies<T> = Observable<OutgoingEnvelope<T>>
export const values: Replies<number> = node.inbox.pipe(
  replyWith(node, async () => new ReplaySubject<number>()),
)
export const data: Replies<{ id: number }> = node.inbox.pipe(
  replyWith(node, async () => new Session()),
)
export const lists: Replies<number[]> = node.inbox.pipe(replyWith(node, async () => [1]))
export const parsed: Replies<string> = node.inbox.pipe(replyWith(node, async () => JSON.parse('')))
export function generic<T>(mailbox: Mailbox<unknown, T>, load: () => Promise<T>): Replies<T> {
  return mailbox.inbox.pipe(replyWith(mailbox, load))
}
export const explicit: Replies<number> = node.inbox.pipe(
  replyWith<unknown, Observable<number>>(node, () => of(1)),
)
export const resolved = node.inbox.pipe(replyWith(node, () => new Promise((resolve) => resolve(1))))
export const delayed = node.inbox.pipe(
  replyWith(node, ({ msg }) => new Promise((resolve) => setTimeout(() => resolve(msg), 1))),
)
export const lengths: Replies<number> = node.inbox.pipe(
  replyWith(node, async ({ pid }) => of(pid)),
)
export const wrapped = <T>(load: () => Promise<T>): Replies<T> => node.inbox.pipe(replyWith(node, load))
export const mixed = node.inbox.pipe(replyWith(node, ({ pid }) => (pid ? 'one' : Promise.resolve(of(1)))))
// @ts-expect-error
export const onlyNumbers: Replies<number> = mixed
export const serveLater = <Source extends Observable<number>>(open: () => Promise<Source>) => serve(node, Counts, open)
