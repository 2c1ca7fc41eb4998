/**
 * Validates a fault: its nodes must exist, its groups must not overlap, and its numbers must be in
 * range.
 */
import type { CallFault, Conditions, Delay, EnvelopeFault, Fault } from './fault.ts'
import { A_FAULT } from './a-fault.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { OptionalFields } from '../../../common/base/defined.ts'
import { closestName } from '../../../common/base/closest-name.ts'
import { describeValue, truncate } from '../../../common/base/describe-value.ts'
import { isRecord } from '../../../node/config/strict-object.ts'
import { type Pid, isPid, textPidAdvice } from '../../../common/model/pid.ts'
import { isMessageName } from '../envelopes/message-name.ts'
import { renderCallName } from './call-syntax.ts'
import { withExamplePids } from './role-syntax.ts'
import { quoted } from './fault-parts.ts'
import { renderFault } from './fault-syntax.ts'

/**
 * Creates a `FAULT_INVALID` error.
 * @param at a prefix for the message, which says where the fault was given
 */
export function invalidFault(fault: Fault, problem: string, at = ''): ClusterError {
  return new ClusterError('FAULT_INVALID', `${at}${quoted(renderFault(fault))}: ${problem}`)
}

/**
 * Validates a fault for a cluster with the given `pids`.
 * @param at a prefix for the error message
 * @throws ClusterError `FAULT_INVALID`
 */
export function checkFault(fault: Fault, pids: readonly Pid[], at = ''): void {
  if (!A_FAULT.accepts(fault)) {
    const found = describeValue(fault)
    throw new ClusterError('FAULT_INVALID', `${at}expected ${A_FAULT.expected}, got ${found}`)
  }
  const problem = problemOf(fault, pids)
  if (problem !== undefined) throw invalidFault(fault, problem, at)
}

function problemOf(fault: Fault, pids: readonly Pid[]): string | undefined {
  const unknown = pidsOf(fault).find((pid) => !pids.includes(pid))
  if (unknown !== undefined) return unknownNode(unknown, pids)
  switch (fault.type) {
    case 'partition': {
      const all = fault.groups.flat()
      const twice = all.find((pid, index) => all.indexOf(pid) !== index)
      if (twice !== undefined) return `node ${twice} is in two groups: the groups must not overlap`
      return fault.groups.length === 0
        ? 'the partition has no groups: write, for example, partition([1], [2, 3])'
        : undefined
    }
    case 'cut':
    case 'restore':
    case 'reset':
      return fault.from === fault.to ? 'a path must connect two different nodes' : undefined
    case 'crash':
      return fault.losing?.includes(fault.pid)
        ? `node ${fault.pid} is the one that crashes: after "losing", list only its receivers`
        : undefined
    case 'resume':
      return typeof (fault.isInboxFirst ?? false) === 'boolean'
        ? undefined
        : 'isInboxFirst: expected true or false'
    case 'envelope':
      return envelopeProblem(fault)
    case 'role':
      return withExamplePids(fault.text) === undefined
        ? 'expected a fault with a role, such as crash sender[accept]'
        : undefined
    case 'call':
      return callProblem(fault)
    case 'shape':
      return conditionsProblem(fault.conditions)
    case 'skew':
      return fault.rate > 0 && Number.isFinite(fault.rate) && Number.isFinite(fault.offsetMs)
        ? undefined
        : 'expected a rate above 0, and an offset in milliseconds'
    case 'disk':
      if (fault.action === 'size' && !isNumber(fault.bytes, 0, Number.MAX_SAFE_INTEGER))
        return 'expected a non-negative size in bytes'
      return fault.action === 'slow' ? conditionsProblem({ delay: fault.delay }) : undefined
    default:
      return undefined
  }
}

const ENVELOPE_FIELDS = ['type', 'action', 'name', 'path', 'nth', 'probability', 'delay', 'pid']
const ENVELOPE_ACTIONS = ['drop', 'duplicate', 'delay', 'reorder']
const PROCESS_ACTIONS = ['crash', 'power-off', 'pause']

function envelopeProblem(fault: EnvelopeFault): string | undefined {
  const { action, name, nth, probability, delay, pid } = fault
  const unknown = Object.keys(fault).find((key) => !ENVELOPE_FIELDS.includes(key))
  if (unknown !== undefined)
    return `${truncate(unknown)}: expected one of ${ENVELOPE_FIELDS.join(', ')}`
  if (!(pid === undefined ? ENVELOPE_ACTIONS : PROCESS_ACTIONS).includes(action))
    return (
      `action: expected one of ${ENVELOPE_ACTIONS.join(', ')} (or, if a pid is given, one of ` +
      `${PROCESS_ACTIONS.join(', ')})`
    )
  if (name !== undefined && !isMessageName(name)) return 'name: expected one word'
  if (nth !== undefined && probability !== undefined) return 'expected nth or probability, not both'
  if (nth !== undefined && !(Number.isInteger(nth) && nth >= 1))
    return 'envelopes are numbered from 1'
  if (probability !== undefined && !isNumber(probability, 0, 1))
    return 'expected a probability from 0% to 100%'
  if (delay === undefined)
    return action === 'delay' && probability !== 0
      ? 'a duration is required, such as 50ms'
      : undefined
  return action === 'drop' ? 'a drop fault cannot have a duration' : conditionsProblem({ delay })
}

