/** The messages of a group take the main link to a peer whose implementation has no channels. */
import { GROUP_CHANNELS } from '../../common/model/channel.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { DeadEntry, Entry } from '../protocol/session/entries.ts'
import { readEntryHeader } from '../protocol/wire/entry.ts'
import type { NodeCounters } from '../counters.ts'
import type { ReplyConsumers } from '../receiving/reply-consumers.ts'

/** The entries on the main link, with the channel that their dead letters name. */
const REROUTED = new WeakMap<Entry, string>()

/** The channel that an entry leaves. */
export interface ReroutingChannel {
  readonly name: string
  readonly counters: NodeCounters
  readonly replyConsumers: ReplyConsumers
}

/**
 * Takes an entry, counted as dead, off the books of its channel.
 *
 * @returns false if it must stay dead
 */
export function reroute(from: ReroutingChannel, pid: Pid, { entry, outcome }: DeadEntry): boolean {
  if (!GROUP_CHANNELS.includes(from.name) || outcome === 'unknown') return false
  const counters = from.counters.of(pid)
  counters.sent--
  counters.dead--
  REROUTED.set(entry, from.name)
  // The peer's application sees the entry, and what it answers must not reach this inbox.
  from.replyConsumers.ended.add(readEntryHeader(entry).msgId)
  return true
}

/** Returns the channel that an entry was sent on, if it was rerouted. */
export function reroutedFrom(entry: Entry): string | undefined {
  return REROUTED.get(entry)
}

/** Says why a peer gets nothing on a channel. */
export function describeLackOfChannels(pid: Pid): string {
  return `peer ${pid} runs an implementation that does not support channels`
}
