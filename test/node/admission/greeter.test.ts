/** The answers of a node that has joined, and of one that lists its peers. */
import { expect, it } from 'vitest'
import {
  type AdmissionParts,
  Admissions,
  type Greeter,
} from '../../../src/node/admission/admissions.ts'

const member = (pid: number) => ({ pid, endpoint: `tcp://node-${pid}:1`, publicKeys: [] })

/** Node 1. Of its peers, 3 has just gone down, 4 has left, 5 is long gone, and 6 is occasional. */
function setUp(greeter?: Greeter, state = { isClosing: false }) {
  const peer = (pid: number) =>
    [pid, { pid, endpoint: member(pid).endpoint, occasional: pid === 6 }] as const
  const links = new Map<number, object>([
    [2, { state: 'up' }],
    [3, { state: 'down', sinceMs: 1 }],
    [4, { state: 'down', sinceMs: 60_000, goodbye: true }],
    [5, { state: 'down', sinceMs: 0 }],
  ])
  return new Admissions({
    config: { pid: 1, members: new Map([peer(1)]) },
    greeter: greeter && (() => greeter),
    peers: { current: new Map([2, 3, 4, 5, 6].map(peer)), wasRemoved: (pid: number) => pid === 9 },
    links: { value: links },
    monotonicMs: () => 60_001,
    isClosing: () => state.isClosing,
  } as unknown as AdmissionParts)
}

const greeter: Greeter = {
  endpoint: 'tcp://moved:1',
  onMemberRequest: ({ pid, endpoint }, profile) =>
    profile === 'stranger' ? `no ${pid} at ${endpoint}` : undefined,
  profileFor: ({ pid, endpoint }, profile) => `${profile} of ${pid} at ${endpoint}`,
}

it('a node with listed peers names those that are down for a minute at most, also while it closes', () => {
  const admissions = setUp(undefined, { isClosing: true })
  expect(admissions.answer(member(2))).toEqual([1, 2, 3].map(member))
  expect([admissions.mayAdmit(7), admissions.profileFor(member(2), 'a')]).toEqual([
    false,
    undefined,
  ])
})

it('a node that has joined names its present address, and no peer that is down', () => {
  const admissions = setUp(greeter)
  expect(admissions.answer(member(7), 'a')).toEqual([
    { ...member(1), endpoint: 'tcp://moved:1' },
    member(2),
  ])
  expect(admissions.profileFor(member(7), 'a')).toBe('a of 7 at tcp://node-7:1')
  expect([admissions.mayAdmit(7), admissions.mayAdmit(9)]).toEqual([true, false])
})

it('refusals of the greeter do not use up the eight answers of a second', () => {
  const admissions = setUp(greeter)
  const ask = (profile: string) =>
    Array.from({ length: 9 }, () => admissions.answer(member(7), profile))
  expect(new Set(ask('stranger'))).toEqual(new Set(['no 7 at tcp://node-7:1']))
  expect(ask('a').indexOf(undefined)).toBe(8)
})

it('a node that has joined answers nobody while it closes', () => {
  expect(setUp(greeter, { isClosing: true }).answer(member(2), 'a')).toBeUndefined()
})
