/** Decodes frames from untrusted bytes. Invalid input throws `MalformedFrame`. */
import type { SessionOffer, Rejection, SessionReport, WireFrame } from './frames.ts'
import type {
  Acknowledgement,
  DataBatch,
  FinalPosition,
  ProvenOffer,
  SequenceRange,
  SessionRef,
  WireMember,
} from './frames.ts'
import { BATCH_ACKNOWLEDGES, BATCH_HEADER_BYTES, BATCH_URGENT } from './data-frame.ts'
import { ENTRY_HEADER_BYTES } from './entry.ts'
import {
  ANY_LISTENER,
  CHALLENGE_BYTES,
  CONTROL_FRAME_BYTES_MAX,
  FRAME_TYPE,
  type FrameSender,
  KEYS_PER_MEMBER_MAX,
  KEY_BYTES,
  MEMBERS_PER_FRAME_MAX,
  MEMBER_ENDPOINT_MAX,
  PIDS_PER_FRAME_MAX,
  PROTOCOL_VERSION,
  RANGES_PER_FRAME_MAX,
  REJECTIONS_PER_FRAME_MAX,
  REJECTION_REASONS,
  REPORTS_PER_FRAME_MAX,
  WIRE_REFUSALS,
  senderOf,
} from './frames.ts'
import {
  HELLO_ASKS,
  HELLO_KEYED,
  HELLO_PROFILE,
  MEMBERS_MORE,
  MEMBERS_PROFILE,
  REFUSED_ALL,
  REFUSED_FINAL,
  REFUSED_TRUE_PID,
} from './encode-frame.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { PID_MAX } from '../../../common/model/pid.ts'
import { FrameReader, MalformedFrame } from '../../../common/codec/bytes/frame-bytes.ts'
import { splitClusterText } from './channel-text.ts'

/** The protocol's limits for incoming DATA. This library sends less: see `LinkTuning`. */
const BATCH_ENTRIES_MAX = 4_096
const FRAME_BATCHES_MAX = 4_096

/** The offset of HELLO's `cluster` text, after the type, version, nonce and length prefix. */
const HELLO_TEXT_AT = 13
/** An upper bound for a cluster name plus a channel name. */
const HELLO_TEXT_BYTES_MAX = 1_024

const HELLO_OF_ANOTHER_VERSION = {
  type: 'hello',
  nonce: 0,
  cluster: '',
  to: 0,
  features: 0,
  endpoint: '',
  keyed: false,
  asks: false,
  offers: [],
} as const

/**
 * Decodes one frame. For a HELLO with another protocol version, only `version` is decoded, because
 * the layout of the rest is unknown.
 *
 * @param parts one part, or several for DATA
 * @param sender which end sent the frame. Types that it must not send are rejected undecoded.
 * @throws MalformedFrame if the bytes are not a frame
 */
export function decodeFrame(parts: readonly Uint8Array[], sender?: FrameSender): WireFrame {
  const first = parts[0]
  if (first === undefined || first.length === 0) throw new MalformedFrame('empty frame')
  const reader = new FrameReader(first)
  const type = reader.u8()
  if (sender !== undefined && sender !== senderOf(type)) {
    const side = sender === 'caller' ? 'connecting' : 'accepting'
    throw new MalformedFrame(`the ${side} side must not send frames of type ${type}`)
  }
  if (type === FRAME_TYPE.data) return decodeData(reader, parts)
  if (parts.length > 1)
    throw new MalformedFrame(`control frame with ${parts.length} parts, expected 1`)
  if (first.length > CONTROL_FRAME_BYTES_MAX)
    throw new MalformedFrame(`control frame of ${first.length} bytes is too large`)
  const frame = decodeControl(type, reader)
  // Allow trailing bytes in HELLO and WELCOME, where future features may append fields.
  if (frame.type !== 'hello' && frame.type !== 'welcome') reader.expectEnd()
  return frame
}

