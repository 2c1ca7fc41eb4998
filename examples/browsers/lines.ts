import { type ClusterNode, defineTopic, listen, subjectToken } from 'rx-cluster'
import { type Observable, map } from 'rxjs'
import { z } from 'zod'

export const Chat = defineTopic({ name: 'chat', value: z.string(), retain: 100 })

export type Line = { id: string | undefined; text: string }
/** Returns the rooms that the sender of a cookie may read. Use your own sessions here. */
export type RoomsOf = (cookie: string | undefined) => readonly string[]

/** Returns the lines of a room, or undefined if the user may not read it. */
export function linesOf(
  node: ClusterNode,
  rooms: readonly string[],
  room: unknown,
): Observable<Line> | undefined {
  if (typeof room !== 'string' || !rooms.includes(room)) return undefined
  const subject = `room.${subjectToken(room)}`
  return listen(node, Chat, subject).pipe(map(({ id, msg }) => ({ id, text: msg })))
}
