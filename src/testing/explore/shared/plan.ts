/**
 * The `Plan` type, which lists the faults and commands of one simulated run, and its one-line text
 * form.
 */
import { withPlainSpaces } from '../../../common/base/plain-spaces.ts'
import { escapeText, jsonLine } from '../../../common/base/escape-text.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Delay, TimedFault } from '../../simulation/faults/fault.ts'
import { A_STRING, type Rule, checkArgument } from '../../../common/model/check-arguments.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { isRecord } from '../../../node/config/strict-object.ts'
import { parseDelay, quoted, renderDelay } from '../../simulation/faults/fault-parts.ts'
import { parseFault, renderFault } from '../../simulation/faults/fault-syntax.ts'

/** A command to a process, as a client or an operator would send it. */
export interface PlanCommand {
  /**
   * When the command is sent, in milliseconds from the start. It is lost if the process is dead at
   * that time.
   */
  readonly atMs: number
  readonly pid: Pid
  /** The name of the command. In a plan's line, one that is not a plain word is quoted. */
  readonly name: string
  /** The command's arguments, as any value that JSON can represent. */
  readonly args?: unknown
}

/** The faults and commands for one run of a scenario. The same plan always gives the same run. */
export interface Plan {
  /** The seed for all random numbers in the run. */
  readonly seed: number
  /** The number of nodes. Their pids are 1, 2, and so on. */
  readonly peers: number
  /** When the run ends, in milliseconds. */
  readonly untilMs: number
  /**
   * The time at which all paths are healed and all nodes are resumed or restarted. If undefined,
   * this never happens.
   */
  readonly healedMs?: number | undefined
  /** The nodes that are down from `healedMs` to the end. No check may expect anything of them then. */
  readonly down?: readonly Pid[] | undefined
  /** Whether the nodes of `down` keep running, but cannot reach the others. */
  readonly isCutOff?: boolean | undefined
  /** The delay on every path that has no fault. Defaults to the scenario's delay, or 1 ms. */
  readonly delay?: Delay | undefined
  /** The rate of each node's clocks for the whole run, from node 1 on. Default: 1 for all. */
  readonly drift?: readonly number[] | undefined
  readonly faults: readonly TimedFault[]
  readonly commands: readonly PlanCommand[]
}

const A_PLAN: Rule = {
  expected: 'a plan with seed, peers, untilMs, faults and commands',
  accepts: (plan) => {
    if (!isRecord(plan)) return false
    const { faults, commands } = plan
    return [faults, commands].every((list) => Array.isArray(list) && list.every(isRecord))
  },
}

/**
 * Renders a plan as one line: `seed 7; peers 3; until 900; 120 crash 2; 50 command 1 write
 * {"id":1}`. All times are milliseconds from the start.
 */
export function renderPlan(plan: Plan): string {
  checkArgument('renderPlan', 'plan', plan, A_PLAN)
  const {
    seed,
    peers,
    untilMs,
    healedMs,
    down = [],
    isCutOff,
    delay,
    drift,
    faults,
    commands,
  } = plan
  return [
    `seed ${seed}`,
    `peers ${peers}`,
    `until ${untilMs}`,
    ...(healedMs === undefined ? [] : [`healed ${healedMs}`]),
    ...(down.length === 0 ? [] : [`${isCutOff ? 'cut-off' : 'down'} ${down.join(',')}`]),
    ...(delay === undefined ? [] : [`delay ${renderDelay(delay)}`]),
    ...(drift === undefined ? [] : [`drift ${drift.join(',')}`]),
    ...faults.map(({ atMs, fault }) => `${atMs} ${renderFault(fault)}`),
    ...commands.map(renderCommand),
  ].join('; ')
}

function renderCommand({ atMs, pid, name, args }: PlanCommand): string {
  const isWord = /^[^\s;]+$/.test(name) && escapeText(`${name}`) === `${name}`
  const commandText = `${atMs} command ${pid}${isWord ? ` ${name}` : `: ${renderJson(name)}`}`
  return args === undefined ? commandText : `${commandText} ${renderJson(args)}`
}

function renderJson(value: unknown): string {
  // Escape semicolons, because they separate the parts of a plan's line.
  return jsonLine(value).replaceAll(';', '\\u003b')
}

