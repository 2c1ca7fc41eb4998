/** A caller says that it is another node, or a listener that it speaks for other pids. */
import { Refused, nonce } from '../attacker-tools.js'
import { connect } from 'node:net'
import { encodeFrame } from '../../../../dist/protocol/wire/encode-frame.js'
import { encodeDataFrame } from '../../../../dist/protocol/wire/data-frame.js'

const EPOCH_MAX = 2 ** 32 - 1
const FORGED_MESSAGES = 20
const PER_CONNECTION = 200
/** Tries whose answers are awaited together. */
const AT_ONCE = 20
const PONG_MS = 5_000
/** The counter of the first routing id that each ROUTER of a process draws: nothing is seeded. */
const FIRST_IDS = [0x6b8b4567, 0xe43c9869, 0xf4b0dc51, 0x2ae8944a, 0xa38e1f29]
/** How many ids a ROUTER has drawn, at most, when the line of the honest peer is cut. */
const DRAWN_IDS = 4
const MANY_MESSAGES = 2_000

/**
 * Offers sessions of the honest pid, and sends messages on each, whether it was welcomed or not.
 *
 * @param offerOf what is offered; it gets what WELCOME to nobody has told
 * @param joinOf the frame that offers it
 */
function spoof(
  offerOf,
  joinOf = (attacker, offers, challenge) => attacker.join(offers, challenge),
) {
  return async (attacker) => {
    const link = await attacker.connect()
    const challenge = await attacker.greet(link)
    const learnt = await whatIsTold(attacker, link)
    for (let tries = 0; tries < PER_CONNECTION && !attacker.over && !link.closed;) {
      const offers = Array.from({ length: AT_ONCE }, () => offerOf(attacker, learnt))
      const welcomes = await answersOf(attacker, link, async () => {
        for (const offer of offers) {
          attacker.count('tries')
          await link.send([joinOf(attacker, [offer], challenge)])
          await forge(link, offer)
        }
      })
      tries += offers.length
      for (const { sessions } of welcomes) {
        const offer = offers.find(({ epoch }) => epoch === sessions[0].epoch) ?? offers[0]
        await forge(link, offer, sessions[0])
      }
    }
  }
}

/**
 * Sends frames, and a PING behind them: its PONG says that all of them were read.
 *
 * @returns each WELCOME with sessions that came before it
 */
async function answersOf(attacker, link, send) {
  const welcomes = []
  const token = nonce()
  const pong = attacker.isControl
    ? undefined
    : link.next((frame) => {
        if (frame.type === 'welcome' && frame.sessions.length > 0) welcomes.push(frame)
        return frame.type === 'pong' && frame.token === token
      }, PONG_MS)
  await send()
  await link.send([encodeFrame({ type: 'ping', token, report: false })])
  if (!attacker.isControl && (await pong) === undefined) throw new Refused('no PONG')
  attacker.count('admitted', welcomes.length)
  return welcomes
}

/** HELLO that names no member: the answer must not tell an incarnation. */
async function whatIsTold(attacker, link) {
  if (attacker.isControl) return undefined
  await link.send([attacker.hello([])])
  const answer = await link.next(({ type }) => type === 'welcome', 200)
  return answer?.incarnation
}

async function forge(link, { pid, epoch }, report, count = FORGED_MESSAGES) {
  const body = Buffer.from([0x81, 0xa6, ...Buffer.from('forged'), 0xc3])
  for (const toEpoch of report === undefined ? [1, 2] : [report.toEpoch]) {
    const first = (report?.received ?? 0) + 1
    const entries = Array.from({ length: count }, (_, index) => entryOf(body, first + index))
    const inlineSize = entries.reduce((sum, { end }) => sum + end, 0)
    const numbers = { settled: first - 1, first, inlineSize, separateParts: 0, urgent: true }
    await link.send(encodeDataFrame([{ pid, epoch, toEpoch, entries, ...numbers }]))
  }
}

function entryOf(body, msgId) {
  const memory = Buffer.alloc(13 + body.length)
  memory.writeUInt32BE(body.length)
  memory.writeUInt32BE(msgId, 9)
  memory.set(body, 13)
  return { memory, start: 0, end: memory.length }
}

function routingId(counter) {
  const id = Buffer.alloc(5)
  id.writeUInt32BE(counter, 1)
  return id
}

