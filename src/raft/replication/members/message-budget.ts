/** How much of a group's data fits into one message. */
import { DEFAULT_LIMITS, type Limits } from '../../../common/model/limits.ts'
import { NotEncodableError } from '../../../common/ports/codec.ts'
import { RAFT_TUNING } from '../../consensus/raft/tuning.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { servicesOf } from '../../../common/ports/node-services.ts'

/** The limits of one message. */
export type MessageLimits = Pick<Limits, 'maxMessageBytes' | 'maxMessageValues'>

/** The size limits of proposals. */
export interface BlockBudget {
  /** Maximum size of one command, including its header. */
  readonly commandBytes: number
  /** Maximum size of a block with several commands. */
  readonly blockBytes: number
  /** Maximum number of commands per block, so that typical results fit into one message. */
  readonly blockCommands: number
}

/**
 * Maximum size of a command: enough for a value of 1 MiB and its key. A larger command would delay
 * the heartbeats behind it.
 */
export const COMMAND_BYTES_MAX = 1024 * 1024 + 8 * 1024
/** The bytes reserved for a message's overhead, apart from the name of the group. */
export const FRAME_BYTES = 512
/** The number of encoded keys and values reserved for a message's overhead. */
export const FRAME_VALUES = 64
/** The room reserved for the overhead of each block in an append request. */
export const BLOCK_FRAME = { bytes: 32, values: 5 } as const
/** The minimum room for data in a message. If the limits leave less, packets are sent in pieces. */
const ROOM_BYTES_MIN = 256
/** The number of encoded values in a typical command result. */
const RESULT_VALUES = 16

/**
 * Returns the message limits of a mailbox's node, or the defaults for a user-made mailbox without
 * `NodeServices`.
 */
export function messageLimitsOf(mailbox: object): MessageLimits {
  return servicesOf(mailbox)?.limits ?? DEFAULT_LIMITS
}

/** Returns the limits that both ends of a connection accept. */
export function lowerLimits(a: MessageLimits, b: MessageLimits = a): MessageLimits {
  return {
    maxMessageBytes: Math.min(a.maxMessageBytes, b.maxMessageBytes),
    maxMessageValues: Math.min(a.maxMessageValues, b.maxMessageValues),
  }
}

/** Returns the room that the limits leave for data, after the overhead of a group's message. */
export function roomOf(limits: MessageLimits, group: string): MessageLimits {
  const bytes = limits.maxMessageBytes - FRAME_BYTES - 3 * group.length
  return {
    maxMessageBytes: Math.max(ROOM_BYTES_MIN, bytes),
    maxMessageValues: Math.max(2 * RESULT_VALUES, limits.maxMessageValues - FRAME_VALUES),
  }
}

/** Returns the size limits of proposals under these message limits. */
export function blockBudget(limits: MessageLimits, group: string): BlockBudget {
  const { maxMessageBytes, maxMessageValues } = roomOf(limits, group)
  return {
    commandBytes: Math.min(COMMAND_BYTES_MAX, maxMessageBytes),
    blockBytes: Math.min(RAFT_TUNING.appendBytesMax, maxMessageBytes),
    blockCommands: Math.floor(maxMessageValues / RESULT_VALUES),
  }
}

/** Returns whether a value can be encoded within the limits. */
export function fits(value: unknown, limits: MessageLimits): boolean {
  if (measuring.values !== limits.maxMessageValues) {
    measuring = { values: limits.maxMessageValues, codec: messagePack(limits) }
  }
  try {
    const { start, end } = measuring.codec.encode(value, 0)
    return end - start <= limits.maxMessageBytes
  } catch (error) {
    if (error instanceof NotEncodableError) return false
    throw error
  }
}

/** The codec of the last `fits` call. It is reused because a new codec would allocate a buffer. */
let measuring = { values: DEFAULT_LIMITS.maxMessageValues, codec: messagePack() }
