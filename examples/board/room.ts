import * as rx from 'rx-cluster'
import { auditTime, ignoreElements, interval, map, merge, of } from 'rxjs'
import { shareReplay, startWith, withLatestFrom } from 'rxjs'
import { z } from 'zod'

export const Visit = z.object({ room: z.enum(['lobby', 'help', 'random']), user: z.string().min(1).max(24) })
export const Line = Visit.extend({ id: z.string().max(40), text: z.string().min(1).max(500) })
export const Chat = rx.defineTopic({ name: 'chat', value: Line, retain: 100 })
export const Prices = rx.defineTopic({ name: 'prices', value: z.number(), retain: 60 })
export const Online = rx.definePresence({ name: 'online', value: z.string() })

/** Publishes a price twice a second, on one node. The next node goes on from the last price. */
export function priceFeed(node: rx.ClusterNode) {
  const last = rx.listen(node, Prices).pipe(
    map(({ msg }) => msg),
    startWith(100),
  )
  const prices = interval(500).pipe(withLatestFrom(last, (_, price) => price + Math.random() - 0.5))
  return rx
    .onOneNode(node, 'prices', () => prices.pipe(rx.publish(node, Prices, 'ACME')))
    .pipe(rx.retryBackoff({ count: Infinity, baseMs: 1_000, resetOnSuccess: true }))
}

/** Returns a function that gives the events of one visitor, who is online while subscribed. */
export function visitsOf(node: rx.ClusterNode) {
  const lists = new Map(Visit.shape.room.options.map((key) => [key, usersOf(node, key)]))
  return ({ room, user }: z.infer<typeof Visit>) =>
    merge(
      of(user).pipe(rx.track(node, Online, room), ignoreElements()),
      rx.listen(node, Chat, room).pipe(map(({ msg }) => ({ line: msg }))),
      rx.listen(node, Prices).pipe(map(({ msg, id, pid }) => ({ price: msg, id, pid }))),
      lists.get(room) ?? [],
    )
}

function usersOf(node: rx.ClusterNode, key: string) {
  return rx.presenceList(node, Online, { key }).pipe(
    auditTime(200),
    map((entries) => [...new Set(entries.map(({ value }) => value))].toSorted()),
    map((users) => ({ users: users.slice(0, 50), count: users.length })),
    shareReplay({ bufferSize: 1, refCount: true }),
  )
}
