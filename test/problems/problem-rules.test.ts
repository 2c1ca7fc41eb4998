/** When each problem of the manual's table begins and ends, and whom it is about. */
import { describe, expect, it } from 'vitest'
import type { TallyType } from '../../src/common/ports/facilities/tallies.ts'
import type { NodeStatus } from '../../src/status/node-status.ts'
import { ProblemLog } from '../../src/problems/problem-log.ts'
import { allProblems } from '../../src/problems/find-problems.ts'
import { tallyProblems } from './worded.ts'
import type { Problem } from '../../src/problems/problem.ts'
import type { NodeView } from '../../src/dashboard/server/view.ts'

type Episode = readonly [count: number, firstAgeMs: number, lastAgeMs: number]
const reportingNode = (pid: number, type: TallyType, episode: Episode | undefined, name = '7') => {
  return { pid, tallies: [{ type, name, total: 99, episode }], voters: new Map() }
}

describe('what nodes have counted', () => {
  it.each<[TallyType, Episode, string, number[]]>([
    ['peer-restarted', [3, 200_000, 119_999], 'bad', [7]],
    ['link-lost', [3, 200_000, 119_999], 'bad', [7]],
    ['leader-changed', [4, 200_000, 119_999], 'warn', []],
    ['rejected', [1, 30_000, 30_000], 'bad', [1]],
    ['evicted', [1, 60_000, 60_000], 'warn', [1]],
    ['job-failed', [1, 30_000, 30_000], 'bad', [1]],
    ['lock-lost', [1, 60_000, 60_000], 'warn', [1]],
    ['lease-lost', [1, 60_000, 60_000], 'warn', [1]],
    ['member-missed', [4, 15_000, 10_000], 'bad', [1]],
  ])('%s is a problem at %j, and not with fewer or older cases', (type, [count, ageMs, lastMs], tone, pids) => {
    const of = (episode?: Episode) => tallyProblems([reportingNode(1, type, episode)])
    expect(of([count, ageMs, lastMs])).toMatchObject([{ type, about: '7', tone, pids, ageMs }])
    expect(of([count - 1, ageMs, lastMs])).toEqual([])
    expect(of(lastMs < 100_000 ? [count, ageMs + 1, lastMs + 1] : undefined)).toEqual([])
  })

  it('is no problem for requests that were missed for under 5 s, or for elections alone', () => {
    expect(tallyProblems([reportingNode(1, 'member-missed', [50, 7_999, 3_000]), reportingNode(1, 'election', [50, 9_000, 0])])).toEqual([])
  })

  it('adds up over nodes, but a restart that several have seen counts once', () => {
    const of = (type: TallyType) =>
      tallyProblems([reportingNode(1, type, [3, 9_000, 4_000]), reportingNode(2, type, [5, 7_000, 1_000]), reportingNode(3, type, [3, 0, 0], '8')])
    expect(of('job-failed')).toMatchObject([
      { about: '7', pids: [1, 2], ageMs: 9_000, text: expect.stringMatching(/ 8 times .* 8 s/) },
      { about: '8', pids: [3], ageMs: 0, text: expect.stringMatching(/ 3 times .* 1 s/) },
    ])
    for (const type of ['peer-restarted', 'link-lost'] as const) expect(of(type)[0]!.text).toContain(' 5 times ')
    expect(tallyProblems([reportingNode(1, 'lock-lost', [1, 0, 0])])[0]!.text).toMatch(/ once on node 1\.$/)
  })

  it('blames no link for a peer that keeps restarting', () => {
    const often = [3, 0, 0] as const
    const found = tallyProblems([
      reportingNode(1, 'link-lost', often),
      reportingNode(2, 'peer-restarted', often),
      reportingNode(1, 'link-lost', often, '8'),
      reportingNode(1, 'peer-restarted', [2, 0, 0], '8'),
    ])
    expect(found.map(({ type, about }) => `${type} ${about}`)).toEqual(['peer-restarted 7', 'link-lost 8'])
  })
})

