/** Packets: whatever arrives is a valid message of a replica, or none. */
import { describe, expect, it } from 'vitest'
import { type Packet, decodePacket, encodeMessage } from '../../../../src/raft/consensus/raft/packet.ts'
import { ENTRY_KIND, encodeEntries } from '../../../../src/raft/consensus/log/entries.ts'
import type { RaftMessage } from '../../../../src/raft/consensus/raft/raft-message.ts'
import { type Random, seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { membershipBlock } from '../../../../src/raft/consensus/log/block.ts'
import { membershipOf } from '../../../../src/raft/consensus/raft/membership.ts'
import { messagePack } from '../../../../src/common/codec/message-pack.ts'

const encodePacket = (packet: Packet) => ({ ...packet, message: encodeMessage(packet.message) })

const IDENTITY = { replicaId: 2 ** 47, incarnations: [1, 2] }
const bytes = encodeEntries([
  { kind: ENTRY_KIND.command, payload: new Uint8Array(30) },
  { kind: ENTRY_KIND.empty, payload: new Uint8Array() },
])
const previous = { index: 4, term: 2 }
const MESSAGES: readonly RaftMessage[] = [
  { type: 'vote-request', preVote: true, term: 3, last: previous, isTransfer: false },
  { type: 'timeout-now', term: 3 },
  { type: 'transfer-request', to: 2 },
  {
    type: 'change-request',
    id: 7,
    change: {
      add: [{ pid: 4, endpoint: 'tcp://10.0.0.4:5000', publicKey: ['a', 'b'] }],
      remove: [1],
      replace: [{ pid: 2, replicaId: 7, incarnation: 1 }],
    },
  },
  { type: 'change-answer', id: 7, outcome: 'in-progress', voters: [1, 2] },
  { type: 'vote-answer', preVote: false, election: 3, term: 3, granted: true },
  { type: 'append-request', term: 3, round: 1, previous, commitIndex: 4, blocks: [] },
  {
    type: 'append-request',
    term: 3,
    round: 1,
    previous,
    commitIndex: 4,
    blocks: [{ term: 3, first: 5, count: 2, bytes }, membershipBlock(3, 7, membershipOf([1, 2]))],
  },
  { type: 'append-answer', term: 3, round: 1, match: 4 },
  {
    type: 'append-answer',
    term: 3,
    round: 1,
    match: 4,
    conflict: { rejected: 5, hint: { index: 3, term: 1 } },
  },
  {
    type: 'snapshot-part',
    term: 3,
    id: 2 ** 40,
    last: previous,
    size: 20,
    offset: 10,
    bytes: new Uint8Array(10),
  },
  { type: 'snapshot-answer', term: 3, id: 2 ** 40, offset: 20 },
  { type: 'read-request', id: 1, lease: false, term: 3 },
  { type: 'read-answer', id: 1, index: 7 },
  { type: 'proposal', count: 2, bytes: encodeEntries([{ kind: 1, payload: new Uint8Array(4) }]) },
  { type: 'introduction', hasLog: false, members: [1, 2, 3], replicaId: 0 },
  { type: 'exclusion', replicaId: 7, incarnation: 1 },
]

/** What a packet is after its way through an envelope. */
function transmit(value: unknown): unknown {
  const codec = messagePack()
  const { memory, start, end } = codec.encode(value, 0)
  return codec.decode(memory, start, end)
}

const STRANGE = [-1, 1.5, 2 ** 60, NaN, '1', null, undefined, true, [], {}, new Uint8Array(3)]

/** Returns a copy with one value replaced, somewhere. */
function mutate(value: unknown, random: Random): unknown {
  const isParent = typeof value === 'object' && value !== null && !(value instanceof Uint8Array)
  const keys = isParent ? Object.keys(value) : []
  if (keys.length === 0 || random() < 0.2) return STRANGE[Math.floor(random() * STRANGE.length)]
  const key = keys[Math.floor(random() * keys.length)] as string
  const child = mutate((value as Record<string, unknown>)[key], random)
  if (Array.isArray(value)) return value.map((item, index) => (`${index}` === key ? child : item))
  return { ...(value as object), [key]: child }
}

describe('a packet', () => {
  it('is the same after its way through an envelope', () => {
    for (const message of MESSAGES.filter(({ type }) => type !== 'proposal')) {
      const packet = { raft: 'orders', identity: IDENTITY, message }
      expect(decodePacket(transmit(encodePacket(packet)))).toEqual(packet)
    }
  })

  it('has no proposal whose entries do not add up, or that would change the membership', () => {
    const proposal = (count: number, kind: 1 | 2) => {
      const entries = encodeEntries([{ kind, payload: new Uint8Array(30) }])
      const message = { type: 'proposal', count, bytes: entries } as const
      return decodePacket({ raft: 'orders', identity: IDENTITY, message })?.message
    }
    expect(proposal(1, ENTRY_KIND.command)).toBeDefined()
    expect(proposal(2, ENTRY_KIND.command)).toBeUndefined()
    expect(proposal(1, ENTRY_KIND.membership)).toBeUndefined()
  })

  it('has no entries with a gap, of a falling term, or of a later term than its leader', () => {
    const request = (term: number, first: number) => {
      const blocks = [[term, first, 2, bytes]]
      const message = {
        type: 'append-request',
        term: 3,
        round: 1,
        previous,
        commitIndex: 4,
        blocks,
      }
      return decodePacket({ raft: 'orders', identity: IDENTITY, message })
    }
    expect(request(3, 5)).toBeDefined()
    expect([request(3, 6), request(1, 5), request(4, 5)]).toEqual([undefined, undefined, undefined])
  })

  it('has no part of a snapshot that is empty, or larger than agreed', () => {
    const part = (offset: number, length: number) => {
      const fields = {
        term: 3,
        id: 7,
        last: previous,
        size: 20,
        offset,
        bytes: new Uint8Array(length),
      }
      return decodePacket({
        raft: 'orders',
        identity: IDENTITY,
        message: { type: 'snapshot-part', ...fields },
      })
    }
    expect(part(10, 10)).toBeDefined()
    expect([part(10, 11), part(20, 0), part(30, 1)]).toEqual([undefined, undefined, undefined])
  })

  it('that was changed anywhere is another valid one, or none', { tags: 'slow' }, () => {
    const random = seededRandom(3)
    const counts = { valid: 0, invalid: 0 }
    for (let run = 0; run < 100_000; run++) {
      const message = MESSAGES[run % MESSAGES.length] as RaftMessage
      const packet = encodePacket({ raft: 'orders', identity: IDENTITY, message })
      const decoded = decodePacket(mutate(packet, random))
      if (decoded === undefined) counts.invalid++
      else {
        counts.valid++
        expect(decodePacket(encodePacket(decoded))).toEqual(decoded)
      }
    }
    expect(counts.invalid).toBeGreaterThan(80_000)
    expect(counts.valid).toBeGreaterThan(1_000)
  })
})
