/** Chat: four processes, with rooms and presence. */
import { fork } from 'node:child_process'
import * as t from 'io-ts'
import { createNode, definePresence, defineTopic } from 'rx-cluster'
import { listen, presence, publish, track } from 'rx-cluster'
import { filter, firstValueFrom, lastValueFrom, map, mergeMap, of, take, tap } from 'rxjs'
import { localConfig } from '../local-config.ts'

const Lines = defineTopic({ name: 'lines', value: t.type({ user: t.string, text: t.string }) })
const Online = definePresence({ name: 'online', value: t.type({ room: t.string }) })
const [, file = '', config, pid, user = '', room = ''] = process.argv

if (config === undefined) {
  const shared = JSON.stringify(await localConfig('chat', 4))
  const users = ['1 ann lobby', '2 bob lobby', '3 cat games', '4 dan games']
  for (const one of users) fork(file, [shared, ...one.split(' ')])
} else {
  const node = await createNode(JSON.parse(config), Number(pid))
  // Only the processes in a room receive its lines.
  const lines = listen(node, Lines, `rooms.${room}`).pipe(
    filter(({ msg }) => msg.user !== user),
    tap(({ msg }) => console.log(`[${user} in ${room}] ${msg.user}: ${msg.text}`)),
  )
  const greeted = firstValueFrom(lines)
  // A node's records arrive in order: whoever sees this user also knows of the listener.
  of({ room })
    .pipe(track(node, Online, user))
    .subscribe()

  const greeting = presence(node, Online).pipe(
    mergeMap((update) => (update.type === 'state' ? update.entries : update.changes)),
    filter(({ key, value }) => key !== user && value.room === room),
    take(1),
    map(({ key }) => ({ user, text: `hello, ${key}` })),
    publish(node, Lines, `rooms.${room}`),
  )
  await Promise.all([greeted, lastValueFrom(greeting)])
  await node.close()
}