/** Returns the channel name in a HELLO frame, if any, without decoding the whole frame. */
export function channelOfHello(parts: readonly Uint8Array[]): string | undefined {
  const first = parts[0]
  if (first?.[0] !== FRAME_TYPE.hello || first.length < HELLO_TEXT_AT) return undefined
  // Never throw here: exceptions are costly, and the connection's rate limit has not been checked
  // yet.
  const reader = new FrameReader(first)
  reader.skip(HELLO_TEXT_AT - 2)
  const length = reader.u16()
  if (length > HELLO_TEXT_BYTES_MAX) return undefined
  const end = Math.min(first.length, HELLO_TEXT_AT + length)
  let text = ''
  for (let at = HELLO_TEXT_AT; at < end; at++) text += String.fromCharCode(first[at] as number)
  return splitClusterText(text)[1]
}

function decodeControl(type: number, reader: FrameReader): WireFrame {
  switch (type) {
    case FRAME_TYPE.hello: {
      const version = reader.u16()
      if (version !== PROTOCOL_VERSION) {
        return { ...HELLO_OF_ANOTHER_VERSION, version }
      }
      const nonce = reader.u64()
      const cluster = reader.text()
      const to = reader.u32()
      if (to !== ANY_LISTENER) checkPid(to)
      const features = reader.u32()
      const endpoint = reader.text()
      const flags = reader.u8()
      const keyed = (flags & HELLO_KEYED) !== 0
      const asks = (flags & HELLO_ASKS) !== 0
      const offers = readOffers(reader)
      const hello = { version, nonce, cluster, to, features, endpoint, keyed, asks, offers }
      const hasProfile = asks && (flags & HELLO_PROFILE) !== 0
      return { type: 'hello', ...hello, ...(hasProfile && { profile: reader.text() }) }
    }
    case FRAME_TYPE.challenge:
      return {
        type: 'challenge',
        nonce: reader.u64(),
        pid: readPid(reader),
        incarnation: reader.id(),
        publicKey: reader.bytes(KEY_BYTES),
        challenge: reader.bytes(CHALLENGE_BYTES),
      }
    case FRAME_TYPE.proof:
      return { type: 'proof', nonce: reader.u64(), offers: readProvenOffers(reader) }
    case FRAME_TYPE.join:
      return { type: 'join', nonce: reader.u64(), offers: readOffers(reader) }
    case FRAME_TYPE.leave:
      return { type: 'leave', ended: readSessionRefs(reader) }
    case FRAME_TYPE.welcome:
      return {
        type: 'welcome',
        nonce: reader.u64(),
        pid: readPid(reader),
        incarnation: reader.id(),
        features: reader.u32(),
        maxMessageBytes: reader.u32(),
        maxMessageValues: reader.u32(),
        sessions: readReports(reader),
      }
    case FRAME_TYPE.refused:
      return decodeRefused(reader)
    case FRAME_TYPE.ack:
      return { type: 'ack', sessions: readReports(reader) }
    case FRAME_TYPE.ping:
      return { type: 'ping', token: reader.u64(), requestsReports: reader.u8() === 1 }
    case FRAME_TYPE.pong:
      return { type: 'pong', token: reader.u64() }
    case FRAME_TYPE.members: {
      const nonce = reader.u64()
      const flags = reader.u8()
      const members = readList(reader, MEMBERS_PER_FRAME_MAX, () => readMember(reader))
      const profile = (flags & MEMBERS_PROFILE) !== 0 && { profile: reader.text() }
      return { type: 'members', nonce, more: (flags & MEMBERS_MORE) !== 0, members, ...profile }
    }
    case FRAME_TYPE.taken:
      return {
        type: 'taken',
        pid: readPid(reader),
        epoch: reader.u32(),
        toEpoch: reader.u32(),
        ranges: readList(reader, RANGES_PER_FRAME_MAX, () => readRange(reader)),
      }
    case FRAME_TYPE.bye:
      return { type: 'bye', sessions: readReports(reader) }
    default:
      throw new MalformedFrame(`unknown frame type ${type}`)
  }
}

