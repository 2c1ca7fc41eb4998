/** Acknowledgements of a receiver, and the frames that one frame may cause. */
import { NO_CHALLENGES, PLAIN_HELLO, PLAIN_RECEIVER } from './plain.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import { describe, expect, it } from 'vitest'
import {
  type Receiver,
  type ReceiverEffect,
  createReceiver,
  type ReceiverEvent,
} from '../../../src/node/protocol/receiver/receiver-state.ts'
import { stepReceiver } from '../../../src/node/protocol/receiver/receiver.ts'
import { FEATURE } from '../../../src/node/protocol/wire/features.ts'
import type { SessionOffer, WireFrame } from '../../../src/node/protocol/wire/frames.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { encodeDataFrame } from '../../../src/node/protocol/wire/data-frame.ts'
import { entryWith, batchOf } from './entries.ts'

const offer = (pid: number): SessionOffer => ({
  pid,
  incarnation: '00000000000000aa' as Incarnation,
  epoch: 1,
  settled: 0,
})

function openReceiver(features = 0): {
  receiver: Receiver
  step: (event: ReceiverEvent) => readonly ReceiverEffect[]
} {
  const identity = { pid: 9, incarnation: '00000000000000bb' as Incarnation, cluster: 'c' }
  const receiver = createReceiver({
    ...identity,
    windowBytes: 1e6,
    maxMessageBytes: 1e6,
    ...PLAIN_RECEIVER,
  })
  const step = (event: ReceiverEvent): readonly ReceiverEffect[] =>
    stepReceiver(receiver, event, NO_CHALLENGES)[1]
  step({ type: 'members', pids: new Set([1, 2]) })
  const hello = {
    type: 'hello',
    version: 2,
    nonce: 1,
    cluster: 'c',
    to: 9,
    ...PLAIN_HELLO,
    features,
  } as const
  step({
    type: 'frame',
    connection: 'x',
    frame: { ...hello, offers: [offer(1), offer(2)] },
  })
  return { receiver, step }
}

const sent = (effects: readonly ReceiverEffect[]): WireFrame[] =>
  effects.flatMap((effect) => (effect.type === 'send' ? [decodeFrame(effect.frame)] : []))
const data = (...batches: ReturnType<typeof batchOf>[]): ReceiverEvent => ({
  type: 'frame',
  connection: 'x',
  frame: decodeFrame(encodeDataFrame(batches)),
})

