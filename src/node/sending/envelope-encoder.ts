/** Encodes outgoing envelopes into entries, or reports why they are invalid. */
import {
  type Incarnation,
  type MsgId,
  type OutgoingEnvelope,
  type ReplyError,
  toReplyError,
  isForwarded,
  isMsgId,
} from '../../common/model/envelope.ts'
import { describeValue } from '../../common/base/describe-value.ts'
import { toText } from '../../common/base/thrown-text.ts'
import { envelopeKeyProblem } from '../../common/model/envelope-keys.ts'
import { BROADCAST, type Pid, isPid, textPidAdvice } from '../../common/model/pid.ts'
import {
  type BinaryTaker,
  type Codec,
  type EncodedMessage,
  NotEncodableError,
  type SeparateBinaries,
} from '../../common/ports/codec.ts'
import { encodeHeaders } from '../../common/codec/bytes/headers.ts'
import {
  type EncodedEntry,
  bodyStart,
  headroom,
  isErrorReply,
  readEntryHeader,
  wholeBody,
  writeEntryHeader,
} from '../protocol/wire/entry.ts'
import type { DeadReason } from '../../common/model/dead-letter.ts'
import { Transfer } from '../../common/handlers/transfer.ts'

/** The hint added to the error when an application sends a bare message instead of an envelope. */
const ADVICE = ': use toPeer(pid) or broadcast() to wrap messages in envelopes'

/** A valid envelope, encoded and ready to be queued. */
export interface EncodedEnvelope {
  /** The receiver, or `BROADCAST`. */
  readonly pid: Pid
  readonly msgId: MsgId
  readonly entry: EncodedMessage
  /** The transferred binary values, which are sent separately from `entry`. */
  readonly binaries: SeparateBinaries | undefined
  readonly ttlMs: number
  readonly toIncarnation: Incarnation | undefined
}

/** An envelope that cannot be sent. */
export interface InvalidEnvelope {
  /** The receiver; undefined if the envelope has no valid pid. */
  readonly pid: Pid | undefined
  readonly reason: DeadReason
  readonly detail: string
  /**
   * Whether `pid` and `re` are valid even though the reason is `invalid`, so that an error reply
   * can be sent instead.
   */
  readonly isAddressed?: boolean
}

export interface EncoderLimits {
  readonly startMsgId: number
  readonly maxMessageBytes: number
  readonly ttlMs: number
}

/** Encodes the envelopes of one node, and assigns their `msgId`s. */
export class EnvelopeEncoder {
  readonly #codec: Codec
  readonly #limits: EncoderLimits
  #nextMsgId: MsgId
  /** The number of `transfer` buffers that had to be copied instead of transferred. */
  copied = 0

  constructor(codec: Codec, limits: EncoderLimits) {
    this.#codec = codec
    this.#limits = limits
    this.#nextMsgId = limits.startMsgId
  }

  /**
   * Encodes an envelope and, if it is valid, detaches its `transfer` buffers. Never throws, and
   * keeps no reference to the envelope.
   */
  encode(value: unknown, defaultTtlMs = this.#limits.ttlMs): EncodedEnvelope | InvalidEnvelope {
    try {
      return this.#encodeEnvelope(value, defaultTtlMs)
    } catch (error) {
      // A getter or proxy in the application's value has thrown.
      return {
        pid: undefined,
        reason: 'invalid',
        detail: `the envelope cannot be read: ${toText(error)}`,
      }
    }
  }

  /** Decodes an entry back into the envelope that was sent. */
  decode(
    pid: Pid,
    entry: EncodedEntry & { readonly toIncarnation?: Incarnation },
  ): OutgoingEnvelope {
    const body = this.#decodeBody(entry)
    const header = { pid, ...readEntryHeader(entry) }
    const envelope = isErrorReply(entry)
      ? { ...header, error: body as ReplyError, msg: undefined }
      : { ...header, msg: body }
    const { toIncarnation } = entry
    return toIncarnation === undefined ? envelope : { ...envelope, toIncarnation }
  }