function decodeData(reader: FrameReader, parts: readonly Uint8Array[]): WireFrame {
  let batches: DataBatch[] = EMPTY_LIST
  // The first part holds the batches; separate bodies and binaries follow it.
  let partIndex = 1
  while (reader.remaining > 0) {
    if (batches.length === FRAME_BATCHES_MAX)
      throw new MalformedFrame(`more than ${FRAME_BATCHES_MAX} batches`)
    const batch = readBatch(reader, parts, partIndex)
    partIndex += batch.separateParts
    batches = append(batches, batch)
  }
  if (batches.length === 0 || partIndex !== parts.length) {
    throw new MalformedFrame(
      `wrong number of parts: expected ${partIndex}, got ${parts.length} ` +
        `(batches: ${batches.length})`,
    )
  }
  return { type: 'data', batches }
}

function readBatch(
  reader: FrameReader,
  parts: readonly Uint8Array[],
  partIndex: number,
): DataBatch {
  if (reader.remaining < BATCH_HEADER_BYTES) throw new MalformedFrame('truncated batch header')
  const sender = readPid(reader)
  const epoch = reader.u32()
  const toEpoch = reader.u32()
  const settled = reader.u64()
  const first = reader.u64()
  const count = reader.u32()
  const bytes = reader.u32()
  const separateParts = reader.u32()
  const flags = reader.u8()
  // Bound the count, or a small frame could make the receiver store millions of rejections.
  if (count === 0 || count > BATCH_ENTRIES_MAX || count * ENTRY_HEADER_BYTES > bytes) {
    throw new MalformedFrame(`invalid batch size (entries: ${count}, bytes: ${bytes})`)
  }
  if (partIndex + separateParts > parts.length) {
    const left = parts.length - partIndex
    throw new MalformedFrame(`too few parts for a batch: expected ${separateParts}, got ${left}`)
  }
  if (first === 0 || settled >= first) {
    throw new MalformedFrame(
      `a batch starts at sequence number ${first}, but must start after ${settled}`,
    )
  }
  const acknowledges = (flags & BATCH_ACKNOWLEDGES) === 0 ? undefined : readAcknowledgement(reader)
  const { offset } = reader
  const end = reader.skip(bytes)
  // Avoid object spread, which would double the time of this function.
  return {
    pid: sender,
    epoch,
    toEpoch,
    settled,
    first,
    count,
    urgent: (flags & BATCH_URGENT) !== 0,
    acknowledges,
    parts,
    offset,
    end,
    partIndex,
    separateParts,
  }
}

function readAcknowledgement(reader: FrameReader): Acknowledgement {
  return { epoch: reader.u32(), toEpoch: reader.u32(), settled: reader.u64() }
}

function readSessionRefs(reader: FrameReader): SessionRef[] {
  return readPids(reader, () => ({ pid: readPid(reader), epoch: reader.u32() }))
}

function decodeRefused(reader: FrameReader): WireFrame {
  const nonce = reader.u64()
  const code = reader.u8()
  if (code === REFUSED_ALL >>> 24) return decodeWrongVersion(reader)
  const reason = WIRE_REFUSALS[code]
  // `wrong-version` is valid only in its own fixed layout, which is handled above.
  if (reason === undefined || reason === 'wrong-version')
    throw new MalformedFrame('a refusal frame has an unknown reason code')
  const detail = reader.text()
  const flags = reader.u8()
  const pids = readPids(reader, () => readPid(reader))
  const truePid = (flags & REFUSED_TRUE_PID) === 0 ? undefined : readPid(reader)
  const final = (flags & REFUSED_FINAL) === 0 ? undefined : readFinalPosition(reader)
  return { type: 'refused', nonce, pids, reason, detail, truePid, final }
}

/**
 * Decodes the rest of a `wrong-version` REFUSED, after its first 0xFF. Its layout is the same in
 * every protocol version.
 */
function decodeWrongVersion(reader: FrameReader): WireFrame {
  const rest = [reader.u8(), reader.u8(), reader.u8()]
  const reason = WIRE_REFUSALS[reader.u8()]
  if (reason !== 'wrong-version' || rest.some((byte) => byte !== 0xff)) {
    throw new MalformedFrame('a refusal frame has an unknown reason code')
  }
  const detail = reader.text()
  reader.u8()
  return { type: 'refused', nonce: 0, pids: [], reason, detail }
}

