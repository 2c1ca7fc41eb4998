/** The membership cases of etcd's raft, word for word; see `fixtures.ts`. */
import { MISSING_FIXTURES, type ScriptCase, fixtureFiles, parseScript } from '../fixtures.ts'
import {
  type MemberOperation,
  type MembershipProblem,
  changeAtOnce,
  enterJoint,
  leaveJoint,
} from '../../../../src/raft/consensus/raft/change-members.ts'
import { describe, expect, it } from 'vitest'
import { membershipOf, replicasOf } from '../../../../src/raft/consensus/raft/membership.ts'
import type { Membership } from '../../../../src/raft/consensus/raft/membership.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import { basename } from 'node:path'

const TO = { v: 'voter', l: 'learner', r: 'removed' } as const

/** What their cases call the problems. */
const PROBLEMS: Readonly<Record<string, Partial<Record<MembershipProblem, string>>>> = {
  simple: {
    'no-voters': 'removed all voters',
    'several-voters': 'more than one voter changed without entering joint config',
    joint: "can't apply simple config change in joint config",
  },
  'enter-joint': {
    joint: 'config is already joint',
    'no-group': "can't make a zero-voter config joint",
    'no-voters': 'removed all voters',
  },
  'leave-joint': { 'not-joint': "can't leave a non-joint config" },
}

/** An operation on a pid that is no replica: `u1` changes nothing, and 0 is no pid in etcd. */
function operationsOf(text: string): readonly MemberOperation[] {
  return [...text.matchAll(/([vlr])([1-9]\d*)/g)].map(([, kind, pid]) => {
    return { to: TO[kind as keyof typeof TO], pid: Number(pid) }
  })
}

function describeMembership(
  { voters, outgoing, learners, learnersNext }: Membership,
  isAutomatic: boolean,
): string {
  const list = (pids: readonly Pid[]): string => `(${pids.join(' ')})`
  const parts = [
    `voters=${list(voters)}${outgoing.length > 0 ? `&&${list(outgoing)}` : ''}`,
    learners.length > 0 ? `learners=${list(learners)}` : '',
    learnersNext.length > 0 ? `learners_next=${list(learnersNext)}` : '',
    isAutomatic ? 'autoleave' : '',
  ]
  return parts.filter((part) => part !== '').join(' ')
}

/** Runs the cases of a file. Returns what differs. */
function run(cases: readonly ScriptCase[]): readonly string[] {
  let membership = membershipOf([])
  let isAutomatic = false
  // A leader that looks for where the logs agree begins with the entry that was the last one then.
  const next = new Map<Pid, number>()
  return cases.flatMap((one, index) => {
    const { command, args, input, line, expected } = one
    const operations = operationsOf(input.join(' '))
    const changed =
      command === 'simple'
        ? changeAtOnce(membership, operations)
        : command === 'enter-joint'
          ? enterJoint(membership, operations)
          : leaveJoint(membership)
    let found: string | undefined
    if (typeof changed === 'string') found = PROBLEMS[command]?.[changed]
    else {
      membership = changed
      isAutomatic = args.includes('autoleave=true')
      const pids = replicasOf(membership)
      for (const pid of next.keys()) if (!pids.includes(pid)) next.delete(pid)
      for (const pid of pids) if (!next.has(pid)) next.set(pid, Math.max(index, 1))
      const rows = pids.map((pid) => {
        const role = membership.learners.includes(pid) ? ' learner' : ''
        return `${pid}: StateProbe match=0 next=${next.get(pid)}${role}`
      })
      found = [describeMembership(membership, isAutomatic), ...rows].join('\n')
    }
    return found === expected ? [] : [`line ${line}:\n${found}\ninstead of\n${expected}`]
  })
}

describe(`the membership cases of etcd's raft${MISSING_FIXTURES}`, () => {
  it.skipIf(MISSING_FIXTURES !== '')('are 58 in 9 files, and have the same results', () => {
    const files = fixtureFiles('etcd-raft/confchange/testdata')
    const cases = files.map(parseScript)
    expect(
      files.flatMap((file, at) => run(cases[at] ?? []).map((text) => `${basename(file)} ${text}`)),
    ).toEqual([])
    expect([files.length, cases.flat().length]).toEqual([9, 58])
  })
})

describe('a membership', () => {
  it('changes one voter at once, and any in a joint step', () => {
    const group = membershipOf([1, 2, 3])
    const operations = operationsOf('v4 r1')
    expect(changeAtOnce(group, operations)).toBe('several-voters')
    expect(changeAtOnce(group, operationsOf('r1 r2 r3'))).toBe('no-voters')
    const joint = enterJoint(group, operations) as Membership
    expect(joint).toMatchObject({ voters: [2, 3, 4], outgoing: [1, 2, 3] })
    expect(enterJoint(joint, [])).toBe('joint')
    expect(changeAtOnce(joint, [])).toBe('joint')
    const after = leaveJoint(joint) as Membership
    expect(after).toMatchObject({ voters: [2, 3, 4], outgoing: [] })
    expect(leaveJoint(after)).toBe('not-joint')
  })

  it('keeps a former voter out of the learners until the joint change ends', () => {
    const joint = enterJoint(membershipOf([1, 2]), operationsOf('l1')) as Membership
    expect(joint).toMatchObject({ voters: [2], outgoing: [1, 2], learners: [], learnersNext: [1] })
    expect(leaveJoint(joint)).toMatchObject({ voters: [2], learners: [1], learnersNext: [] })
  })
})
