/** What `store status` advises, and which changes `store member` refuses. */
import { expect, it } from 'vitest'
import { diagnose } from '../../problems/worded.ts'
import { objectionTo } from '../../../src/cli/store/diagnosis.ts'
import type { Survey, Surveyed } from '../../../src/cli/store/survey.ts'

/** The states of nodes 1, 2, …; `+` marks a node that is no member. A current node 1 leads. */
function surveyOf(states: string, fields: Partial<Surveyed> = {}): Survey {
  const words = states.split(' ')
  const leader = words[0] === 'current' ? 1 : undefined
  const nodes = words.map((word, index) => {
    const node = { pid: index + 1, state: word.replace('+', '') } as Surveyed
    return node.state === 'unreachable'
      ? node
      : { ...node, role: 'follower' as const, leader, ...fields }
  })
  const voters = nodes.map(({ pid }) => pid).filter((pid) => !words[pid - 1]!.startsWith('+'))
  return { group: 'g', leader: leader && nodes[0], voters, learners: [], nodes, otherGroups: [] }
}

it.each<[string, RegExp, Partial<Surveyed>?]>([
  ['current current current +unreachable +removed', /^$/],
  ['current current unreachable', /^start it.*remove 3$/],
  ['current excluded current', /^replace 2$/],
  ['current current disk-full', /^free disk space/],
  ['disk-full disk-full disk-full', /^keep the members running/],
  ['recovering', /^start a member whose log is whole.*--accept-loss/],
  ['current current failed', /^fix the cause, then restart/, { errorCode: 'STORAGE_FAILED' }],
  ['current current failed', /^(?!.*restart).*store recover.*aside/, { errorCode: 'INVARIANT_VIOLATED' }],
  ['current current disk-full', /--local.*replace 3$/, { warnings: [{ type: 'folder-missing', problem: '' }] }],
  ['current excluded excluded', /^restart the other voters.*store recover/],
  ['cut-off cut-off unreachable', /^wait for the election/],
  ['starting starting unreachable', /^start the missing nodes \(3\) with/, { awaited: [3] }],
  ['current', /maxStoreBytes/, { store: { bytes: 96, maxBytes: 100 } }],
])('advises on %s', (states, advice, fields = {}) => {
  const [first] = diagnose(surveyOf(states, fields), (action, pid) => `${action} ${pid}`)
  expect(first?.next ?? '').toMatch(advice)
})

it('blames no other node while the group waits for a founder', () => {
  const survey = surveyOf('+starting +unreachable +unreachable', { awaited: [3] })
  expect(diagnose(survey, () => '').flatMap(({ pid }) => pid ?? [])).toEqual([3])
})

it.each([
  ['remove', 3, 'current current unreachable', 'allowed'],
  ['remove', 1, 'current current', 'allowed'],
  ['remove', 2, 'current current current current unreachable', 'allowed'],
  ['remove', 2, 'current current unreachable', 'lose its majority'],
  ['remove', 2, 'current current current cut-off disk-full', 'repair or remove nodes 4, 5 first'],
  ['remove', 1, 'current', 'the only voter'],
  ['remove', 2, 'cut-off unreachable', 'no majority'],
  ['remove', 7, 'current current', 'not a member'],
  ['replace', 3, 'current current unreachable', 'no running replica'],
  ['replace', 3, 'current current current', 'but node 3 is in state "current"'],
  ['add', 3, 'current current excluded', 'member replace'],
  ['add', 3, 'current current +unreachable', 'members: [1, 2, 3]'],
  ['add', 3, 'current current +current', 'a different group'],
] as const)('%s %i in %s: %s', (action, pid, states, reason) => {
  expect(objectionTo(surveyOf(states), action, pid)?.reason ?? 'allowed').toContain(reason)
})
