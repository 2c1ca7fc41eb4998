import { type ClusterNode, definePresence, defineTopic, listen, onOneNode } from 'rx-cluster'
import { presenceList, publish, retryBackoff, track } from 'rx-cluster'
import { ignoreElements, interval, map, merge, of, shareReplay, throttleTime } from 'rxjs'
import { z } from 'zod'

const Room = z.enum(['lobby', 'help', 'random'])
export const Visit = z.object({ room: Room, user: z.string().min(1).max(24) })
export const Line = Visit.extend({
  id: z.string().max(40),
  text: z.string().min(1).max(500),
  at: z.number(),
})

export const Chat = defineTopic({ name: 'chat', value: Line, retain: 100 })
export const Prices = defineTopic({ name: 'prices', value: z.number(), retain: 60 })
export const Probes = defineTopic({ name: 'probes', value: z.null() })
export const Online = definePresence({ name: 'online', value: z.string() })

/** Publishes a made-up price twice a second, on one node. */
export function priceFeed(node: ClusterNode) {
  const feed = interval(500).pipe(
    map(() => 100 + 3 * Math.sin(Date.now() / 5_000) + Math.random()),
    publish(node, Prices, 'ACME'),
  )
  return onOneNode(node, 'prices', () => feed).pipe(
    retryBackoff({ count: Infinity, baseMs: 1_000, resetOnSuccess: true }),
  )
}

/** Returns a function that streams the events for one visitor, who is online while subscribed. */
export function visitsOf(node: ClusterNode) {
  const usersByRoom = new Map(Room.options.map((room) => [room, usersOf(node, room)]))

  return ({ room, user }: z.infer<typeof Visit>) => {
    const online = of(user).pipe(track(node, Online, room), ignoreElements())
    const lines = listen(node, Chat, room).pipe(map(({ msg }) => ({ line: msg })))
    const prices = listen(node, Prices).pipe(map(({ msg, id, pid }) => ({ price: msg, id, pid })))
    const users = usersByRoom.get(room) ?? []
    return merge(online, lines, prices, users)
  }
}

function usersOf(node: ClusterNode, room: string) {
  return presenceList(node, Online, { key: room }).pipe(
    throttleTime(1_000, undefined, { trailing: true }),
    map((entries) => entries.map(({ value }) => value)),
    map((names) => [...new Set(names)].toSorted()),
    map((users) => ({ users: users.slice(0, 50), count: users.length })),
    shareReplay({ bufferSize: 1, refCount: true }),
  )
}