  #decodeBody(entry: EncodedEntry): unknown {
    if (entry.binaries === undefined) {
      return this.#codec.decode(entry.memory, bodyStart(entry), entry.end)
    }
    const copy = wholeBody(entry)
    return this.#codec.decode(copy, 0, copy.length, true)
  }

  #encodeEnvelope(value: unknown, defaultTtlMs: number): EncodedEnvelope | InvalidEnvelope {
    if (typeof value !== 'object' || value === null) {
      return {
        pid: undefined,
        reason: 'invalid',
        detail: `expected an envelope { pid, msg }, got ${describeValue(value)}${ADVICE}`,
      }
    }
    const { pid, msg, re, ttlMs = defaultTtlMs, msgId } = value as Partial<OutgoingEnvelope>
    const { toIncarnation, headers, error, transfer: list } = value as Partial<OutgoingEnvelope>
    const keyProblem = envelopeKeyProblem(value)
    if (pid !== BROADCAST && !isPid(pid)) {
      const got = `${describeValue(pid)}${textPidAdvice(pid)}`
      const others = keyProblem === undefined ? '' : `; ${keyProblem}`
      const detail = `pid: expected a pid, got ${got}${others}`
      return { pid: undefined, reason: 'invalid', detail }
    }
    if (keyProblem !== undefined) return { pid, reason: 'invalid', detail: keyProblem }
    const problem =
      headerProblem(msgId, re, ttlMs) ??
      incarnationProblem(pid, toIncarnation) ??
      errorProblem(error, re)
    if (problem !== undefined) return { pid, reason: 'invalid', detail: problem }
    const texts = headers === undefined ? undefined : encodeHeaders(headers)
    if (typeof texts === 'string') return { pid, reason: 'invalid', detail: texts }
    const transfer = list === undefined ? undefined : Transfer.of(list)
    if (typeof transfer === 'string') return invalidTransfer(pid, transfer)
    const isError = error !== undefined
    const body = isError ? toReplyError(error) : msg
    const encoded = this.#encodeMessage(pid, body, headroom(re, texts), transfer)
    if (encoded instanceof NotEncodableError) {
      const { reason, message } = encoded
      return { pid, reason, detail: isError ? message.replace(/^msg/, 'error') : message }
    }
    const { memory, start, end } = encoded
    const unused = transfer?.unusedProblem()
    if (unused !== undefined) return invalidTransfer(pid, unused)
    const size = end - start - headroom(re, texts) + (transfer?.bytes ?? 0)
    const { maxMessageBytes } = this.#limits
    if (size > maxMessageBytes) {
      const detail = `the message is ${size} bytes, but maxMessageBytes is ${maxMessageBytes}`
      return { pid, reason: 'too-large', detail }
    }
    // Assign the id last, because a getter in the message may have sent another envelope meanwhile.
    const assignedId = msgId === undefined || isForwarded(value) ? this.#nextMsgId++ : msgId
    writeEntryHeader(memory, start, end, { msgId: assignedId, re, headers: texts, isError })
    const binaries = transfer === undefined ? undefined : this.#complete(transfer)
    return { pid, msgId: assignedId, entry: encoded, binaries, ttlMs, toIncarnation }
  }

  #complete(transfer: Transfer): SeparateBinaries | undefined {
    const { binaries, copied } = transfer.complete()
    this.copied += copied
    return binaries
  }

  #encodeMessage(
    pid: Pid,
    msg: unknown,
    headroomBytes: number,
    binaries: BinaryTaker | undefined,
  ): EncodedMessage | NotEncodableError {
    try {
      return this.#codec.encode(msg, headroomBytes, binaries, pid)
    } catch (error) {
      if (error instanceof NotEncodableError) return error
      throw error
    }
  }
}

function invalidTransfer(pid: Pid, detail: string): InvalidEnvelope {
  return { pid, reason: 'invalid', detail, isAddressed: true }
}

/**
 * Returns the envelope to show in the dead letter of an unencodable value, with `pid` as its
 * receiver.
 */
export function withReceiver(value: unknown, pid: Pid | undefined): OutgoingEnvelope {
  if (pid === undefined) return value as OutgoingEnvelope
  try {
    return { ...(value as OutgoingEnvelope), pid }
  } catch {
    // A getter threw.
    return { pid, msg: undefined }
  }
}

function errorProblem(error: unknown, re: unknown): string | undefined {
  if (error === undefined) return undefined
  if (typeof error !== 'object' || error === null) {
    return `error: expected { code, message }, got ${describeValue(error)}`
  }
  for (const field of ['code', 'message'] as const) {
    const text = (error as Partial<ReplyError>)[field]
    if (typeof text !== 'string') {
      return `error.${field}: expected a string, got ${describeValue(text)}`
    }
  }
  if (re !== undefined) return undefined
  return 'error: only a reply can carry an error: set re to the msgId of the request'
}

function headerProblem(msgId: unknown, re: unknown, ttlMs: unknown): string | undefined {
  const expected = 'an integer from 0 to 2^53 - 1'
  if (msgId !== undefined && !isMsgId(msgId))
    return `msgId: expected ${expected}, got ${describeValue(msgId)}`
  if (re !== undefined && !isMsgId(re)) return `re: expected ${expected}, got ${describeValue(re)}`
  if (typeof ttlMs === 'number' && ttlMs >= 0) return undefined
  return `ttlMs: expected a non-negative number of milliseconds, got ${describeValue(ttlMs)}`
}

function incarnationProblem(pid: Pid, toIncarnation: unknown): string | undefined {
  if (toIncarnation === undefined) return undefined
  if (pid === BROADCAST) return 'toIncarnation: cannot be used with BROADCAST'
  if (typeof toIncarnation === 'string') return undefined
  const got = describeValue(toIncarnation)
  return `toIncarnation: expected the incarnation field of a received envelope, got ${got}`
}
