/** Validates the options of `simulate`, so that a misspelt option cannot make a test pass. */
import {
  A_BOOLEAN,
  A_FUNCTION,
  type Rule,
  anyOf,
  checkOptions,
  integerFrom,
  invalidArgument,
  numberFrom,
} from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { SimulationOptions } from './world.ts'
import { conditionsProblem } from './faults/check-fault.ts'
import { isRecord } from '../../node/config/strict-object.ts'
import { limitIssues } from '../../node/config/decode-limits.ts'

/** Pids in a simulation are below 2^20, so that a pair of pids fits into one numeric key. */
const SIM_PID_MAX = 2 ** 20 - 1
/** Maximum number of nodes. More would not fit into one machine's memory. */
const NODES_MAX = 100_000

/** The rule for `limits` and `conditions`, which are validated separately, field by field. */
const ANYTHING: Rule = { expected: 'anything', accepts: () => true }
const FRAME_MS_MAX = 2 ** 31 - 1

/** The validation rule for a random seed. */
export const A_SEED: Rule = integerFrom({
  min: Number.MIN_SAFE_INTEGER,
  max: Number.MAX_SAFE_INTEGER,
})

/** The validation rule for the option `strict`. */
export const STRICT: Rule = {
  expected: "true, false, or the names of accepted warnings, as in { allow: ['no output'] }",
  accepts: (value) =>
    typeof value === 'boolean' ||
    (isRecord(value) &&
      Object.keys(value).length === 1 &&
      Array.isArray(value['allow']) &&
      value['allow'].every((name) => typeof name === 'string')),
}

const PIDS: Rule = {
  expected: `a list of distinct pids from 0 to ${SIM_PID_MAX}`,
  accepts: (value) =>
    Array.isArray(value) &&
    value.length > 0 &&
    value.every((pid) => Number.isInteger(pid) && pid >= 0 && pid <= SIM_PID_MAX) &&
    new Set(value).size === value.length,
}
const NETWORK: Rule = {
  expected: 'marbles, or a list of { atMs, fault }',
  accepts: (value) => typeof value === 'string' || Array.isArray(value),
}

/**
 * Checks the options of a simulation.
 *
 * @param call the name of the function, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkSimulationOptions(call: string, options: SimulationOptions): void {
  checkOptions(call, options, {
    required: { peers: anyOf(integerFrom({ min: 1, max: NODES_MAX }), PIDS) },
    optional: {
      seed: A_SEED,
      peersOf: A_FUNCTION,
      protocol: A_FUNCTION,
      admit: A_FUNCTION,
      flippable: A_FUNCTION,
      limits: ANYTHING,
      conditions: ANYTHING,
      network: NETWORK,
      frameMs: numberFrom({ min: 0.001, max: FRAME_MS_MAX }),
      connected: A_BOOLEAN,
      strict: STRICT,
    },
  })
  checkLimitsAndConditions(call, options)
}

/**
 * Validates `limits` and `conditions`, two options that `explore` scenarios also have.
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkLimitsAndConditions(
  call: string,
  { limits, conditions }: Pick<SimulationOptions, 'limits' | 'conditions'>,
): void {
  const issues = limitIssues(limits ?? {})
  if (issues.length > 0) throw invalidArgument(call, issues)
  const problem = conditions === undefined ? undefined : conditionsProblem(conditions)
  if (problem !== undefined) throw invalidArgument(call, [`conditions: ${problem}`])
}

/**
 * Checks what `peersOf` returned for a node.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkPeersOf(pid: Pid, peers: readonly Pid[], pids: readonly Pid[]): void {
  const isList = Array.isArray(peers)
  const unknown = isList ? peers.filter((peer) => !pids.includes(peer)) : []
  if (isList && unknown.length === 0) return
  const found = isList ? unknown.join(', ') : 'a value that is not a list'
  throw invalidArgument('simulate', [
    `peersOf(${pid}): expected a list of known pids (${pids.join(', ')}), got ${found}`,
  ])
}
