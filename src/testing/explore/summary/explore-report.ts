/** The report at the end of `explore`: what the seeds exercised, and what looks wrong. */
import { stripVTControlCharacters } from 'node:util'
import { escapeText } from '../../../common/base/escape-text.ts'
import type { Counts, ExploreWarning, Finding, Subject } from '../../simulation/run-stats/counts.ts'
import { findingsIn } from '../../simulation/run-stats/hints.ts'
import { allowedBy } from '../../simulation/run-stats/run-stats.ts'
import type { Scenario } from '../scenario.ts'
import type { SeedResults } from '../search/try-seeds.ts'
import {
  type Outcomes,
  coverageGapsIn,
  outcomesText,
  rowsOf,
  uncalledHandlers,
} from './coverage-gaps.ts'
import { OUTAGE_ROOM_MS } from '../faults/lasting-faults.ts'

/** What a search has exercised. The numbers are sums over all seeds. */
export interface ExploreReport {
  readonly seeds: number
  /** For each name of a command, how many the plans had, and how many a protocol took. */
  readonly commands: Readonly<Record<string, { readonly sent: number; readonly taken: number }>>
  /** The number of outputs of each kind. They are named like messages. */
  readonly outputs: Readonly<Record<string, number>>
  /** For each handler, its calls by outcome: `ok`, an error code, `cancelled` or `unfinished`. */
  readonly handlers: Readonly<Record<string, Readonly<Record<string, number>>>>
  /** For each method of a fake, its calls by outcome: `ok`, an error, or by a fault `failed` or `lost`. */
  readonly fakes: Readonly<Record<string, Readonly<Record<string, number>>>>
  /**
   * The calls of `recordCalls` or `registerWorkload`, if any was answered. The messages are all
   * those between nodes, heartbeats included. The latency is in virtual time, under the faults.
   */
  readonly calls?:
    | {
        readonly made: number
        readonly answered: number
        readonly messagesPerCall: number
        readonly medianMs: number
      }
    | undefined
  /** How often each kind of fault hit. `frames` counts changes of the network's conditions. */
  readonly faults: Readonly<Record<string, number>>
  /** The number of seeds in which a link between two running processes was down for 5 s. */
  readonly seedsWithLostPeer: number
  /** What looks wrong, except what the scenario allows. Each fails the search, unless `strict` is false. */
  readonly warnings: readonly ExploreWarning[]
  /**
   * Findings that may be intentional, except those that the scenario allows. They fail nothing.
   * Always set.
   */
  readonly hints?: readonly ExploreWarning[] | undefined
  /** The report as it is printed. */
  readonly text: string
}

const COLUMNS = 100
const LABEL_COLUMNS = 12
/**
 * Maximum number of names per row or list of the text report. The report's data fields list all.
 */
const LISTED_MAX = 16

const HOW_TO_LOSE_A_PEER = [
  'Topics, presence and jobs behave differently once a peer is lost. To get there,',
  `set untilMs: 30_000 (faults need ${OUTAGE_ROOM_MS / 1_000} s), allow partitions, and set no faults.durationMs.`,
].map((line) => ' '.repeat(LABEL_COLUMNS) + line)

/**
 * Creates the report for all seeds.
 * @param hint an extra hint that comes from no single run
 */
