/** How much of a group's data fits into one message. */
import { DEFAULT_LIMITS, type Limits } from '../../../common/model/limits.ts'
import { NotEncodableError } from '../../../common/ports/codec.ts'
import { RAFT_TUNING } from '../../consensus/raft/tuning.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { servicesOf } from '../../../common/ports/node-services.ts'

/** The limits of one message. */
export type MessageLimits = Pick<Limits, 'maxMessageBytes' | 'maxMessageValues'>

/** The sizes of proposals. */
export interface BlockBudget {
  /** One command with its header. */
  readonly commandBytes: number
  /** A block of several commands. */
  readonly blockBytes: number
  /** The commands of a block: their results come back in one message. */
  readonly blockCommands: number
}

/** A larger command would delay the heartbeats behind it. It has room for 1 MiB and a key. */
export const COMMAND_BYTES_MAX = 1024 * 1024 + 8 * 1024
/** What a message needs around its data, apart from the name of the group. */
export const FRAME_BYTES = 512
/** The same in keys and values. */
export const FRAME_VALUES = 64
/** What a block needs in an append request, beside its entries. */
export const BLOCK_FRAME = { bytes: 32, values: 5 } as const
/** Under the smallest limits, packets travel in pieces. */
const ROOM_BYTES_MIN = 256
/** The values of a typical result in the outcome of a block. */
const RESULT_VALUES = 16

/** Returns the limits of a mailbox's node; the defaults for a hand-made mailbox. */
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

/** Returns what the limits leave for the data of a group. */
export function roomOf(limits: MessageLimits, group: string): MessageLimits {
  const bytes = limits.maxMessageBytes - FRAME_BYTES - 3 * group.length
  return {
    maxMessageBytes: Math.max(ROOM_BYTES_MIN, bytes),
    maxMessageValues: Math.max(2 * RESULT_VALUES, limits.maxMessageValues - FRAME_VALUES),
  }
}

/** Returns the sizes of proposals that travel under these limits. */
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

/** The codec of the last call: a new one would allocate a buffer. */
let measuring = { values: DEFAULT_LIMITS.maxMessageValues, codec: messagePack() }
