/** The links of two replicas, whose envelopes the test carries. */
import { describe, expect, it } from 'vitest'
import { DEFAULT_LIMITS } from '../../../../src/common/model/limits.ts'
import { noteSync } from '../../../../src/raft/consensus/raft/pace.ts'
import { GroupLink } from '../../../../src/raft/replication/members/group-link.ts'
import { ScriptGroup } from '../../consensus/raft/script-group.ts'

type Sent = Record<string, unknown>

/** Replica 1 accepts messages of 4 KiB, and replica 2 the default. */
function pair() {
  const script = new ScriptGroup({ voters: [1, 2], learners: [], index: 0, tuning: {} })
  const clock = { nowMs: 0 }
  const sent: Sent[] = []
  const heard: number[] = []
  const links = new Map([1, 2].map((pid) => [pid, { state: 'up' }]))
  const mailbox = { outbox: { next: ({ msg }: { msg: Sent }) => sent.push(msg) }, links: { value: links } } as never
  const [one, two] = [4_096, DEFAULT_LIMITS.maxMessageBytes].map((maxMessageBytes, at) => {
    const setup = { mailbox, group: 'g', limits: { ...DEFAULT_LIMITS, maxMessageBytes }, scheduler: { now: () => clock.nowMs } as never }
    return new GroupLink({ ...setup, onHeard: (pid) => heard.push(pid) }, script.raft(at + 1))
  }) as [GroupLink, GroupLink]
  const greeting = () => {
    one.greet(2)
    return sent.pop()!
  }
  const bytes = Uint8Array.from({ length: 10_000 }, (_, at) => at % 251)
  const note = { type: 'chunk', id: 1, index: 2, offset: 0, size: bytes.length, bytes } as const
  const pieces = () => {
    two.receive(1, greeting())
    two.note(1, note)
    return sent.splice(0)
  }
  return { one, two, script, clock, sent, heard, links, greeting, note, pieces }
}

describe('a message that is too large for its receiver', () => {
  it('arrives whole with its last piece, and each piece is a sign of life', () => {
    const { one, heard, note, pieces } = pair()
    const arrivals = pieces().map((piece) => one.receive(2, piece))
    expect(arrivals).toEqual([undefined, undefined, { type: 'note', note }])
    expect([heard, one.movedMs]).toEqual([[2, 2, 2], -Infinity])
  })

  it('shows a slow link if its pieces take a heartbeat', () => {
    const { one, clock, script, pieces } = pair()
    const { heartbeatMs } = script.raft(1).tuning
    const moved = pieces().map((piece, at) => {
      clock.nowMs = [5, 4 + heartbeatMs, 5 + heartbeatMs][at]!
      one.receive(2, piece)
      return one.movedMs
    })
    expect(moved).toEqual([-Infinity, -Infinity, 5 + heartbeatMs])
  })

  it('is lost with one piece, or when its sender is forgotten, and does not spoil the next', () => {
    const { one, pieces } = pair()
    const [first, second, third] = [pieces(), pieces(), pieces()]
    const types = (all: unknown[]) => all.flatMap((piece) => one.receive(2, piece)?.type ?? [])
    expect(types([first[0], first[2], second[1], second[2]])).toEqual([])
    types([second[0]])
    one.forget(2)
    expect(types(second.slice(1))).toEqual([])
    expect(types([first[0], ...third])).toEqual(['note'])
  })

  it.each([
    [[1, 0, 2, new Uint8Array(3)]],
    [[1, 0, 5 * 2 ** 20, new Uint8Array(3)]],
    [[1, -1, 9, new Uint8Array(3)]],
    [[1, 0, 1, Uint8Array.of(0xc1)]],
  ])('is invalid with the piece %j', (piece) => {
    expect(pair().one.receive(2, { raft: 'g', piece })).toEqual({ type: 'invalid' })
  })
})

it('a packet tells of a slow disk, and a wrong account counts as none', () => {
  const { two, script, greeting } = pair()
  expect(greeting()).not.toHaveProperty('pace')
  noteSync(script.raft(1), 400, 0)
  const paceOf = (more = {}) => (two.receive(1, { ...greeting(), ...more }) as { pace: unknown }).pace
  expect(paceOf()).toEqual({ roundTripMs: 0, syncMs: 400, hindrance: undefined })
  expect(paceOf({ pace: [0, 'disk-full'] })).toEqual({ roundTripMs: 0, syncMs: 0, hindrance: 'disk-full' })
  expect(paceOf({ pace: ['slow', 'tired'] })).toEqual({ roundTripMs: 0, syncMs: 0, hindrance: undefined })
})

it('a note goes only to a peer that has sent a valid packet', () => {
  const { two, greeting } = pair()
  const understood = () => [two.note(1, { type: 'wait' }), two.note(1, { type: 'threw', indexes: [1], isReply: false })]
  const after = (more: Sent) => {
    two.receive(1, { ...greeting(), ...more })
    return understood()
  }
  expect([after({ origin: undefined }), after({ version: undefined }), after({})]).toEqual([
    [false, false],
    [false, false],
    [true, true],
  ])
  two.forget(1)
  expect(understood()).toEqual([false, false])
})

it('nothing is sent to a peer that is down', () => {
  const { one, sent, links } = pair()
  links.set(2, { state: 'down' })
  one.greet(2)
  expect([sent, one.reaches(2), one.reaches(1)]).toEqual([[], false, true])
})
