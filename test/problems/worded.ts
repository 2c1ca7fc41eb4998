/** Single rules together with their wording. */
import { worded } from '../../src/problems/find-problems.ts'
import { diagnoseGroups } from '../../src/problems/rules/groups.ts'
import * as rules from '../../src/problems/rules/survey.ts'
import { type ReportingNode, diagnoseTallies } from '../../src/problems/rules/tallies.ts'
import { wordGroup } from '../../src/problems/wording/groups.ts'
import { type CommandOf, clauseOf } from '../../src/problems/wording/survey.ts'
import { wordTally } from '../../src/problems/wording/tallies.ts'

export const tallyProblems = (reportingNodes: readonly ReportingNode[]) => worded(diagnoseTallies(reportingNodes), wordTally)
export const groupProblems = (...args: Parameters<typeof diagnoseGroups>) => worded(diagnoseGroups(...args), wordGroup)
export const diagnose = (survey: rules.Survey, commandOf: CommandOf) =>
  rules.diagnose(survey).map((one) => clauseOf(one, survey.group, commandOf))
export const warningsOf = (survey: rules.Survey) => rules.warningsOf(survey).map((one) => clauseOf(one, survey.group))