export function reportOf(
  scenario: Scenario,
  results: SeedResults,
  hint?: ExploreWarning,
): ExploreReport {
  const { seeds, failedSeed, coverage } = results
  const { runStats, mistakes, situations } = coverage
  const table = <T>(subject: Subject, project: (outcomes: Outcomes) => T): Record<string, T> =>
    Object.fromEntries(
      rowsOf(runStats, subject).map(([name, outcomes]) => [name, project(outcomes)]),
    )
  // Report no coverage gaps if a failure has cut the search short: later seeds might fill them.
  const gaps =
    failedSeed === undefined
      ? [...coverageGapsIn(coverage, scenario, seeds), ...findingsIn(coverage.suspicions)]
      : []
  const findings: readonly Finding[] = [
    ...[...mistakes.values()]
      .sort((a, b) => a.seed - b.seed || (a.name < b.name ? -1 : 1))
      .map(({ name, problem, remedy, seed }) => ({
        name,
        problem: `${problem}, first in seed ${seed}`,
        remedy,
      })),
    ...(hint ? [{ ...hint, isHint: true }] : []),
    ...gaps,
  ]
  const named = new Set(allowedBy(scenario.strict))
  const shown = (areHints: boolean): readonly ExploreWarning[] =>
    findings
      .filter(({ isHint = false }) => isHint === areHints)
      .filter(({ name }) => !named.has(name) && named.add(name))
      .map(({ name, problem, remedy }) => ({ name, problem, remedy }))
  const calls = callsOf(runStats)
  const report = {
    seeds,
    ...(calls && { calls }),
    commands: table('command', ({ sent = 0, taken = 0 }) => ({ sent, taken })),
    outputs: table('output', ({ all = 0 }) => all),
    handlers: table('handler', ({ replies: _replies, ...outcomes }) => ({ ok: 0, ...outcomes })),
    fakes: table('method', (outcomes) => ({ ok: 0, ...outcomes })),
    faults: table('fault', ({ all = 0 }) => all),
    seedsWithLostPeer: situations.get('peer lost') ?? 0,
    warnings: shown(false),
    hints: shown(true),
  }
  const uncalledNames = uncalledHandlers(runStats)
  const uncalled = Object.entries(report.handlers).filter(([name]) => uncalledNames.includes(name))
  const called = Object.entries(report.handlers).filter(([name]) => !uncalledNames.includes(name))
  const lines = [
    `explore: ran ${seeds} seed${seeds === 1 ? '' : 's'}; ${failedSeed === undefined ? 'none' : `seed ${failedSeed}`} violated a check`,
    ...row(
      'commands',
      report.commands,
      (name, { sent, taken }) => `${name}: ${taken} of ${sent} taken`,
    ),
    ...row('outputs', report.outputs, (name, count) => `${count} ${name}`),
    ...(called.length > 0 ? row('handlers', Object.fromEntries(called), callsText) : []),
    ...(uncalled.length > 0 ? row('uncalled', Object.fromEntries(uncalled), (name) => name) : []),
    ...(runStats.has('method') ? row('fakes', report.fakes, callsText) : []),
    ...(calls
      ? [
          `  calls     ${calls.answered} of ${calls.made} answered; median latency ${calls.medianMs} ms; ${calls.messagesPerCall} messages per call`,
        ]
      : []),
    ...row('faults', report.faults, (name, count) => `${count} ${name}`),
    `  peer lost in ${report.seedsWithLostPeer} of ${seeds} seeds`,
    ...(failedSeed === undefined &&
    report.seedsWithLostPeer === 0 &&
    runStats.get('run')?.has('presence')
      ? HOW_TO_LOSE_A_PEER
      : []),
    ...warningLines(report.warnings),
    ...hintLines(report.hints),
  ]
  return { ...report, text: lines.map(escapeText).join('\n') }
}

/** Formats the warnings of a report. */
export function warningLines(warnings: readonly ExploreWarning[]): readonly string[] {
  return listLines('explore: the scenario may not test what it should', warnings)
}

/** Formats the hints of a report. */
export function hintLines(hints: readonly ExploreWarning[] = []): readonly string[] {
  return listLines(
    'explore: the scenario may not test what you mean (hints)',
    hints,
    'Hints fail nothing. ',
  )
}

/** Formats warnings or hints with their remedies. An empty list gives no lines. */
export function listLines(
  title: string,
  found: readonly ExploreWarning[],
  note = '',
): readonly string[] {
  if (found[0] === undefined) return []
  return [
    title,
    ...found
      .slice(0, LISTED_MAX)
      .flatMap(({ name, problem, remedy }) => [
        `  - ${name}: ${stripVTControlCharacters(problem).replaceAll(/\s+/g, ' ')}`,
        `    ${remedy}.`,
      ]),
    ...(found.length > LISTED_MAX ? [`  - and ${found.length - LISTED_MAX} more`] : []),
    `  ${note}Accept one with strict: { allow: [${JSON.stringify(found[0].name)}] }.`,
  ].map(escapeText)
}

function callsOf(runStats: Counts): ExploreReport['calls'] {
  const { calls: { made = 0, messages = 0 } = {}, latency } = Object.fromEntries(
    rowsOf(runStats, 'run'),
  )
  if (latency === undefined) return undefined
  const histogram = Object.entries(latency).sort(([a], [b]) => Number(a) - Number(b))
  const answered = histogram.reduce((sum, [, count]) => sum + count, 0)
  let faster = 0
  const medianMs = Number(histogram.find(([, count]) => (faster += count) >= answered / 2)?.[0])
  return { made, answered, messagesPerCall: Math.round((10 * messages) / made) / 10, medianMs }
}

function callsText(name: string, outcomes: Outcomes): string {
  return `${name}: ${outcomesText(outcomes)}`
}

/** Formats a table as a label followed by its items, wrapped into lines. */
function row<T>(
  label: string,
  table: Readonly<Record<string, T>>,
  textOf: (name: string, value: T) => string,
): readonly string[] {
  const items = Object.entries(table).map(([name, value]) => textOf(name, value))
  if (items.length > LISTED_MAX) items.push(`${items.splice(LISTED_MAX).length} more`)
  const lines = [`  ${label}`.padEnd(LABEL_COLUMNS) + (items.shift() ?? 'none')]
  for (const item of items) {
    const line = lines.pop() as string
    if (`${line}; ${item};`.length <= COLUMNS) lines.push(`${line}; ${item}`)
    else lines.push(`${line};`, ' '.repeat(LABEL_COLUMNS) + item)
  }
  return lines
}
