/** `rx-cluster store status`: whether a group is healthy, and what to do if it is not. */
import { diagnose, warningsOf } from '../../problems/rules/survey.ts'
import { type Clause, type CommandOf, clauseOf } from '../../problems/wording/survey.ts'
import { type Column, printTable } from '../table.ts'
import { type StoreOptions, useNode } from './connection.ts'
import { type Survey, type Surveyed, surveyUntil } from './survey.ts'
import { escapeText, jsonLine } from '../../common/base/escape-text.ts'
import { formatCount, formatInteger } from '../numbers.ts'
import { programName } from '../invocation.ts'
import { quoted, quotedPath } from '../../common/runtime/shell-words.ts'
import { duration } from '../../problems/format.ts'
import { worded } from '../../problems/find-problems.ts'
import { wordTally } from '../../problems/wording/tallies.ts'
import { diagnoseTallies } from '../../problems/rules/tallies.ts'
import { EXIT } from '../exit-codes.ts'
import { paint } from '../colors.ts'

/**
 * A table row. `lag` counts the entries that the leader has committed and this replica has not
 * applied.
 */
type Row = Surveyed & { readonly isMember: boolean; readonly lag: number | undefined }

const COLUMNS: readonly Column<Row>[] = [
  ['>pid', ({ pid }) => pid],
  ['role', ({ role, isMember }) => (isMember ? role : 'not a member')],
  ['state', ({ state }) => state],
  ['>term', ({ term }) => term],
  ['>lag', ({ lag }) => lag],
  ['version', versionText],
  ['>revision', ({ store }) => store?.revision],
  ['>bytes', ({ store }) => store?.bytes && formatInteger(store.bytes)],
  ['>leases', ({ store }) => store?.leases],
]

/** Prints the group's status, and sets exit code 1 unless it is healthy. */
export function status(
  config: string,
  options: StoreOptions & { readonly wait?: boolean },
): Promise<void> {
  const commandOf = commandsFor(config, options)
  return useNode(config, options, async (node) => {
    const survey = await surveyUntil(
      node,
      options,
      (one) => options.wait !== true || diagnose(one).length === 0,
    )
    const { group, leader, voters, learners } = survey
    const problems = diagnose(survey).map((one) => clauseOf(one, group, commandOf))
    const warnings = [...warningsOf(survey).map((one) => clauseOf(one, group)), ...recentOf(survey)]
    const healthy = problems.length === 0
    const replicas = survey.nodes
      .map((one): Row => {
        const isMember = voters.length === 0 || [...voters, ...learners].includes(one.pid)
        const lag = Math.max(0, (leader?.commitIndex ?? NaN) - (one.appliedIndex ?? NaN))
        return { ...one, tallies: undefined, isMember, lag: isMember && lag >= 0 ? lag : undefined }
      })
      .filter(({ isMember, role }) => isMember || role !== undefined)
    if (!healthy) process.exitCode = EXIT.failed
    if (options.json === true) {
      const head = { group, healthy, leader: leader?.pid ?? null, voters, learners }
      return console.log(jsonLine({ ...head, problems, warnings, replicas }))
    }
    const verdict = paint(
      healthy ? 'success' : 'problem',
      healthy ? 'healthy' : 'unhealthy',
      process.stdout,
    )
    const lead = leader && `: node ${leader.pid} leads ${formatCount(voters.length, 'voter')}`
    console.log(`Group ${jsonLine(group)} is ${verdict}${lead ?? ''}.\n`)
    printTable(COLUMNS, replicas)
    for (const finding of problems) printFinding('!', finding)
    for (const finding of warnings) printFinding('warning:', finding)
  })
}

/** Returns the members' intermittent problems, which do not make the group unhealthy. */
function recentOf({ group, nodes, voters }: Survey): Clause[] {
  const counts = new Map([[group, voters.length]])
  const reportingNodes = nodes.map(({ pid, tallies = [] }) => ({ pid, tallies, voters: counts }))
  const clause = (text = ''): string => text.charAt(0).toLowerCase() + text.slice(1, -1)
  return worded(diagnoseTallies(reportingNodes), wordTally).map(({ type, text, next, ageMs }) => {
    return { problem: clause(text), next: clause(next), type, ageMs }
  })
}

function printFinding(mark: string, { problem, next, ageMs }: Clause): void {
  const since = ageMs === undefined ? '' : `\n  since: ${duration(Math.max(1_000, ageMs))} ago`
  const painted = paint('problem', mark, process.stdout)
  console.log(`\n${painted} ${escapeText(problem)}\n  next: ${escapeText(next)}${since}`)
}

function versionText({ version, supportedVersion = 0 }: Row): string | number | undefined {
  const isNewer = version !== undefined && supportedVersion > version
  return isNewer ? `${version} (supports ${supportedVersion})` : version
}

/**
 * Builds suggested commands with this invocation's group and identity options, so that they can be
 * run as printed.
 */
function commandsFor(
  config: string,
  { group, as, key, secret, insecure }: StoreOptions,
): CommandOf {
  const words = {
    group: group === 'store' ? undefined : quoted(group),
    as,
    key: key && quotedPath(key),
    secret: secret && quotedPath(secret),
  }
  const flags = Object.entries(words)
    .flatMap(([name, word]) => (word === undefined ? [] : [`--${name}`, `${word}`]))
    .concat(insecure === true ? ['--insecure'] : [])
  return (action, pid) =>
    [programName(), 'store member', action, quotedPath(config), pid, ...flags].join(' ')
}
