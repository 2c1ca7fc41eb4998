/** The two ends of a request for the members, step by step, and what they do not fall for. */
import { describe, expect, it } from 'vitest'
import type { Asking, AskingEffect } from '../../../src/node/protocol/ask.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import type { KeyPair } from '../../../src/common/ports/keys.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import type { Receiver, ReceiverEffect } from '../../../src/node/protocol/receiver/receiver-state.ts'
import type { WireFrame, WireMember } from '../../../src/node/protocol/wire/frames.ts'
import { PLAIN_HELLO, PLAIN_RECEIVER } from './plain.ts'
import { configuredKeys } from '../../../src/common/keys/configured-keys.ts'
import { createAsking, stepAsking } from '../../../src/node/protocol/ask.ts'
import { createReceiver } from '../../../src/node/protocol/receiver/receiver-state.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { stepReceiver } from '../../../src/node/protocol/receiver/receiver.ts'

const pairs = Array.from({ length: 5 }, generateKeyPair)
const pairOf = (pid: Pid): KeyPair => pairs[pid]!
const incarnationOf = (pid: Pid): Incarnation => `${pid}`.repeat(16) as Incarnation
const peerOf = (pid: Pid) => ({
  pid,
  endpoint: `tcp://node-${pid}:7000`,
  publicKey: formatKey(pairOf(pid).publicKey),
})

/** Returns the keys of a node that knows those of `peers`. */
const keysOf = (pid: Pid, ...peers: readonly Pid[]) =>
  configuredKeys(pairOf(pid), peerOf(pid), new Map(peers.map((peer) => [peer, peerOf(peer)])))

const context = {
  nowMs: 0,
  random: () => 0.5,
  challenge: () => new Uint8Array(16).fill(9),
  mustWait: () => false,
}

/** Node 1, whose only peer is node 2. */
function seed(admitsOthers = true): Receiver {
  const limits = { windowBytes: 1_000, maxMessageBytes: 500, ...PLAIN_RECEIVER, admitsOthers }
  const identity = { pid: 1, incarnation: incarnationOf(1), cluster: 'lab', keys: keysOf(1, 2) }
  const receiver = createReceiver({ ...limits, ...identity })
  stepReceiver(receiver, { type: 'members', pids: new Set([2]) }, context)
  return receiver
}

function requester(pid: Pid, keys = keysOf(pid)): Asking {
  const { endpoint } = peerOf(pid)
  const listenerKey = pairOf(1).publicKey
  const identity = { cluster: 'lab', pid, incarnation: incarnationOf(pid), endpoint }
  return createAsking({ ...identity, keys, listenerKey })
}

const framesOf = (effects: readonly (ReceiverEffect | AskingEffect)[]): WireFrame[] =>
  effects.flatMap((one) => (one.type === 'send' ? decodeFrame(one.frame) : []))

/** Passes the frames of one end to the other, and returns what is neither sent nor answered. */
function exchange(receiver: Receiver, asking: Asking, alter = (frame: WireFrame) => frame) {
  const rest: (ReceiverEffect | AskingEffect)[] = []
  let [, fromRequester] = stepAsking(asking, { type: 'opened' }, context)
  while (fromRequester.length > 0) {
    const answers = framesOf(fromRequester).flatMap((frame) => {
      const event = { type: 'frame', connection: 'a', frame: alter(frame) } as const
      const [, effects] = stepReceiver(receiver, event, context)
      rest.push(...effects.filter(({ type }) => type !== 'send'))
      return framesOf(effects)
    })
    fromRequester = answers.flatMap((frame) => stepAsking(asking, { type: 'frame', frame }, context)[1])
    rest.push(...fromRequester.filter(({ type }) => type !== 'send'))
  }
  return rest
}

