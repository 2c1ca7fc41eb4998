/** What `store status`, the dashboard and `health` find in the reports of a group's replicas. */
import { describe, expect, it } from 'vitest'
import { type Surveyed, membershipOf } from '../../src/problems/rules/survey.ts'
import { diagnose, groupProblems, warningsOf } from './worded.ts'
import type { NodeView } from '../../src/dashboard/server/view.ts'

const healthy = (pid: number) => {
  const role = pid === 1 ? 'leader' : 'follower'
  return { pid, group: 's', state: 'current', role, leader: 1, term: 2, commitIndex: 9, voters: [1, 2, 3], learners: [], origin: [1] }
}
/** What is different at nodes 1, 2, … A string is the state of one that gives no report. */
type Changes = readonly (object | string)[]
const padded = (changes: Changes) => Array.from({ length: Math.max(3, changes.length) }, (_, at) => changes[at] ?? {})
const text = (part: string | RegExp) => expect.stringMatching(part)
const AWAY = 'unreachable'
const LEADERLESS = { state: 'cut-off', role: 'follower', leader: undefined }
const FOUNDING = { ...LEADERLESS, state: 'starting', term: 0, voters: [], awaited: [2] }

function survey(changes: Changes, otherGroups: string[] = []) {
  const nodes = padded(changes).map((one, at) => (typeof one === 'string' ? { pid: at + 1, state: one } : { ...healthy(at + 1), ...one })) as Surveyed[]
  return { group: 's', nodes, otherGroups, ...membershipOf(nodes) }
}

describe('the findings', () => {
  it.each<[string, Changes, object[]]>([
    ['a healthy group beside a node that is no member', [{}, {}, {}, AWAY], []],
    ['an absent voter', [{ absences: [[3, 70], [4, 99]] }, { absences: [[3, 50]] }, AWAY], [{ type: AWAY, pid: 3, ageMs: 70, next: text('<remove 3>') }]],
    ['an absent learner', [{ learners: [4] }, {}, {}, AWAY], [{ type: AWAY, pid: 4, ageMs: undefined }]],
    ['a node without its replica', [{}, 'no-replica'], [{ type: 'no-replica', pid: 2, next: text('<remove 2>') }]],
    ['an unknown folder', [{}, { state: 'excluded', stateAgeMs: 4 }], [{ type: 'excluded', ageMs: 4, next: '<replace 2>' }]],
    ['a full disk and a lag', [{}, { state: 'disk-full' }, { state: 'behind' }], [{ type: 'disk-full' }, { type: 'behind', problem: text('behind') }]],
    ['a transfer in other words', [{}, { state: 'behind', isReceiving: true, problem: 'gets 5' }], [{ problem: 'node 2 gets 5' }]],
    ['an election in other words', [LEADERLESS, { ...LEADERLESS, problem: 'waits' }, LEADERLESS], [{ next: text('node 2 waits') }]],
    ['a follower that is cut off', [{}, LEADERLESS], [{ type: 'cut-off', pid: 2 }]],
    ['a stalled leader', [{ state: 'stalled', stateAgeMs: 8 }, { state: 'stalled' }], [{ type: 'stalled', pid: 1, ageMs: 8 }]],
    ['a leader without followers', [{}, AWAY, AWAY], [{ type: 'no-leader', problem: text('1 of 3'), ageMs: undefined }, ...[2, 3].map((pid) => ({ pid, next: expect.not.stringContaining('<') }))]],
    ['half of four voters', [{ voters: [1, 2, 3, 4] }, {}, AWAY, { state: 'failed' }, {}], [{ problem: text('2 of 4') }, { pid: 3 }, { type: 'failed' }]],
    ['a leader whom nobody follows', [{ stateAgeMs: 1 }, { ...LEADERLESS, stateAgeMs: 9 }, { state: 'behind', leader: undefined, stateAgeMs: 5 }], [{ type: 'no-leader', ageMs: 5, problem: text('no leader') }]],
    ['a silent leader', [AWAY], [{ type: 'no-leader', problem: text('node 1') }, { type: AWAY }]],
    ['an election', [LEADERLESS, { ...LEADERLESS, problem: 'has no leader: why' }, LEADERLESS], [{ problem: text('no leader'), next: text('node 2 has no leader: why') }]],
    ['a missing founder', [FOUNDING, AWAY, FOUNDING, AWAY], [{ type: 'no-leader', next: text(/\(2\)/) }, { pid: 2 }]],
    ['a founder that waits beside older members', [FOUNDING, LEADERLESS, LEADERLESS], [{ problem: text('no leader') }]],
    ['no answer', [AWAY, 'no-replica', { state: 'failed', role: undefined, voters: [] }], [{ problem: text('"s"') }, { pid: 1 }, { pid: 3 }]],
    ['one wrong state', [{ differsFrom: [2] }, { state: 'diverged' }], [{ type: 'diverged', next: text('<replace 2>') }]],
    ['no majority for a state', [{}, { state: 'diverged' }, { state: 'diverged' }, {}], [2, 3].map((pid) => ({ pid, next: text('no majority') }))],
    ['two states', [{}, { differsFrom: [3], warnings: [{ type: 'disk-slow', ageMs: 1 }, { type: 'state-mismatch', ageMs: 6 }] }], [{ type: 'state-mismatch', problem: text('2 and 3'), ageMs: 6 }]],
    ['folders of another group', [{}, {}, { state: 'foreign', stateAgeMs: 3 }, { origin: [2] }, { origin: [2], state: 'removed' }], [{ type: 'foreign', pid: 3, ageMs: 3, next: text('<replace 3>') }, { pid: 4, next: expect.not.stringContaining('<') }]],
    ['a foreign folder in a group without a leader', [{ ...LEADERLESS, origin: [2], voters: [1], commitIndex: 1 }, LEADERLESS, LEADERLESS], [{ type: 'no-leader' }, { type: 'foreign', pid: 1, next: expect.not.stringContaining('<') }]],
    ['two groups of one name', [{}, {}, {}, { role: 'leader', leader: 4, term: 5, voters: [4] }], [{ type: 'split', problem: text('nodes 1, 2, 3 in term 2; node 4 in term 5') }]],
    ['a deposed leader', [{}, {}, { role: 'leader', leader: 3, term: 1 }], []],
    ['a store at 94%', [{ store: { bytes: 94, maxBytes: 100 } }], []],
    ['a store at 95%', [{ store: { bytes: 95, maxBytes: 100, fullAgeMs: 2 } }], [{ type: 'store-full', problem: text('95%'), ageMs: 2 }]],
  ])('of %s', (_, changes, findings) => {
    expect(diagnose(survey(changes), (action, pid) => `<${action} ${pid}>`)).toMatchObject(findings)
  })

  it('name the groups that exist, if the wanted one does not', () => {
    const nextOf = (others: string[]) => diagnose(survey(Array(3).fill('no-replica'), others), () => '')[0]!.next
    expect([nextOf(['t']), nextOf([])]).toEqual([text('one of: t'), expect.not.stringContaining('one of')])
  })

  it('believe the leader with most followers, then the later one, then the longest log', () => {
    const rival = { role: 'leader', leader: 3, term: 3 }
    expect(survey([{}, {}, rival]).leader?.pid).toBe(1)
    expect(survey([{}, AWAY, rival]).leader?.pid).toBe(3)
    const longer = { ...LEADERLESS, commitIndex: 10, voters: [2] }
    expect(survey([LEADERLESS, longer, { ...longer, commitIndex: 11, voters: [] }]).voters).toEqual([2])
  })

  it('warn of replicas, and of a lock from 8 s on', () => {
    const warnings = [{ type: 'state-mismatch' }, { type: 'disk-slow', ageMs: 3 }]
    expect(warningsOf(survey([{ store: { lockBlockedMs: 7_999 } }, { warnings }]))).toMatchObject([{ type: 'disk-slow', pid: 2, ageMs: 3 }])
    expect(warningsOf(survey([{}, { store: { lockBlockedMs: 8_000 } }]))).toMatchObject([{ type: 'lock-stuck', ageMs: 8_000 }])
  })
})