/**
 * Matches `command 1 add` or `command 1: "add item"`, followed by the arguments. The colon marks a
 * JSON-encoded name, because a plain name may contain quotes too. The saved plans of 0.1.0 have
 * `tell` for `command`.
 */
const COMMAND = /^(?:command|tell)\s(\d+)(?:\s(\S+)|:\s("(?:[^"\\]|\\.)*"))(?:\s(.+))?$/
const TIMED = /^(\d+(?:\.\d+)?(?:e[+-]\d+)?)\s(.+)$/
const DRIFT = /^drift \d+(\.\d+)?(,\d+(\.\d+)?)*$/
const DOWN = /^(down|cut-off) \d+(,\d+)*$/
const SETTING = /^(seed|peers|until|healed) (-?\d+(?:\.\d+)?)$/

/**
 * Parses a plan from the line that `renderPlan` returns.
 *
 * @throws ClusterError `PLAN_INVALID` if the line is invalid. The message identifies the offending
 *   part
 */
export function parsePlan(line: string): Plan {
  checkArgument('parsePlan', 'line', line, A_STRING)
  const settings = new Map<string, number>()
  let delay: Delay | undefined
  let drift: readonly number[] | undefined
  const away = { down: [] as Pid[], 'cut-off': [] as Pid[] }
  const faults: TimedFault[] = []
  const commands: PlanCommand[] = []
  for (const raw of line.split(';')) {
    const part = withPlainSpaces(raw.trim())
    const settingMatch = SETTING.exec(part)
    // Match the original text, because `withPlainSpaces` takes a quote in a command's name for the
    // start of a string.
    const timedMatch = TIMED.exec(raw.trim())
    if (settingMatch !== null) settings.set(settingMatch[1] ?? '', Number(settingMatch[2]))
    else if (timedMatch !== null) {
      const [, atText, rest = ''] = timedMatch
      const commandMatch = COMMAND.exec(rest)
      if (commandMatch === null) {
        faults.push(...parseFault(rest).map((fault) => ({ atMs: Number(atText), fault })))
      } else commands.push(parseCommand(Number(atText), commandMatch, part))
    } else if (part.startsWith('delay ')) {
      delay = parseDelay(part.slice('delay '.length))
      if (delay === undefined) throw invalidPlan(`unknown delay: ${quoted(part)}`)
    } else if (DRIFT.test(part)) {
      drift = part.slice('drift '.length).split(',').map(Number)
    } else if (DOWN.test(part)) {
      const [word, pids = ''] = part.split(' ')
      away[word as keyof typeof away].push(...pids.split(',').map(Number))
    } else if (part !== '') {
      throw invalidPlan(`unknown part of a plan: ${quoted(part)}`)
    }
  }
  const required = (name: string): number => {
    const value = settings.get(name)
    if (value === undefined) throw invalidPlan(`the plan has no "${name}"`)
    return value
  }
  const healedMs = settings.get('healed')
  const down = [...new Set([...away.down, ...away['cut-off']])]
  const isCutOff = away['cut-off'].length > 0
  // A plan has one way to lose nodes. If its line has both, crash the nodes of `down` after the heal.
  for (const pid of isCutOff ? away.down : [])
    faults.push({ atMs: (healedMs ?? 0) + 0.001, fault: { type: 'crash', pid } })
  return {
    seed: required('seed'),
    peers: required('peers'),
    untilMs: required('until'),
    ...(healedMs === undefined ? {} : { healedMs }),
    ...(down.length === 0 ? {} : { down }),
    ...(isCutOff ? { isCutOff } : {}),
    ...(delay === undefined ? {} : { delay }),
    ...(drift === undefined ? {} : { drift }),
    faults,
    commands,
  }
}

function parseCommand(atMs: number, match: RegExpExecArray, part: string): PlanCommand {
  const [, pid, word, nameJson = '', json] = match
  try {
    const command = { atMs, pid: Number(pid), name: word ?? (JSON.parse(nameJson) as string) }
    return json === undefined
      ? command
      : { ...command, args: JSON.parse(withPlainSpaces(json)) as unknown }
  } catch {
    const hint = /^[[{]/.test(json ?? '')
      ? ''
      : ` (write a name with spaces as command ${pid}: "add item")`
    throw invalidPlan(`invalid JSON in ${quoted(part)}${hint}`)
  }
}

function invalidPlan(problem: string): ClusterError {
  return new ClusterError('PLAN_INVALID', `${problem}: copy the plan's entire line`)
}