describe('the log of problems', () => {
  const problem = (about?: string, more = {}): Problem => ({ type: 'a', ...(about && { about }), tone: 'bad', pids: [1], text: 'Bad.', ...more })

  it('dates a problem by its age when it is first seen, and keeps that date while its text changes', () => {
    const log = new ProblemLog()
    log.update([problem('x', { ageMs: 400 }), problem()], 1_000)
    log.update([problem('x', { ageMs: 0, text: 'Worse.', pids: [2] }), problem(undefined, { pids: [2] }), problem(), problem()], 2_000)
    expect(log.present.map(({ sinceMs }) => sinceMs)).toEqual([600, 2_000, 1_000, 2_000])
    expect([log.present[0]!.text, log.past]).toEqual(['Worse.', []])
  })

  it('keeps the last 100 that have ended, newest first, also one that has returned', () => {
    const log = new ProblemLog()
    for (let at = 0; at <= 105; at++) log.update([problem(`${at}`)], at)
    expect(log.past).toMatchObject(Array.from({ length: 100 }, (_, at) => ({ about: `${104 - at}`, sinceMs: 104 - at, untilMs: 105 - at })))
    log.update([problem('105'), problem('104')], 106)
    expect(log.past[0]!.about).toBe('104')
  })

  it('lets no warning that comes and goes push an error out', () => {
    const log = new ProblemLog()
    log.update([problem('outage')], 0)
    for (let at = 1; at < 500; at++) log.update(at % 2 ? [problem('noise', { tone: 'warn' })] : [], at)
    expect(log.past.at(-1)!.about).toBe('outage')
  })

  it('keeps the gravest text of each occurrence', () => {
    const log = new ProblemLog()
    const forms = [{ tone: 'warn', gravity: 9 }, { gravity: 1 }, { gravity: 5, text: 'Worst.' }, { gravity: 2 }, { tone: 'warn' }]
    forms.forEach((form, at) => log.update([problem('x', form)], at))
    log.update([], 5)
    expect(log.past).toMatchObject([{ text: 'Worst.', tone: 'bad', sinceMs: 0, untilMs: 5 }])
  })

  it.each([
    [299_999, /3 times in 10 min/],
    [300_000, /^Bad\.$/],
  ])('says of a problem that returns twice after %i ms: %s', (pauseMs, text) => {
    const log = new ProblemLog()
    const texts = [1, 2, 3].map((round) => {
      const nowMs = round * pauseMs
      log.update([problem()], nowMs)
      log.update([problem()], nowMs)
      const [present] = log.present
      log.update([], nowMs)
      return present!.text
    })
    expect(texts).toEqual(['Bad.', 'Bad.', expect.stringMatching(text)])
  })
})

describe('the statuses of nodes', () => {
  const status = (more: object) => ({ links: [], replicas: [], ...more }) as unknown as NodeStatus
  const problems = (nodes: NodeView[], recent: NodeStatus[] = [], groups = new Map()) =>
    allProblems({ nodes, recent: new Map([[1, recent]]), claims: new Map(), groups, nowMs: 0 }, new Map())

  it.each([
    ['lagMs', 500, 'blocked'],
    ['missed', 1, 'slow-consumer'],
    ['lost', 1, 'dead-letters'],
    ['expired', 50, 'envelopes-expire'],
  ])('show a rise of %s by %i as %s, and no smaller or earlier one', (field, rise, type) => {
    const of = (...values: number[]) =>
      problems([{ pid: 1, state: 'up', status: status({}) }], values.map((value) => status({ [field]: 1_000 + value })))
    for (const values of [[0, rise], [0, 0, rise], [0, rise, rise]]) expect(of(...values)).toMatchObject([{ type, tone: 'warn', pids: [1] }])
    expect([of(0, rise - 1), of(rise), of()]).toEqual([[], [], []])
  })

  it('judge by the longest single delay, where a node measures those', () => {
    const of = (...delays: number[]) =>
      problems([{ pid: 1, state: 'up', status: status({}) }], delays.map((delayMs, at) => status({ lagMs: 1_000 * at, process: { delayMs } })))
    expect([of(499, 499), of(0, 500, 0)]).toMatchObject([[], [{ type: 'blocked' }]])
  })

  it('name all nodes with a blocked event loop in one', () => {
    const nodes = [1, 2, 3].map((pid) => ({ pid, state: 'up', status: status({}) }) as const)
    const recent = new Map([1, 3].map((pid) => [pid, [status({ process: { delayMs: 1_000 * pid } })]]))
    expect(allProblems({ nodes, recent, claims: new Map(), groups: new Map(), nowMs: 0 }, new Map())).toMatchObject([
      { type: 'blocked', pids: [1, 3], text: expect.stringMatching(/^The event loops of nodes 1, 3 were blocked for up to 3/) },
    ])
  })

  it('put a group without a leader first, then errors, then warnings', () => {
    const nodes: NodeView[] = [
      { pid: 1, state: 'no data' },
      { pid: 2, state: 'down', ageMs: 5 },
      { pid: 3, state: 'unresponsive', ageMs: 6 },
    ]
    expect(problems(nodes, [], new Map([['s', [2]]]))).toMatchObject([
      { type: 'no-leader', about: 's' },
      { type: 'node-down', pids: [2], ageMs: 5 },
      { type: 'node-down', pids: [3], ageMs: 6 },
      { type: 'not-reporting', tone: 'warn' },
    ])
  })

  it('allow a group as many changes of its leader as it has voters', () => {
    const of = (count: number) => {
      const replicas = [{ group: '7', state: 'current', role: 'leader', leader: 1, term: 1, commitIndex: 1, voters: [1, 2, 3, 4, 5] }]
      return problems([{ pid: 1, state: 'up', status: status({ replicas, ...reportingNode(1, 'leader-changed', [count, 0, 0]) }) }])
    }
    expect([of(5), of(6)]).toMatchObject([[], [{ type: 'leader-changed' }]])
  })
})
