/** Validates a scenario, so that a misspelled name cannot make a test pass. */
import { truncate } from '../../../common/base/describe-value.ts'
import {
  A_BOOLEAN,
  A_FUNCTION,
  type Rule,
  checkArgument,
  checkOptions,
  integerFrom,
  invalidArgument,
  numberFrom,
} from '../../../common/model/check-arguments.ts'
import { recoveryStylesOf } from '../targeting/recovery-style.ts'
import { ENVELOPE_KINDS, TIMING_KINDS } from '../targeting/tactics.ts'
import { checkFaultOptions } from '../faults/chaos-options.ts'
import type { Plan } from '../shared/plan.ts'
import type { Scenario } from '../scenario.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { CALL_ACTIONS, checkFault, unknownNode } from '../../simulation/faults/check-fault.ts'
import { STRICT, checkLimitsAndConditions } from '../../simulation/check-options.ts'
import { isRecord } from '../../../node/config/strict-object.ts'

/** Upper limit of the time options. Longer runs take hours of real time. */
const MS_MAX = 2 ** 40
const PEERS_MAX = 100_000
const MS = numberFrom({ min: 0, max: MS_MAX })
const ANYTHING: Rule = { expected: 'anything', accepts: () => true }
const COUNT = integerFrom({ min: 1, max: PEERS_MAX })
const PEERS: Rule = {
  expected: 'a node count of at least 1, or a range [min, max]',
  accepts: (value) =>
    COUNT.accepts(value) ||
    (Array.isArray(value) &&
      value.length === 2 &&
      value.every(COUNT.accepts) &&
      isAscending(value)),
}
const PIDS: Rule = {
  expected: 'a list of pids',
  accepts: (value) => Array.isArray(value) && value.every(COUNT.accepts),
}
const FAULTS: Rule = {
  expected: 'fault options, or false',
  accepts: (value) => value === false || isRecord(value),
}

function allOrSomeOf(kinds: readonly string[]): Rule {
  return {
    expected: `true, false, or a list of ${kinds.join(', ')}`,
    accepts: (value) =>
      typeof value === 'boolean' ||
      (Array.isArray(value) && value.every((kind) => kinds.includes(kind))),
  }
}

/**
 * Checks a scenario.
 *
 * @param call the name of the function, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function checkScenario(call: string, scenario: Scenario): void {
  const expected = 'a scenario such as { peers: 3, untilMs: 10_000, protocol, checks }'
  checkArgument(call, 'scenario', scenario, { expected, accepts: isRecord })
  const name = `${call}: scenario`
  checkOptions(name, scenario, {
    required: { peers: PEERS, protocol: A_FUNCTION, untilMs: numberFrom({ min: 1, max: MS_MAX }) },
    optional: {
      async: A_BOOLEAN,
      strict: STRICT,
      minPeers: COUNT,
      limits: ANYTHING,
      conditions: ANYTHING,
      recoveryMs: MS,
      faults: FAULTS,
      processFaults: A_BOOLEAN,
      envelopeFaults: allOrSomeOf(ENVELOPE_KINDS),
      fakeFaults: allOrSomeOf(CALL_ACTIONS),
      timingFaults: allOrSomeOf(TIMING_KINDS),
      recoveryFaults: A_BOOLEAN,
      staysDown: integerFrom({ min: 0 }),
      maxDown: integerFrom({ min: 0 }),
      isRecovered: A_FUNCTION,
      spared: PIDS,
      flippable: A_FUNCTION,
      commands: A_FUNCTION,
      checks: A_FUNCTION,
    },
  })
  checkLimitsAndConditions(name, scenario)
  if (scenario.fakeFaults && scenario.async !== true)
    throw invalidArgument(name, ['fakeFaults: fakes need async: true'])
  if (scenario.timingFaults && !scenario.envelopeFaults)
    throw invalidArgument(name, ['timingFaults: it has no effect without envelopeFaults'])
  if (scenario.recoveryFaults && !scenario.envelopeFaults)
    throw invalidArgument(name, ['recoveryFaults: it has no effect without envelopeFaults'])
  const { faults, peers, spared = [], staysDown = 0, maxDown = Infinity } = scenario
  if (staysDown >= Math.min(...[peers].flat()) || staysDown > maxDown)
    throw invalidArgument(name, [
      `staysDown: expected fewer than peers and at most maxDown, got ${staysDown}`,
    ])
  const lastPid = typeof peers === 'number' ? peers : peers[1]
  const unknown = spared.find((pid) => pid > lastPid)
  if (unknown !== undefined)
    throw invalidArgument(name, [`spared: there is no node ${unknown}, the last is ${lastPid}`])
  if (faults) checkFaultOptions(`${name}.faults`, faults)
  if (recoveryStylesOf(scenario).length > 0) return
  if (scenario.recoveryFaults)
    throw invalidArgument(name, [
      "recoveryFaults: it has no effect unless the scenario allows crashes and 'delay', or 'timeout' and 'drop'",
    ])
  if (scenario.isRecovered !== undefined && scenario.maxDown === undefined)
    throw invalidArgument(name, ['isRecovered: it has no effect without maxDown or recoveryFaults'])
}

/**
 * Checks that the faults and commands of a plan refer only to existing nodes.
 *
 * @throws ClusterError `PLAN_INVALID`, `FAULT_INVALID`
 */
export function checkPlan(plan: Plan): void {
  const { peers, untilMs, drift, faults, commands } = plan
  if (!COUNT.accepts(peers)) throw invalidPlan(`peers ${peers}: expected at least 1`)
  if (!(untilMs >= 0)) throw invalidPlan(`until ${untilMs}: expected milliseconds`)
  if (drift !== undefined && (drift.length !== peers || !drift.every((rate) => rate > 0)))
    throw invalidPlan(
      `drift ${drift.join(',')}: expected a rate above 0 for each of ${peers} nodes`,
    )
  const pids = Array.from({ length: peers }, (_, index) => index + 1)
  for (const pid of plan.down ?? []) {
    if (!pids.includes(pid)) throw invalidPlan(`down ${pid}: ${unknownNode(pid, pids)}`)
    if (plan.healedMs === undefined) throw invalidPlan(`down ${pid}: the plan has no "healed"`)
  }
  for (const { atMs, fault } of faults) checkFault(fault, pids, `at ${atMs} ms: `)
  for (const { atMs, pid, name } of commands) {
    if (!pids.includes(pid))
      throw invalidPlan(
        `at ${atMs} ms: command ${pid} ${truncate(name)}: ${unknownNode(pid, pids)}`,
      )
  }
}

function invalidPlan(problem: string): ClusterError {
  return new ClusterError('PLAN_INVALID', problem)
}

function isAscending([min, max]: readonly number[]): boolean {
  return Number(min) <= Number(max)
}

/** Creates the error for a scenario that cannot be loaded or is invalid. */
export function invalidScenario(problem: string, cause?: unknown): ClusterError {
  const error = invalidArgument('explore', [`scenario: ${problem}`])
  return cause === undefined ? error : new ClusterError(error.code, error.message, { cause })
}
