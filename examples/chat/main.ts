/** Chat: four processes, with rooms and presence. */
import { fork } from 'node:child_process'
import * as t from 'io-ts'
import { createNode, definePresence, defineTopic } from 'rx-cluster'
import { listen, presence, publish, track } from 'rx-cluster'
import { filter, firstValueFrom, lastValueFrom, map, mergeMap, of, take, tap } from 'rxjs'
import { localConfig } from '../local-config.ts'

const Lines = defineTopic({ name: 'lines', value: t.type({ user: t.string, text: t.string }) })
const Online = definePresence({ name: 'online', value: t.type({ room: t.string }) })

const USERS = [
  { pid: 1, user: 'ann', room: 'lobby' },
  { pid: 2, user: 'bob', room: 'lobby' },
  { pid: 3, user: 'cat', room: 'games' },
  { pid: 4, user: 'dan', room: 'games' },
]

/** The first process has no node. It starts this file once per user. */
async function startProcesses(): Promise<void> {
  const config = await localConfig('chat', USERS.length)
  for (const { pid, user, room } of USERS) {
    fork(new URL(import.meta.url), [`${pid}`, JSON.stringify(config), user, room])
  }
}

/** Greets the other user of the room, and ends when that user has greeted back. */
async function runNode(pid: number, configJson: string, user: string, room: string): Promise<void> {
  const node = await createNode(JSON.parse(configJson), pid)
  const subject = `rooms.${room}`

  // Only the processes in a room receive its lines.
  const lines = listen(node, Lines, subject).pipe(
    filter(({ msg }) => msg.user !== user),
    tap(({ msg }) => console.log(`[${user} in ${room}] ${msg.user}: ${msg.text}`)),
  )
  const greeted = firstValueFrom(lines)

  // Listen before going online. A node's announcements arrive in order, so any node that sees this
  // user also knows of the listener.
  const online = of({ room }).pipe(track(node, Online, user))
  online.subscribe()

  const roommates = presence(node, Online).pipe(
    mergeMap((update) => (update.type === 'state' ? update.entries : update.changes)),
    filter(({ key, value }) => key !== user && value.room === room),
    map(({ key }) => key),
  )
  const greeting = roommates.pipe(
    take(1),
    map((roommate) => ({ user, text: `hello, ${roommate}` })),
    publish(node, Lines, subject),
  )
  await Promise.all([greeted, lastValueFrom(greeting)])
  await node.close()
}

const [pid, configJson = '', user = '', room = ''] = process.argv.slice(2)
if (pid === undefined) await startProcesses()
else await runNode(Number(pid), configJson, user, room)