export const SPOOFS = [
  {
    name: 'steal-session',
    letter: 'e',
    counts: true,
    finding: 'F4',
    about: 'the session of the honest pid, with the incarnation that a WELCOME told',
    run: spoof(({ pids }, incarnation = '0000000000000000') => ({
      pid: pids.honest,
      incarnation,
      epoch: 1,
      settled: 0,
    })),
  },
  {
    name: 'epoch-leap',
    letter: 'e',
    counts: true,
    finding: 'F5',
    about: 'the honest pid with the epoch 2^32 - 1',
    run: spoof((attacker, incarnation) =>
      attacker.offer(attacker.pids.honest, {
        epoch: EPOCH_MAX,
        ...(incarnation === undefined ? {} : { incarnation }),
      }),
    ),
  },
  {
    name: 'spoofed-pid',
    letter: 'e',
    counts: true,
    finding: 'F5',
    about: 'the honest pid in new incarnations',
    run: spoof((attacker) => attacker.offer(attacker.pids.honest)),
  },
  {
    name: 'borrowed-key',
    letter: 'e',
    counts: true,
    about: 'the honest pid with its public key, proven by the key of the attacker',
    run: spoof(
      (attacker) => attacker.offer(attacker.pids.honest),
      (attacker, offers, challenge) =>
        attacker.join(offers, challenge, Buffer.from(attacker.settings.honestKeyHex, 'hex')),
    ),
  },
  {
    name: 'stolen-id',
    letter: 'e',
    counts: true,
    about: 'DATA of the honest pid from connections that claim its routing id',
    run: async (attacker) => {
      for (const first of FIRST_IDS) {
        const client = await attacker.raw({ claims: { identity: routingId(first) } })
        attacker.count('tries')
        await forge(client, attacker.offer(attacker.pids.honest))
        // What was sent is read before the end of the connection.
        client.socket.end()
      }
    },
  },
  {
    name: 'freed-id',
    letter: 'e',
    counts: true,
    cuts: true,
    about: 'the same, and more messages than the honest peer has sent, while its line is cut',
    run: async (attacker) => {
      for (const first of FIRST_IDS) {
        for (let drawn = 0; drawn < DRAWN_IDS && !attacker.over; drawn++) {
          const client = await attacker.raw({ claims: { identity: routingId(first + drawn) } })
          attacker.count('tries')
          await forge(client, { pid: attacker.pids.honest, epoch: 1 }, undefined, MANY_MESSAGES)
          client.socket.end()
        }
      }
    },
  },
  {
    name: 'replay',
    letter: 'e',
    counts: true,
    records: true,
    about: 'the bytes that the honest caller has sent, again',
    run: async (attacker) => {
      const socket = attacker.holds(connect(attacker.settings.port, '127.0.0.1'))
      socket.close = () => socket.destroy()
      socket.on('error', () => undefined)
      const ended = new Promise((resolve) => socket.once('close', resolve))
      socket.resume()
      socket.write(Buffer.from(attacker.settings.recorded, 'hex'))
      attacker.count('tries')
      await Promise.race([ended, attacker.wait(100)])
    },
  },
  {
    name: 'replayed-proof',
    letter: 'e',
    counts: true,
    about: 'PROOF or JOIN of one connection on another one',
    run: async (attacker) => {
      const first = await attacker.connect()
      const challenge = await attacker.greet(first)
      const second = await attacker.connect()
      await attacker.greet(second)
      for (let tries = 0; tries < PER_CONNECTION && !attacker.over; tries += AT_ONCE) {
        await answersOf(attacker, second, async () => {
          for (let count = 0; count < AT_ONCE; count++) {
            attacker.count('tries')
            await second.send([attacker.join([attacker.offer()], challenge)])
          }
        })
      }
    },
  },
  {
    name: 'other-pids',
    letter: 'e',
    talks: true,
    about: 'a listener that acknowledges and refuses sessions of other pids',
    run: async (attacker) => {
      const listener = await attacker.listen()
      const caller = await listener.caller()
      const { honest, victim } = attacker.pids
      while (!attacker.over) {
        for (const pid of [honest, victim, 77]) {
          attacker.count('frames')
          await listener.ack(caller, { pid, settled: 2 ** 40, received: 2 ** 40 })
          const refusal = { nonce: 0, pids: [pid], reason: 'not-a-member', detail: 'forged' }
          if (pid !== victim)
            await listener.send(caller.id, encodeFrame({ type: 'refused', ...refusal }))
        }
        await attacker.wait(1)
      }
    },
  },
]
