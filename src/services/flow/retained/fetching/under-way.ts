/**
 * Finds the oldest entry that is *under way*: published for a listening node, but not yet given to
 * its feeds.
 *
 * Such an entry waits in the publisher's queue, or in the listener's backlog. A fetch is a stream,
 * and so passes both. If a feed emitted all that the fetch brings, it would have to skip the
 * waiting messages.
 */
import { isCount } from '../../../../common/base/fields.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association } from '../../association/association.ts'
import type { Bytes } from '../../association/cells.ts'
import { FEATURE } from '../../association/packet.ts'
import type { Flow } from '../../flow.ts'
import { stampIn, topicMatcher, tryFieldsOf } from '../../topics/topic-cell.ts'
import type { Origin } from '../history/entry.ts'

/**
 * At the publisher: returns the oldest stamp among a topic's messages that have yet to leave for a
 * peer.
 */
export function queuedSince(flow: Flow, topic: string, to: Association): number | undefined {
  if ((to.features & FEATURE.queued) === 0) return undefined
  const queue = flow.publishers.queueOf(to)
  return (
    firstStamp(flow, topic, queue?.has(topic) ? queue.cells() : []) ??
    firstStamp(flow, topic, flow.publishers.rendezvous.keptFor(to.pid, topic))
  )
}

/**
 * At the listener: returns the oldest stamp among a topic's messages in one publisher's backlog.
 */
export function waitingSince(flow: Flow, topic: string, pid: Pid): number | undefined {
  // The backlog of a publisher before 0.14.0 is not waited for. That publisher obeys a `hold`
  // message while it closes, so slow listeners would prolong its close.
  return isOlder(flow, pid) ? undefined : firstStamp(flow, topic, flow.listeners.waitingFrom(pid))
}

/** Returns whether a process is connected, and could be asked what it has queued. */
export function mayBeSending(flow: Flow, { pid, incarnation }: Origin): boolean {
  const link = flow.mesh.listen().link(pid)
  const isConnected = link?.incarnation === incarnation && link.isMainUp && link.state !== 'away'
  return isConnected && !isOlder(flow, pid)
}

/**
 * Returns whether a peer runs a release before 0.14.0. It is false until the peer has named its
 * features.
 */
function isOlder({ mesh }: Flow, pid: Pid): boolean {
  const features = mesh.peers.get(pid)?.association?.features ?? 0
  return features !== 0 && (features & FEATURE.queued) === 0
}

/** Returns the stamp of the first retained cell of a topic. It decodes only that topic's cells. */
function firstStamp({ mesh }: Flow, topic: string, cells: Iterable<Bytes>): number | undefined {
  const isOfTopic = topicMatcher(mesh.codec, topic)
  for (const cell of cells) {
    if (!isOfTopic(cell)) continue
    const stamp = stampIn(tryFieldsOf(mesh.codec, cell, false))
    if (isCount(stamp)) return stamp
  }
  return undefined
}