function readFinalPosition(reader: FrameReader): FinalPosition {
  return {
    incarnation: reader.id(),
    epoch: reader.u32(),
    toEpoch: reader.u32(),
    settled: reader.u64(),
  }
}

function readPid(reader: FrameReader): number {
  return checkPid(reader.u32())
}

function checkPid(value: number): number {
  if (value > PID_MAX) throw new MalformedFrame(`pid ${value} exceeds ${PID_MAX}`)
  return value
}

function readOffers(reader: FrameReader): SessionOffer[] {
  return readPids(reader, () => readOffer(reader))
}

function readOffer(reader: FrameReader): SessionOffer {
  return {
    pid: readPid(reader),
    incarnation: reader.id(),
    epoch: reader.u32(),
    settled: reader.u64(),
  }
}

function readProvenOffers(reader: FrameReader): ProvenOffer[] {
  // Avoid object spread, which takes ten times as long.
  return readPids(reader, () => ({
    pid: readPid(reader),
    incarnation: reader.id(),
    epoch: reader.u32(),
    settled: reader.u64(),
    publicKey: reader.bytes(KEY_BYTES),
    mac: reader.bytes(KEY_BYTES),
  }))
}

function readMember(reader: FrameReader): WireMember {
  const pid = readPid(reader)
  const endpoint = reader.text()
  const keys = reader.u8()
  if (endpoint.length > MEMBER_ENDPOINT_MAX || keys > KEYS_PER_MEMBER_MAX) {
    throw new MalformedFrame(
      `member ${pid} has too many keys (${keys}), or its endpoint is too long`,
    )
  }
  const publicKeys: Uint8Array[] = []
  for (let left = keys; left > 0; left--) publicKeys.push(reader.bytes(KEY_BYTES))
  return { pid, endpoint, publicKeys }
}

function readReports(reader: FrameReader): SessionReport[] {
  let rejectionsLeft = REJECTIONS_PER_FRAME_MAX
  return readList(reader, REPORTS_PER_FRAME_MAX, () => {
    const report = {
      pid: readPid(reader),
      epoch: reader.u32(),
      toEpoch: reader.u32(),
      settled: reader.u64(),
      received: reader.u64(),
      credit: reader.u32(),
      replyCredit: reader.u32(),
      gap: reader.u8() === 1,
      rejections: readRejections(reader, rejectionsLeft),
    }
    rejectionsLeft -= report.rejections.length
    return report
  })
}

function readRange(reader: FrameReader): SequenceRange {
  const first = reader.u64()
  const last = reader.u64()
  if (first === 0 || last < first)
    throw new MalformedFrame(`invalid range of sequence numbers: ${first} to ${last}`)
  return { first, last }
}

const NO_REJECTIONS: readonly Rejection[] = []

function readRejections(reader: FrameReader, countMax: number): readonly Rejection[] {
  const count = reader.u32()
  if (count === 0) return NO_REJECTIONS
  if (count > countMax)
    throw new MalformedFrame(`more than ${REJECTIONS_PER_FRAME_MAX} rejections in one frame`)
  const all: Rejection[] = []
  for (let remaining = count; remaining > 0; remaining--) {
    const sequence = reader.u64()
    const reason = REJECTION_REASONS[reader.u8()]
    if (reason === undefined) throw new MalformedFrame('unknown rejection reason')
    all.push({ sequence, reason, detail: reader.text() })
  }
  return all
}

/** Reads a list with one item per pid. The length limit keeps a frame cheap to handle. */
function readPids<T>(reader: FrameReader, read: () => T): T[] {
  return readList(reader, PIDS_PER_FRAME_MAX, read)
}

/** Reads a u16 count, then the items. Does not preallocate, because the count is untrusted. */
function readList<T>(reader: FrameReader, countMax: number, read: () => T): T[] {
  const count = reader.u16()
  if (count > countMax)
    throw new MalformedFrame(`a list has ${count} items, but the limit is ${countMax}`)
  let all: T[] = EMPTY_LIST
  for (let remaining = count; remaining > 0; remaining--) all = append(all, read())
  return all
}