describe('a receiver', () => {
  it('remembers a bounded number of removed members', { tags: 'slow' }, () => {
    const { receiver, step } = openReceiver()
    for (let first = 10; first < 5_000; first += 1_000) {
      const pids = Array.from({ length: 1_000 }, (_, index) => first + index)
      step({ type: 'members', pids: new Set(pids) })
      const offers = pids.map(offer)
      step({ type: 'frame', connection: 'x', frame: { type: 'join', nonce: 1, offers } })
    }
    step({ type: 'members', pids: new Set() })
    expect(receiver.refusedPeers.size).toBe(4_096)
  })

  it('lists all entries that were taken early, and repeats them for PING, but not for DATA', () => {
    const { receiver, step } = openReceiver(FEATURE.taken)
    const entries = Array.from({ length: 3_000 }, () => entryWith([1]))
    const batch = data(batchOf(entries, { pid: 1, toEpoch: 1 }))
    step(batch)
    const session = receiver.sessions.get(1)!
    const ranges = entries.flatMap((_, at) => (at % 2 ? [{ first: at + 1, last: at + 1 }] : []))
    step({ type: 'taken-early', session, ranges, bytes: 0, isFinished: false })
    const frames = sent(step({ type: 'flush' }))
    expect(frames.map(({ type }) => type)).toEqual(['ack', 'taken', 'taken'])
    expect(frames.flatMap((frame) => (frame.type === 'taken' ? frame.ranges : []))).toEqual(ranges)
    // A small frame that comes again causes no large answer.
    step(batch)
    expect(sent(step({ type: 'flush' })).map(({ type }) => type)).toEqual(['ack'])
    const ping = { type: 'ping', token: 1, requestsReports: true } as const
    const answers = sent(step({ type: 'frame', connection: 'x', frame: ping }))
    expect(answers.map(({ type }) => type)).toEqual(['ack', 'taken', 'pong'])
  })

  it('counts the bytes of an unfinished batch, separate bodies included', () => {
    const { receiver, step } = openReceiver()
    step(data(batchOf([entryWith(new Uint8Array(40_000)), entryWith([1])], { pid: 1, toEpoch: 1 })))
    expect(receiver.sessions.get(1)?.bufferedBytes).toBeGreaterThanOrEqual(40_000 + 13 + 14)
  })

  it.each(['another incarnation', 'a session after LEAVE'])(
    'counts what a pid has in the inbox for %s, too',
    (next) => {
      const { receiver, step } = openReceiver()
      const offer = { pid: 1, epoch: 2, settled: 0 }
      const join = (incarnation: string): ReceiverEvent => {
        const offers = [{ ...offer, incarnation: incarnation as Incarnation }]
        return { type: 'frame', connection: 'x', frame: { type: 'join', nonce: 1, offers } }
      }
      const large = batchOf([entryWith(new Uint8Array(900_000))], { pid: 1, toEpoch: 1 })
      const isAccepted = (batch: typeof large): boolean =>
        step(data(batch)).some(({ type }) => type === 'deliver')
      for (let first = 1; first <= 3; first++) {
        expect(isAccepted({ ...large, first, settled: 0 })).toBe(true)
      }
      const former = receiver.sessions.get(1)
      if (next === 'a session after LEAVE') {
        const ended = [{ pid: 1, epoch: 1 }]
        step({ type: 'frame', connection: 'x', frame: { type: 'leave', ended } })
      }
      step(join('00000000000000cc'))
      const session = receiver.sessions.get(1)
      const again = { ...large, epoch: 2, toEpoch: session?.toEpoch ?? 0 }
      expect(isAccepted(again)).toBe(false)
      if (former === undefined) throw new Error('no session')
      const { bufferedBytes: bytes } = former
      step({ type: 'settled', session: former, count: 3, bytes, rejections: [] })
      expect(isAccepted(again)).toBe(true)
      expect(session?.ofPid.bytes).toBe(session?.bufferedBytes)
    },
  )

  it('reports more rejections than one frame may have in several', () => {
    const { receiver, step } = openReceiver()
    const detail = 'x'.repeat(200)
    for (const session of receiver.sessions.values()) {
      step(data(batchOf([entryWith([1])], { pid: session.pid, toEpoch: session.toEpoch })))
      const rejections = Array.from({ length: 5_096 }, (_, at) => {
        return { sequence: at + 1, reason: 'malformed', detail } as const
      })
      step({ type: 'settled', session, count: 5_096, bytes: 0, rejections })
    }
    const offers = [...receiver.sessions.values()].map(({ pid, incarnation, epoch }) => {
      return { pid, incarnation, epoch, settled: 0 }
    })
    const join = { type: 'join', nonce: 2, offers } as const
    const frames = [
      ...sent(step({ type: 'flush' })),
      ...sent(step({ type: 'frame', connection: 'x', frame: join })),
      ...sent(step({ type: 'bye' })),
    ]
    const reported = frames.map((frame) => {
      const sessions = 'sessions' in frame ? frame.sessions : []
      return [frame.type, ...sessions.map(({ pid, rejections }) => [pid, rejections.length])]
    })
    const bothBy = (type: string) => [1, 2].map((pid) => [type, [pid, 5_096]])
    expect(reported).toEqual(['ack', 'welcome', 'bye'].flatMap(bothBy))
  })

  it('does not report a session that has ended', () => {
    const { step } = openReceiver()
    step(data(batchOf([entryWith([1])], { pid: 1, toEpoch: 1 })))
    step({
      type: 'frame',
      connection: 'x',
      frame: { type: 'leave', ended: [{ pid: 1, epoch: 1 }] },
    })
    expect(sent(step({ type: 'flush' }))).toEqual([])
  })

  it('sends hello-required once per frame with several unknown sessions', () => {
    const { step } = openReceiver()
    const batches = [5, 6, 7].map((pid) => batchOf([entryWith([1])], { pid }))
    expect(sent(step(data(...batches))).map(({ type }) => type)).toEqual(['refused'])
  })

  it('reports before PONG only if PING requests it', () => {
    const { step } = openReceiver()
    const ping = (requestsReports: boolean): string[] =>
      sent(
        step({
          type: 'frame',
          connection: 'x',
          frame: { type: 'ping', token: 1, requestsReports },
        }),
      ).map(({ type }) => type)
    expect([ping(false), ping(true)]).toEqual([['pong'], ['ack', 'pong']])
  })
})
