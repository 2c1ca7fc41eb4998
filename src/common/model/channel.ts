/** The names and limits of channels. */
import type { LimitOptions } from './limits.ts'

/** The most channels that an application may open on one node. */
export const CHANNELS_MAX = 16

/** The channels of Raft and the store. Every node accepts them, whether or not it uses them. */
export const GROUP_CHANNELS: readonly string[] = ['rx/raft', 'rx/store']

/** The channel of streams, topics and presence. A node opens it at their first use. */
export const FLOW_CHANNEL = 'rx/flow'

/** The library's own channels. */
export const LIBRARY_CHANNELS: readonly string[] = [...GROUP_CHANNELS, FLOW_CHANNEL]

/** The limits that a channel can set for itself. */
export const CHANNEL_LIMIT_KEYS = [
  'bufSize',
  'bufBytes',
  'overflow',
  'windowBytes',
  'ttlMs',
] as const

/**
 * The limits of a channel. They have the same meaning as in a config, and default to the node's
 * limits.
 */
export type ChannelLimits = Pick<LimitOptions, (typeof CHANNEL_LIMIT_KEYS)[number]>

/** Returns whether an application may give a channel this name. */
export function isChannelName(name: unknown): name is string {
  return typeof name === 'string' && /^[a-z0-9._-]{1,64}$/.test(name)
}

/** Returns whether a name is reserved for the library. */
export function isLibraryChannel(name: string | undefined): boolean {
  return name?.startsWith('rx/') === true
}

/** Returns the optional field `channel`, to spread into an event. */
export function channelField(channel: string | undefined): { readonly channel?: string } {
  return channel === undefined ? {} : { channel }
}

/** Returns whether a channel carries the traffic of Raft groups or their clients. */
export function isGroupChannel(name: unknown): boolean {
  return name !== undefined && GROUP_CHANNELS.includes(name as string)
}
