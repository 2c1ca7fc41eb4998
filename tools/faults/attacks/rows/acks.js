/** A listener that acknowledges what it should not, or nothing. The victim sends 20 KB to it. */
import {
  CONTROL_FRAME_BYTES_MAX,
  REJECTIONS_PER_FRAME_MAX,
} from '../../../../dist/protocol/wire/frames.js'
import { encodeFrame } from '../../../../dist/protocol/wire/encode-frame.js'

const HANG_UP_MS = 3_000
const REJECTIONS = REJECTIONS_PER_FRAME_MAX
/** Without its text. */
const REJECTION_BYTES = 11
/** With texts of this size an ACK of all rejections is as large as it may be. */
const LONG_TEXT_BYTES = Math.floor(CONTROL_FRAME_BYTES_MAX / REJECTIONS) - REJECTION_BYTES - 1
const GAPS_PER_TURN = 20

/** Listens, waits for the victim, and repeats `frame` for it. */
function repeat(act, { perTurn = 1 } = {}) {
  return async (attacker) => {
    const listener = await attacker.listen()
    const caller = await listener.caller()
    for (let round = 0; !attacker.over; round++) {
      for (let sent = 0; sent < perTurn; sent++) {
        attacker.count('frames')
        const present = listener.latest ?? caller
        await act(listener, present, attacker, round)
      }
      await attacker.wait(1)
    }
  }
}

const ackRow = (name, about, run, more = {}) => ({
  name,
  letter: 'g',
  talks: true,
  about,
  run,
  ...more,
})

function rejections(count) {
  return Array.from({ length: count }, (_, index) => ({
    sequence: index + 1,
    reason: 'malformed',
    detail: 'forged',
  }))
}

/** Returns an ACK of 15 MB with 900,000 rejections: no report alone has more than are allowed. */
export function rejectingAck(report) {
  const session = { ...report, rejections: rejections(8_192) }
  const sessions = Array.from({ length: 110 }, () => session)
  return encodeFrame({ type: 'ack', sessions })
}

/** Returns an ACK whose texts have this size: `encodeFrame` would truncate them. */
function fullAck(report, textBytes) {
  const frame = encodeFrame({ type: 'ack', sessions: [{ ...report, rejections: [] }] })
  const head = Buffer.from(frame)
  // The count is the last field.
  head.writeUInt32BE(REJECTIONS, head.length - 4)
  const itemBytes = REJECTION_BYTES + textBytes
  const items = Buffer.alloc(itemBytes * REJECTIONS, 'x')
  for (let index = 0; index < REJECTIONS; index++) {
    const at = index * itemBytes
    items.writeBigUInt64BE(BigInt(index + 1), at)
    items[at + 8] = 0
    items.writeUInt16BE(textBytes, at + 9)
  }
  return Buffer.concat([head, items])
}

/** Repeats a full ACK, as a listener. */
function repeatFull(textBytes) {
  return repeat((listener, caller) => {
    caller.frame ??= fullAck(caller.report, textBytes)
    return listener.send(caller.id, caller.frame)
  })
}

/** Repeats a full ACK as a caller, which may send none. */
async function sendFull(attacker) {
  const { link, session } = await attacker.session()
  const numbers = { toEpoch: 1, settled: 0, received: 0, credit: 0, replyCredit: 0, gap: false }
  const frame = fullAck({ ...session.ref, ...numbers }, LONG_TEXT_BYTES)
  while (!attacker.over && !link.closed) {
    attacker.count('frames')
    await link.send([frame])
  }
}

function flipped(bytes, random) {
  bytes[Math.floor(random() * bytes.length)] ^= 1 << Math.floor(random() * 8)
  return bytes
}

export const ACKS = [
  ackRow(
    'gap-unread',
    'says that entries are missing, reads nothing, and hangs up',
    async (attacker) => {
      const listener = await attacker.listen()
      const caller = await listener.caller()
      listener.stopReading()
      const endMs = performance.now() + HANG_UP_MS
      while (!attacker.over && performance.now() < endMs) {
        for (let sent = 0; sent < GAPS_PER_TURN; sent++) {
          attacker.count('frames')
          await listener.ack(caller, { gap: true })
        }
        await attacker.wait(5)
      }
    },
    { finding: 'F2' },
  ),
  ackRow(
    'gap-read',
    'says for ever that entries are missing, and reads them',
    repeat((listener, caller) => listener.ack(caller, { gap: true }), { perTurn: GAPS_PER_TURN }),
    { finding: 'F8' },
  ),
  ackRow(
    'never-ack',
    'acknowledges nothing',
    async (attacker) => {
      const listener = await attacker.listen()
      await listener.caller()
      await attacker.untilOver()
    },
    // All listeners of an outsider end like this one.
    { roles: ['outsider', 'member'] },
  ),
  ackRow(
    'ack-nonsense',
    'ACK beyond what was sent, backwards, of other epochs, with credit of 2^32 - 1',
    repeat(async (listener, caller, attacker, round) => {
      const beyond = { settled: 2 ** 53 - 1, received: 2 ** 53 - 1 }
      const most = { credit: 2 ** 32 - 1, replyCredit: 2 ** 32 - 1 }
      const kinds = [beyond, { settled: 5, received: 1 }, most, { epoch: 99 }, { toEpoch: 99 }]
      await listener.ack(caller, kinds[round % kinds.length])
      await listener.ack(caller, { rejections: rejections(1_000) })
    }),
  ),
  ackRow('giant-ack', 'an ACK as large as it may be', repeatFull(LONG_TEXT_BYTES)),
  ackRow('giant-ack-caller', 'the same from a caller', sendFull, { talks: false }),
  ackRow('many-rejections', `ACK with ${REJECTIONS} rejections`, repeatFull(0)),
  ackRow('spread-rejections', 'ACK with 900,000 rejections in 110 reports', async (attacker) => {
    const listener = await attacker.listen()
    const { id, report } = await listener.caller()
    const ack = rejectingAck(report)
    while (!attacker.over) {
      attacker.count('frames')
      const caller = listener.latest
      await listener.send(caller?.id ?? id, ack)
      await attacker.wait(100)
    }
  }),
  ackRow(
    'welcome-flips',
    'WELCOME with changed bits',
    repeat((listener, caller, { pids, random }) => {
      const { incarnation } = listener
      const limits = { features: 3, maxMessageBytes: 2 ** 24, maxMessageValues: 65_536 }
      const sessions = [caller.report]
      const welcome = { type: 'welcome', nonce: 0, pid: pids.attacker, incarnation }
      return listener.send(
        caller.id,
        flipped(encodeFrame({ ...welcome, ...limits, sessions }), random),
      )
    }),
  ),
  ackRow(
    'refusals',
    'REFUSED for every reason, with final positions',
    repeat((listener, caller, { pids }, round) => {
      const reasons = ['not-a-member', 'wrong-pid', 'superseded', 'hello-required', 'not-proven']
      const { epoch, toEpoch } = caller.report
      const final = { incarnation: listener.incarnation, epoch, toEpoch, settled: round }
      const reason = reasons[round % reasons.length]
      const refusal = { nonce: 0, pids: [pids.victim], reason, detail: 'forged' }
      const frame = { type: 'refused', ...refusal, ...(round % 2 === 0 ? {} : { final }) }
      return listener.send(caller.id, encodeFrame(frame))
    }),
  ),
]