const CALL_FIELDS = ['type', 'action', 'leg', 'name', 'pid', 'nth', 'probability', 'delay']
const LEGS = ['call', 'answer', 'callback']

/** What a fault can do to a call of a fake. */
export const CALL_ACTIONS: readonly string[] = ['fail', 'lose', 'delay', 'crash', 'pause']

/** Returns whether `name` is valid as the name of a fake or its method in a fault's text. */
export function isCallName(name: unknown): boolean {
  return typeof name === 'string' && /^[^\s;()]+$/.test(name)
}

function callProblem(fault: CallFault): string | undefined {
  const { action, leg, name, nth, probability, delay } = fault
  const unknown = Object.keys(fault).find((key) => !CALL_FIELDS.includes(key))
  if (unknown !== undefined)
    return `${truncate(unknown)}: expected one of ${CALL_FIELDS.join(', ')}`
  if (!CALL_ACTIONS.includes(action)) return `action: expected one of ${CALL_ACTIONS.join(', ')}`
  if (!LEGS.includes(leg)) return `leg: expected one of ${LEGS.join(', ')}`
  if (action === 'fail' ? leg !== 'call' : action === 'lose' && leg !== 'answer')
    return 'only a call can fail, and only an answer can be lost'
  if (typeof name !== 'string' || !isCallName(renderCallName(name)))
    return 'name: expected one word'
  if (nth !== undefined && probability !== undefined) return 'expected nth or probability, not both'
  if (nth !== undefined && !(Number.isInteger(nth) && nth >= 1)) return 'calls are numbered from 1'
  if (probability !== undefined && !isNumber(probability, 0, 1))
    return 'expected a probability from 0% to 100%'
  if (delay !== undefined) return conditionsProblem({ delay })
  return action === 'delay' && probability !== 0
    ? 'a duration is required, such as 50ms'
    : undefined
}

/** Returns the error text for an invalid or unknown pid. */
export function unknownNode(pid: Pid, pids: readonly Pid[]): string {
  if (!isPid(pid)) return `expected a pid, got ${describeValue(pid)}${textPidAdvice(pid)}`
  return `there is no node ${pid}: the nodes are ${pids.join(', ')}`
}

/** Returns the pids that a fault refers to, or none if it has roles. */
export function pidsOf(fault: Fault): readonly Pid[] {
  switch (fault.type) {
    case 'heal':
    case 'role':
      return []
    case 'isolate':
      return fault.pids
    case 'partition':
      return fault.groups.flat()
    case 'cut':
    case 'restore':
    case 'reset':
      return [fault.from, fault.to]
    case 'envelope':
      return [fault.path?.from, fault.path?.to, fault.pid].filter((pid) => pid !== undefined)
    case 'call':
      return fault.pid === undefined ? [] : [fault.pid]
    case 'shape':
      return [fault.path.from, fault.path.to].filter((pid) => pid !== undefined)
    case 'crash':
      return [fault.pid, ...(fault.losing ?? [])]
    default:
      return [fault.pid]
  }
}

const CONDITIONS = ['delay', 'drop', 'duplicate', 'reorder', 'bandwidth']
const DELAY_FIELDS: Readonly<Record<string, readonly string[]>> = {
  fixed: ['ms'],
  uniform: ['fromMs', 'toMs'],
  exponential: ['meanMs'],
}

/** Returns what is wrong with a path's `conditions`, or undefined if they are valid. */
export function conditionsProblem(conditions: OptionalFields<Conditions>): string | undefined {
  if (!isRecord(conditions))
    return `expected conditions such as { drop: 0.3 }, got ${describeValue(conditions)}`
  for (const [name, value] of Object.entries(conditions)) {
    if (value === undefined) continue
    const problem = conditionProblem(name, value)
    if (problem !== undefined) return `${problem}, got ${describeValue(value)}`
  }
  return undefined
}

function conditionProblem(name: string, value: unknown): string | undefined {
  switch (name) {
    case 'drop':
    case 'duplicate':
    case 'reorder':
      return isNumber(value, 0, 1) ? undefined : `${name}: expected a probability from 0 to 1`
    case 'bandwidth':
      return typeof value === 'number' && value > 0
        ? undefined
        : 'bandwidth: expected a positive number of bytes per second'
    case 'delay':
      return isDelay(value)
        ? undefined
        : "delay: expected { kind: 'fixed', ms }, { kind: 'uniform', fromMs, toMs } or " +
            "{ kind: 'exponential', meanMs }, in milliseconds"
    default: {
      const suggestion = closestName(name, CONDITIONS)
      const hint = suggestion === undefined ? '' : ` (did you mean ${suggestion}?)`
      return `${truncate(name)}: expected one of ${CONDITIONS.join(', ')}${hint}`
    }
  }
}

function isDelay(value: unknown): value is Delay {
  if (!isRecord(value)) return false
  const fields = DELAY_FIELDS[String(value['kind'])]
  if (fields === undefined) return false
  if (Object.keys(value).some((key) => key !== 'kind' && !fields.includes(key))) return false
  if (!fields.every((field) => isNumber(value[field], 0, Number.MAX_SAFE_INTEGER))) return false
  return value['kind'] !== 'uniform' || Number(value['fromMs']) <= Number(value['toMs'])
}

function isNumber(value: unknown, min: number, max: number): boolean {
  return typeof value === 'number' && value >= min && value <= max
}