describe('the problems', () => {
  const lock = (name: string, blockedMs: number, holder: number | null) => ({ name, holder, heldMs: 9_000, blockedMs, waiting: 1 })
  const SILENT = 'not opted in'

  it.each<[string, Changes, object[]]>([
    ['a healthy group', [], []],
    ['a minority that is down', [{}, {}, 'down'], []],
    ['a majority that is down', [{}, 'down', 'unresponsive'], [{ type: 'no-leader', about: 's', tone: 'bad', pids: [1, 2, 3], mark: undefined, text: text('“s”.*writes') }]],
    ['a leader, seen alone', [{}, SILENT, SILENT], []],
    ['a follower, seen alone', [SILENT, {}, SILENT], []],
    ['a follower beside one that is cut off', [SILENT, LEADERLESS, {}], [{ type: 'cut-off', pids: [2] }]],
    ['a replica without a leader, seen alone', [SILENT, LEADERLESS, SILENT], [{ type: 'no-leader' }]],
    ['followers that have lost their leader', [{}, { state: 'behind', leader: undefined }, 'down'], [{ type: 'no-leader' }]],
    ['a learner without its replica', [{ learners: [4] }, {}, {}, { group: undefined }], [{ type: 'no-replica', tone: 'bad', pids: [4] }]],
    ...['starting', 'joining', 'behind', 'recovering', 'removed', 'disk-full', 'excluded', 'failed', 'diverged'].map((state, at): [string, Changes, object[]] => [
      `a replica that is ${state}`,
      [{}, { state, stateAgeMs: 7 }],
      [{ type: state, about: 's 2', tone: at < 5 ? 'warn' : 'bad', pids: [2], mark: `replica ${state}`, ageMs: 7, text: text(/^(?!.*(undefined|writes)).*“s” on node 2/) }],
    ]),
    ['a state whose text may quote data', [{}, { state: 'diverged', problem: 'secret' }], [{ text: expect.not.stringContaining('secret') }]],
    ['a warning', [{}, { warnings: [{ type: 'disk-slow', problem: 'is slow' }] }], [{ tone: 'warn', mark: 'disk slow', text: text('node 2 is slow') }]],
    ['several slow disks', [{}, ...[2, 3].map(() => ({ warnings: [{ type: 'disk-slow', problem: 'is slow' }] }))], [{ type: 'disk-slow', pids: [2, 3], text: text('have slow disks') }]],
    ['a lock without a name', [{ store: { lockBlockedMs: 8_000 } }], [{ type: 'lock-stuck', about: 's' }]],
    [
      'named locks',
      [{ store: { lockBlockedMs: 8_000 }, locks: { blocking: [lock('a', 8_000, 5), lock('b', 7_999, 5), lock('c', 8_500, null)] } }],
      [{ about: 's a', pids: [5], ageMs: 8_000, tone: 'warn', text: text('^Node 5') }, { about: 's c', pids: [] }],
    ],
  ])('of %s', (_, changes, problems) => {
    const nodes = padded(changes).map((one, at) => {
      if (typeof one === 'string') return { pid: at + 1, state: one }
      return { pid: at + 1, state: 'up', status: { replicas: [{ ...healthy(at + 1), ...one }].filter(({ group }) => group) } }
    })
    expect(groupProblems(nodes as unknown as NodeView[], new Map([['s', [1, 2, 3]]]))).toMatchObject(problems)
  })
})
