/**
 * Finds the oldest entry that is on its way from a publisher to a listening node.
 *
 * A fetch is a stream, and so passes the messages that wait at either end. If a feed passed what such
 * a fetch brings, it would have to skip those messages.
 */
import { isCount } from '../../../../common/base/fields.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association } from '../../association/association.ts'
import { type Bytes, LENGTH_BYTES } from '../../association/cells.ts'
import { FEATURE, tryDecode } from '../../association/packet.ts'
import type { Flow } from '../../flow.ts'
import type { Origin } from '../history/entry.ts'

/** At the publisher: returns the first stamp of a topic that has yet to leave for a peer. */
export function queuedSince(flow: Flow, topic: string, to: Association): number | undefined {
  if ((to.features & FEATURE.queued) === 0) return undefined
  const queue = flow.publishers.queueOf(to)
  return (
    firstStamp(flow, topic, queue?.has(topic) ? queue.cells() : []) ??
    firstStamp(flow, topic, flow.publishers.rendezvous.keptFor(to.pid, topic))
  )
}

/** At the listener: returns the first stamp of a topic that waits behind slow listeners. */
export function waitingSince(flow: Flow, topic: string, pid: Pid): number | undefined {
  // An older publisher obeys a hold while it closes, so slow listeners would prolong its close.
  return isOlder(flow, pid) ? undefined : firstStamp(flow, topic, flow.listeners.waitingFrom(pid))
}

/** Returns whether a process is connected, and could be asked what it has queued. */
export function mayBeSending(flow: Flow, { pid, incarnation }: Origin): boolean {
  const link = flow.mesh.listen().link(pid)
  const isConnected = link?.incarnation === incarnation && link.isMainUp && link.state !== 'away'
  return isConnected && !isOlder(flow, pid)
}

/** The features are 0 until the peer has named them. */
function isOlder({ mesh }: Flow, pid: Pid): boolean {
  const features = mesh.peers.get(pid)?.association?.features ?? 0
  return features !== 0 && (features & FEATURE.queued) === 0
}

/** Decodes only cells that begin with the topic's name, behind the one byte of their array. */
function firstStamp({ mesh }: Flow, topic: string, cells: Iterable<Bytes>): number | undefined {
  const { memory, start, end } = mesh.codec.encode(topic)
  const name = memory.subarray(start + LENGTH_BYTES, end)
  for (const cell of cells) {
    if (name.some((byte, at) => byte !== cell.memory[cell.start + LENGTH_BYTES + 1 + at])) continue
    const fields = tryDecode(mesh.codec, cell, false)
    if (Array.isArray(fields) && isCount(fields[4])) return fields[4]
  }
  return undefined
}
