/** The equations that hold for an outbound session between its steps. */
import type { Entry } from '../../../src/node/protocol/session/entries.ts'
import type { OutboundSession } from '../../../src/node/protocol/session/outbound-session.ts'
import { isReply, sizeOf } from '../../../src/node/protocol/wire/entry.ts'

const bytesOf = (entries: Entry[]) => entries.reduce((sum, entry) => sum + sizeOf(entry), 0)

/** Leaves out the holes of a long queue. */
function entriesOf(end: number, entryAt: (index: number) => Entry | undefined): Entry[] {
  const entries: Entry[] = []
  for (let index = 0; index < end; index++) {
    const entry = entryAt(index)
    if (entry !== undefined) entries.push(entry)
  }
  return entries
}

/** Names each count that is wrong. The counts hold even while no link carries the session. */
export function* wrongCountsOf(session: OutboundSession): Iterable<string> {
  const { settled, received, written, buffer, nextExpiryMs } = session
  const unacked = entriesOf(buffer.unacked, (index) => buffer.at(index))
  const queued = entriesOf(buffer.queueEnd, (index) => buffer.queuedAt(index))
  if (settled < 0 || settled > received) yield `settled is ${settled} of ${received}`
  if (written < 0 || written > buffer.unacked) yield `written is ${written} of ${buffer.unacked}`
  if (session.unackedBytes !== bytesOf(unacked)) yield 'unackedBytes is wrong'
  if (session.writtenBytes !== bytesOf(unacked.slice(0, written))) yield 'writtenBytes is wrong'
  if (session.queuedBytes !== bytesOf(queued)) yield 'queuedBytes is wrong'
  if (session.queuedReplies !== queued.filter(isReply).length) yield 'queuedReplies is wrong'
  if (queued.some(({ expiresAtMs }) => expiresAtMs < nextExpiryMs)) yield 'an expiry is missed'
}

/** Names each equation that does not hold for a session that a link carries. */
export function* brokenEquationsOf(session: OutboundSession): Iterable<string> {
  yield* wrongCountsOf(session)
  if (session.status === 'established' && session.disconnectedSinceMs !== undefined)
    yield 'it is both established and disconnected'
}
