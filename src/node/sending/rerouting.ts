/** Reroutes Raft and store messages over the main link, for peers that do not support channels. */
import { GROUP_CHANNELS } from '../../common/model/channel.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { DeadEntry, Entry } from '../protocol/session/entries.ts'
import { readEntryHeader } from '../protocol/wire/entry.ts'
import type { NodeCounters } from '../counters.ts'
import type { ReplyConsumers } from '../receiving/reply-consumers.ts'

/** Maps each rerouted entry to its original channel, for its dead letter. */
const REROUTED = new WeakMap<Entry, string>()

/** The channel that an entry is rerouted from. */
export interface ReroutingChannel {
  readonly name: string
  readonly counters: NodeCounters
  readonly replyConsumers: ReplyConsumers
}

/**
 * Prepares a dead entry to move to the main link, and removes it from its channel's counters.
 *
 * @returns false if the entry cannot be rerouted
 */
export function reroute(from: ReroutingChannel, pid: Pid, { entry, outcome }: DeadEntry): boolean {
  if (!GROUP_CHANNELS.includes(from.name) || outcome === 'unknown') return false
  const counters = from.counters.of(pid)
  counters.sent--
  counters.dead--
  REROUTED.set(entry, from.name)
  // Drop any reply to this entry: on the main link, the peer's application sees it and might
  // answer.
  from.replyConsumers.ended.add(readEntryHeader(entry).msgId)
  return true
}

/** Returns the original channel of a rerouted entry; undefined for other entries. */
export function reroutedFrom(entry: Entry): string | undefined {
  return REROUTED.get(entry)
}

/** Returns the reason to report for a peer that does not support channels. */
export function describeLackOfChannels(pid: Pid): string {
  return `peer ${pid} runs an implementation that does not support channels`
}
