/** Runs the rules that detect problems, and turns their findings into text. */
import type { Pid } from '../common/model/pid.ts'
import type { Evidence } from './evidence.ts'
import { type NodesText, namingBy } from './format.ts'
import type { Diagnosis, Problem, Wording } from './problem.ts'
import type { NodeCalls } from './recent-calls.ts'
import { type Agreement, missingMembers } from './rules/agreement.ts'
import { diagnoseCalls } from './rules/calls.ts'
import { diagnoseGroups } from './rules/groups.ts'
import { diagnoseLinks, diagnoseProcesses } from './rules/nodes.ts'
import { diagnosePaths } from './rules/paths.ts'
import { diagnoseTallies } from './rules/tallies.ts'
import { wordAgreement } from './wording/agreement.ts'
import { wordCalls } from './wording/calls.ts'
import { wordGroup } from './wording/groups.ts'
import { wordNode } from './wording/nodes.ts'
import { wordPath } from './wording/paths.ts'
import { wordTally } from './wording/tallies.ts'

/** What an observer (a dashboard or a node) knows besides the nodes' reports. */
export interface Observer {
  readonly hosts?: ReadonlyMap<Pid, string> | undefined
  /** Set if the observer receives reports from several nodes, and so can compare them. */
  readonly agreement?: Agreement
}

/** Returns all problems, most severe first. `no-leader` goes on top, even above its cause. */
export function allProblems(
  evidence: Evidence,
  calls: ReadonlyMap<string, readonly NodeCalls[]> = new Map(),
  { hosts, agreement }: Observer = {},
): Problem[] {
  const { nodes, groups, nowMs } = evidence
  const reportingNodes = nodes.map(({ pid, status }) => {
    const voters = new Map(status?.replicas.map((one) => [one.group, one.voters.length]))
    return { pid, tallies: status?.tallies ?? [], voters }
  })
  const disagreements = [...(agreement?.compare(nodes, nowMs) ?? []), ...missingMembers(nodes)]
  const rank = ({ type, tone }: Problem): number =>
    type === 'no-leader' ? 0 : tone === 'bad' ? 1 : 2
  return [
    ...worded(disagreements, wordAgreement, hosts),
    ...worded(diagnoseLinks(evidence), wordNode, hosts),
    ...worded(diagnosePaths(nodes), wordPath, hosts),
    ...worded(diagnoseGroups(nodes, groups), wordGroup, hosts),
    ...worded(diagnoseTallies(reportingNodes), wordTally, hosts),
    ...worded(diagnoseProcesses(evidence), wordNode, hosts),
    ...worded(diagnoseCalls(calls), wordCalls, hosts),
  ].sort((a, b) => rank(a) - rank(b))
}

/** Adds the display text to each diagnosis. */
export function worded<Detail>(
  diagnoses: readonly Diagnosis<Detail>[],
  word: (diagnosis: Diagnosis<Detail>, nodes: NodesText) => Wording,
  hosts?: Observer['hosts'],
): Problem[] {
  return diagnoses.map((diagnosis) => {
    const { subject: about, detail: _, ...fields } = diagnosis
    return { ...fields, about, ...word(diagnosis, namingBy(hosts)) }
  })
}
