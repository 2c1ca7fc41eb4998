/** Decides whether a membership change of a Raft group is safe. */
import {
  type Survey,
  foreignNodes,
  isMajority,
  outageOf,
  splitOf,
  workingOf,
} from '../../problems/rules/survey.ts'
import {
  type MemberAction,
  SET_ASIDE,
  messageOfFinding,
  nodesText,
} from '../../problems/wording/survey.ts'
import type { Pid } from '../../common/model/pid.ts'
import { formatCount } from '../numbers.ts'

/** Why a change must not begin. */
export interface Objection {
  readonly reason: string
  /** Whether the objection may resolve by itself shortly. */
  readonly mayPass?: boolean
}

/**
 * Returns why a change must not begin, or undefined if it may. For example, the group must keep a
 * working majority throughout.
 */
export function objectionTo(survey: Survey, action: MemberAction, pid: Pid): Objection | undefined {
  const { group, voters, learners, nodes } = survey
  const outage = outageOf(survey)
  if (outage !== undefined) return { reason: messageOfFinding(outage, group), mayPass: true }
  const isMember = voters.includes(pid) || learners.includes(pid)
  const target = nodes.find((one) => one.pid === pid)
  if (action !== 'remove' && foreignNodes(survey).some((one) => one === target)) {
    return {
      reason: `node ${pid} has a folder from a different group with the same name: ${SET_ASIDE}`,
    }
  }
  const split = splitOf(survey)
  if (split !== undefined) return { reason: messageOfFinding(split, group) }
  const isRunning = target?.role !== undefined && target.state !== 'failed'
  const missing = `node ${pid} has no running replica of "${group}"`
  const notRunning = `${missing}${target?.problem === undefined ? '' : ` (${target.problem})`}`
  if (action === 'add') {
    if (isMember && target?.state === 'excluded') {
      return {
        reason: `node ${pid} is already a member, but has a new folder: use "member replace"`,
      }
    }
    if (isMember) return undefined
    const members = [...voters, pid].join(', ')
    const advice = `start its replica with an empty folder and { members: [${members}] }`
    if (!isRunning) return { reason: `${notRunning}: ${advice}`, mayPass: true }
    const isForeign = target.state === 'current'
    return isForeign
      ? { reason: `node ${pid} is in a different group with the same name: ${advice}` }
      : undefined
  }
  if (!isMember)
    return { reason: `node ${pid} is not a member (the voters are ${voters.join(', ')})` }
  const left = voters.filter((one) => one !== pid)
  if (left.length === 0) return { reason: `node ${pid} is the only voter` }
  const working = workingOf(survey, left)
  if (!isMajority(working, left)) {
    const away = nodesText(left.filter((one) => !working.includes(one)))
    const count = `only ${working.length} of the remaining ${formatCount(left.length, 'voter')} would be available`
    return {
      reason: `the group would lose its majority, because ${count}: repair or remove ${away} first`,
    }
  }
  if (action === 'remove') return undefined
  // Require a running replica, because the group drops a replacement that does not answer.
  if (!isRunning) return { reason: `${notRunning}: start it with an empty folder`, mayPass: true }
  if (target.state === 'excluded' || learners.includes(pid)) return undefined
  const reason =
    'only a member with a new folder (state "excluded") needs to be replaced, but ' +
    `node ${pid} is in state "${target.state}"`
  return { reason, mayPass: target.state === 'starting' }
}
