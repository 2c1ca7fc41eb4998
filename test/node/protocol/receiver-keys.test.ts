/** Sessions of a pid that has several keys while one is replaced: each belongs to one of them. */
import { describe, expect, it } from 'vitest'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import type { KeyPair } from '../../../src/common/ports/keys.ts'
import type { Peer } from '../../../src/common/model/peer.ts'
import { NO_CHALLENGES, PLAIN_HELLO, PLAIN_RECEIVER } from './plain.ts'
import { configuredKeys } from '../../../src/common/keys/configured-keys.ts'
import { createReceiver } from '../../../src/node/protocol/receiver/receiver-state.ts'
import { dataFrameOf } from './entries.ts'
import { entryOf } from './session-harness.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { prove } from '../../../src/node/protocol/proof.ts'
import { stepReceiver } from '../../../src/node/protocol/receiver/receiver.ts'

const [own, former, present] = Array.from({ length: 3 }, generateKeyPair) as [
  KeyPair,
  KeyPair,
  KeyPair,
]
const peerOf = (pid: number, ...pairs: readonly KeyPair[]): Peer => ({
  pid,
  endpoint: `tcp://node-${pid}:7000`,
  publicKey: pairs.map(({ publicKey }) => formatKey(publicKey)),
})
const incarnation = 'a'.repeat(16) as Incarnation
const context = { ...NO_CHALLENGES, challenge: () => new Uint8Array(16) }

/** Returns node 1, whose peer 2 has two keys, and what callers do. */
function createListener() {
  const keys = configuredKeys(own, peerOf(1, own), new Map([[2, peerOf(2, former, present)]]))
  const identity = { pid: 1, incarnation: 'b'.repeat(16) as Incarnation, cluster: 'lab' }
  const limits = { windowBytes: 1_000, maxMessageBytes: 500 }
  const receiver = createReceiver({ ...PLAIN_RECEIVER, ...limits, ...identity, keys })
  const step = (event: Parameters<typeof stepReceiver>[1]): readonly string[] =>
    stepReceiver(receiver, event, context)[1].flatMap((effect) => {
      if (effect.type !== 'send') return []
      const frame = decodeFrame(effect.frame)
      return `${effect.connection}: ${frame.type === 'refused' ? frame.reason : frame.type}`
    })
  step({ type: 'members', pids: new Set([2]) })

  /** Proves pid 2 in the same incarnation, on a connection of its own. */
  function offer(connection: string, pair: KeyPair, epoch = 1): readonly string[] {
    const hello = { ...PLAIN_HELLO, keyed: true, version: 2, nonce: 1, cluster: 'lab', to: 1 }
    step({ type: 'frame', connection, frame: { type: 'hello', ...hello, offers: [] } })
    const { pid: to, incarnation: toIncarnation, cluster } = identity
    const recipient = { cluster, challenge: context.challenge(), to, toIncarnation }
    const session = { pid: 2, incarnation, epoch, settled: 0 }
    const offers = [
      prove(configuredKeys(pair, peerOf(2), new Map()), session, own.publicKey, recipient),
    ]
    return step({ type: 'frame', connection, frame: { type: 'proof', nonce: 2, offers } })
  }
  return { keys, receiver, step, offer }
}

describe('a session', () => {
  it('is not continued with another key, so that no message counts as received before', () => {
    const { receiver, offer } = createListener()
    offer('thief', former)
    const forged = receiver.sessions.get(2)!
    forged.received = forged.settled = 5
    offer('honest', present)
    expect(receiver.sessions.get(2)).toMatchObject({ connection: 'honest', received: 0 })
  })

  it('of a removed key does not keep out the process with the present one', () => {
    const { keys, step, offer } = createListener()
    offer('honest', present)
    expect(offer('thief', former, 1_000)).toEqual(['honest: superseded', 'thief: welcome'])
    keys.setPeer(peerOf(2, present))
    expect(step({ type: 'keys' })).toEqual(['thief: hello-required', 'honest: hello-required'])
    expect(offer('honest', present)).toEqual(['honest: welcome'])
  })

  it('that ends by another process or a key ends alone: what it has sent before is ignored', () => {
    const { keys, step, offer } = createListener()
    const late = decodeFrame(dataFrameOf([entryOf(1, 4, 1e9)], { pid: 2, toEpoch: 1 }))
    offer('former', former)
    offer('next', present)
    expect(step({ type: 'frame', connection: 'former', frame: late })).toEqual([])
    keys.setPeer(peerOf(2, former))
    step({ type: 'keys' })
    expect(step({ type: 'frame', connection: 'next', frame: late })).toEqual([])
  })
})

it('a HELLO that names a pid without a proof causes no event about it', () => {
  const { receiver } = createListener()
  const offers = [{ pid: 2, incarnation, epoch: 1, settled: 0 }]
  const hello = { ...PLAIN_HELLO, keyed: true, version: 2, nonce: 1, cluster: 'lab', to: 1, offers }
  for (const wrong of [{ cluster: 'other' }, { to: 9 }, { keyed: false }]) {
    const frame = { type: 'hello', ...hello, ...wrong } as const
    const [, effects] = stepReceiver(
      receiver,
      { type: 'frame', connection: 'thief', frame },
      context,
    )
    expect(effects.map(({ type }) => type)).toEqual(['send'])
  }
})
