/** Replies that a request takes before what is pending in front of them. */
import { describe, expect, it } from 'vitest'
import fc from 'fast-check'
import { SessionHarness } from './session-harness.ts'
import { inFlight } from '../../../src/node/protocol/session/outbound-session.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { sizeOf } from '../../../src/node/protocol/wire/entry.ts'

/** A paused inbox with one pending message. */
function pausedHarness(): SessionHarness {
  const harness = new SessionHarness(1)
  harness.start()
  harness.run(10)
  harness.pause()
  harness.send()
  harness.run(10)
  return harness
}

describe('replies that are taken early', () => {
  it('use up neither the window nor memory, however many there are', () => {
    const harness = pausedHarness()
    // The window for replies is 8,000 bytes.
    for (let round = 0; round < 100; round++) {
      harness.reply(900)
      harness.run(3)
    }
    harness.run(10)
    expect(harness.deliveries).toHaveLength(100)
    expect(harness.settled).toEqual({ delivered: 100, dead: [] })
    expect(harness.session.buffer).toMatchObject({ unacked: 1, queued: 0 })
    expect(harness.receiver.sessions.get(1)).toMatchObject({ settled: 0, bufferedBatches: 1 })
    harness.resume()
    harness.run(10)
    expect(harness.session).toMatchObject({ settled: 101, takenEarly: undefined, written: 0 })
    expect(harness.receiver.sessions.get(1)).toMatchObject({ bufferedBytes: 0, bufferedBatches: 0 })
  })

  it('are not sent to the next incarnation, and are not in doubt', () => {
    for (const end of ['bye', 'restart']) {
      const harness = pausedHarness()
      harness.reply()
      harness.run(10)
      if (end === 'bye') harness.atReceiver({ type: 'bye' })
      harness.run(2)
      harness.restart()
      harness.run(5_000)
      expect(harness.deliveries.filter(({ msgId }) => msgId === 2)).toHaveLength(1)
      expect(harness.settled.dead.map(({ msgId }) => msgId)).toEqual(end === 'bye' ? [] : [1])
    }
  })

  it('come once, where the inbox discards the rest before or after its sender knows', () => {
    for (const isKnown of [false, true]) {
      const harness = pausedHarness()
      harness.reply()
      harness.reply(10, false)
      // The entries are on the wire. Where ACK and TAKEN are lost, the sender repeats all of them.
      harness.faults = { lose: isKnown ? 0 : 1, double: 0, delayMaxMs: 0 }
      harness.run(10)
      harness.faults = { lose: 0, double: 0, delayMaxMs: 0 }
      expect(harness.deliveries).toHaveLength(1)
      expect(harness.settled.delivered).toBe(isKnown ? 1 : 0)
      harness.discard()
      harness.run(500)
      harness.resume()
      harness.run(100)
      expect(harness.deliveries.map(({ msgId }) => msgId)).toEqual([2, 1, 3])
      expect(harness.settled).toEqual({ delivered: 3, dead: [] })
    }
  })

  it('count until they are settled, at a sender that does not know TAKEN', () => {
    const harness = pausedHarness()
    for (const [connection, handshake] of harness.receiver.handshakes) {
      harness.receiver.handshakes.set(connection, { ...handshake, features: 0 })
    }
    for (let count = 0; count < 20; count++) harness.reply(900)
    harness.run(3_000)
    expect(harness.deliveries).toHaveLength(9)
    const { length } = harness.receiverEffects
    harness.run(10_000)
    // It waits, and is only probed.
    expect(harness.receiverEffects.length - length).toBeLessThan(50)
    harness.resume()
    harness.run(3_000)
    expect(harness.deliveries).toHaveLength(21)
  })
})

it('replies that no request waits for fill the window, and then wait: none is sent again', () => {
  const harness = pausedHarness()
  for (let count = 0; count < 300; count++) {
    harness.reply(10, false)
    harness.run(3)
  }
  const reports = harness.receiverEffects.flatMap((effect) => {
    const frame = effect.type === 'send' ? decodeFrame(effect.frame) : undefined
    return frame?.type === 'ack' ? frame.sessions : []
  })
  expect(reports.filter(({ gap }) => gap)).toEqual([])
  expect(reports.at(-1)).toMatchObject({ settled: 0, credit: 0 })
  expect(harness.session.buffer.queued).toBeGreaterThan(100)
  harness.resume()
  harness.run(100)
  expect(harness.settled).toEqual({ delivered: 301, dead: [] })
})

const COMMON = ['send', 'reply', 'late', 'run', 'run'] as const
const actions = fc.array(
  fc.record({
    type: fc.constantFrom(...COMMON, ...COMMON, ...COMMON, 'pause', 'resume', 'discard', 'cut'),
    size: fc.integer({ min: 1, max: 40 }),
  }),
  { maxLength: 60 },
)

it('every entry comes once, and those that are not taken early in order, with faults', () => {
  fc.assert(
    fc.property(actions, fc.nat(), (script, seed) => {
      const harness = new SessionHarness(seed)
      harness.start()
      harness.run(10)
      harness.faults = { lose: 0.2, double: 0, delayMaxMs: 0 }
      harness.pause()
      const replies = new Set<number>()
      for (const { type, size } of script) {
        if (type === 'run') harness.run(size / 8)
        else if (type === 'send') harness.send(size * 20)
        else if (type === 'reply') {
          harness.reply(size * 20)
          replies.add(harness.sent)
        } else if (type === 'late') {
          harness.reply(size * 20, false)
          replies.add(harness.sent)
        } else harness[type]()
        const { buffer, unackedBytes, written, writtenBytes } = harness.session
        const sizes = Array.from({ length: buffer.unacked }, (_, at) => sizeOf(buffer.at(at)!))
        const sum = (all: number[]): number => all.reduce((total, one) => total + one, 0)
        expect([unackedBytes, writtenBytes]).toEqual([sum(sizes), sum(sizes.slice(0, written))])
      }
      harness.faults = { lose: 0, double: 0, delayMaxMs: 0 }
      harness.resume()
      harness.run(30_000)
      const msgIds = harness.deliveries.map(({ msgId }) => msgId)
      expect([...msgIds].sort((a, b) => a - b)).toEqual(msgIds.map((_, index) => index + 1))
      expect(msgIds).toHaveLength(harness.sent)
      const ordinary = msgIds.filter((msgId) => !replies.has(msgId))
      expect(ordinary).toEqual([...ordinary].sort((a, b) => a - b))
      expect(harness.settled).toEqual({ delivered: harness.sent, dead: [] })
      expect(inFlight(harness.session)).toBe(0)
      expect(harness.receiver.sessions.get(1)?.ofPid.bytes ?? 0).toBe(0)
    }),
  )
})