describe('a request for the members', () => {
  it('reaches the application with the proven key, and is answered in several frames', () => {
    const receiver = seed()
    const asking = requester(3)
    const [asked] = exchange(receiver, asking)
    const { pid, endpoint } = peerOf(3)
    const publicKeys = [pairOf(3).publicKey]
    expect(asked).toMatchObject({ request: { requester: { pid, endpoint, publicKeys } } })
    if (asked?.type !== 'asked') throw new Error('expected a request')
    const answer: WireMember[] = Array.from({ length: 600 }, (_, index) => ({
      pid: index,
      endpoint: `tcp://node-${index}:7000`,
      publicKeys: [pairOf(1).publicKey],
    }))
    const [, effects] = stepReceiver(
      receiver,
      { type: 'answer', request: asked.request, answer },
      context,
    )
    const frames = framesOf(effects)
    expect(frames).toHaveLength(3)
    const ends = frames.flatMap((frame) => stepAsking(asking, { type: 'frame', frame }, context)[1])
    expect(ends).toEqual([{ type: 'answered', members: answer }])
  })

  it.each([
    ['a key that the pid does not hold', 3, { publicKey: pairOf(4).publicKey }],
    ['bytes that are no public key', 3, { publicKey: new Uint8Array(32) }],
    ['the pid of a member', 3, { pid: 2 }],
    ['another incarnation', 3, { incarnation: incarnationOf(4) }],
    ['the key of another node for a member', 2, { publicKey: pairOf(3).publicKey }],
  ])('is refused with %s, before the application is asked', (_, pid, change) => {
    const effects = exchange(seed(), requester(pid), (frame) =>
      frame.type === 'proof'
        ? { ...frame, offers: frame.offers.map((offer) => ({ ...offer, ...change })) }
        : frame,
    )
    expect(effects).toMatchObject([
      { type: 'refused-peer', reason: 'not-proven' },
      { type: 'refused', detail: expect.stringMatching(/^not-proven/) },
    ])
  })

  it('is refused by a node without `admit`, which lists no peers to a stranger', () => {
    expect(exchange(seed(false), requester(3))).toEqual([
      expect.objectContaining({ type: 'refused-peer', pid: 3, reason: 'not-a-member' }),
      { type: 'refused', detail: 'not-a-member: node 1 does not admit node 3' },
    ])
  })

  it('is asked once per connection, which carries no sessions', () => {
    const receiver = seed()
    expect(exchange(receiver, requester(3))).toMatchObject([{ type: 'asked' }])
    expect(exchange(receiver, requester(3))).toEqual([])
    const hello = { type: 'hello', version: 2, nonce: 5, cluster: 'lab', to: 1 } as const
    const frame = { ...hello, ...PLAIN_HELLO, keyed: true, offers: [] }
    const event = { type: 'frame', connection: 'a', frame } as const
    expect(stepReceiver(receiver, event, context)[1]).toEqual([])
    stepReceiver(receiver, { type: 'disconnected', connection: 'a' }, context)
    expect(stepReceiver(receiver, event, context)[1]).toHaveLength(1)
  })

  it('keeps an endpoint and a challenge of the last 1,024 connections', () => {
    const receiver = seed()
    const [, effects] = stepAsking(requester(3), { type: 'opened' }, context)
    const [frame] = framesOf(effects)
    if (frame?.type !== 'hello') throw new Error('expected HELLO')
    const long = { ...frame, endpoint: 'x'.repeat(60_000) }
    for (let index = 0; index < 2_000; index++) {
      stepReceiver(receiver, { type: 'frame', connection: `${index}`, frame: long }, context)
    }
    expect([receiver.requesting.size, receiver.requesting.get('1999')?.endpoint]).toEqual([1_024, ''])
    expect(receiver.handshakes.size).toBe(0)
  })

  it('proves nothing to a listener that repeats the challenge of a third node', () => {
    // The asking node knows node 2, too: its key alone must not suffice.
    const asking = requester(3, keysOf(3, 1, 2))
    const [, [hello]] = stepAsking(asking, { type: 'opened' }, context)
    expect(hello?.type).toBe('send')
    const { nonce } = asking
    const identity = { pid: 2, incarnation: incarnationOf(2), publicKey: pairOf(2).publicKey }
    const frame = { type: 'challenge', nonce, ...identity, challenge: context.challenge() } as const
    const [, effects] = stepAsking(asking, { type: 'frame', frame }, context)
    expect(effects).toEqual([{ type: 'refused', detail: 'node 2 authenticated with a different key than the one listed for it' }])
  })

  it('takes 4,096 members of a listener that never ends', () => {
    const asking = requester(3)
    stepAsking(asking, { type: 'opened' }, context)
    const members = Array.from({ length: 1_024 }, (_, pid) => ({
      pid,
      endpoint: '',
      publicKeys: [],
    }))
    const frame = { type: 'members', nonce: asking.nonce, more: true, members } as const
    const step = () => stepAsking(asking, { type: 'frame', frame }, context)[1]
    expect([step(), step(), step()]).toEqual([[], [], []])
    expect(step()).toMatchObject([{ type: 'answered', members: { length: 4_096 } }])
  })
})
