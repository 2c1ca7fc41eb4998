/** Parses and renders faults as text, as used in the `network` option and in `world.inject`. */
import { type OptionalFields, defined } from '../../../common/base/defined.ts'
import type { Conditions, Fault, Path } from './fault.ts'
import { A_FAULT, isDiskAction } from './a-fault.ts'
import { A_STRING, checkArgument } from '../../../common/model/check-arguments.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { parseCallFault, renderCallFault } from './call-syntax.ts'
import { parseEnvelopeFault, renderEnvelopeFault } from './envelope-syntax.ts'
import {
  NUMBER,
  parseDelay,
  parsePath,
  quoted,
  renderDelay,
  renderPath,
  renderPercent,
} from './fault-parts.ts'
import { withExamplePids } from './role-syntax.ts'
import type { Pid } from '../../../common/model/pid.ts'

const WORDS = `
  partition 1,2|3    heal    reset 1-2
  cut 1>2            cut 1-2           restore 1>2         restore 1-2
  drop 30% [path]    duplicate 5% …    reorder 10% …
  delay 5ms [path]   delay 1..100ms …  delay ~20ms …    bandwidth 1000000 … (bytes/s)
  pause 2    resume 2    resume 2 inbox-first
  crash 3    crash 3 losing 1,2    restart 3    late-start 3
  skew 2 x1.1 +500ms    power-off 2    timeout 2 (fires its next timer)
  disk 2 slow 5..50ms    disk 2 stall      disk 2 run        disk 2 full    disk 2 room
  disk 2 fail            disk 2 flip       disk 2 wipe       disk 2 rewind  disk 2 size 500000 (bytes)
where [path] is 1>2, 1-2, 1>*, *>2, or left out for all paths.
To target a protocol's envelopes by name (here, "accept" and "promise"):
  drop next accept 1>2        drop 2nd accept *>2           drop 30% of envelopes
  delay next accept 1>2 50ms  duplicate next envelope 1>2   reorder 10% of accept
  crash 2 for 5ms after next promise 2>1    (power-off or pause can replace crash)
  isolate 2    isolate 1,2    isolate none
To name a node by its role, in place of any pid:
  crash sender[accept]    name receiver[promise] old    restart [old]
  crash sender after next accept    pause receiver for 5ms after next promise
To target the calls of a fake (here, the method "insert" of "db"):
  fail next call db.insert from 2    lose 30% of answers db    delay next answer db.insert 50ms
  crash for 5ms before next answer db.insert to 2`

const PERCENT = new RegExp(`^${NUMBER}%$`)
const PAIR = /^(\d+)([->])(\d+)$/
const PATH = /^(\d+|\*)([->])(\d+|\*)$/
const LOSING = /^losing (\d+(?:,\d+)*)$/
const RATE = new RegExp(`^x${NUMBER}$`)
const OFFSET = /^([+-]\d+(?:\.\d+)?)ms$/

/**
 * Parses one fault, such as `partition 1,2|3`, `drop 30% 1>2` or `crash 3`. See
 * docs/testing/simulator.md for the full list.
 *
 * @returns two faults if a condition applies in both directions (`drop 30% 1-2`), otherwise one
 * @throws ClusterError `FAULT_INVALID` if the text is not a fault. The message lists the valid
 *   forms
 */
export function parseFault(text: string): readonly Fault[] {
  checkArgument('parseFault', 'text', text, A_STRING)
  const words = text.trim().split(/\s+/)
  const example = withExamplePids(words.join(' '))
  if (example !== undefined && isFault(example)) return [{ type: 'role', text: words.join(' ') }]
  const targeted = parseEnvelopeFault(words.join(' ')) ?? parseCallFault(words.join(' '))
  if (targeted !== undefined) return [targeted]
  const faults = parseWords(words[0] ?? '', words.slice(1))
  if (faults !== undefined) return faults
  throw new ClusterError('FAULT_INVALID', `${quoted(text)} is not a fault; write one of:${WORDS}`)
}

function isFault(text: string): boolean {
  const [type = '', ...rest] = text.split(' ')
  return (parseEnvelopeFault(text) ?? parseCallFault(text) ?? parseWords(type, rest)) !== undefined
}

function parseWords(type: string, rest: readonly string[]): readonly Fault[] | undefined {
  const [first = '', ...more] = rest
  switch (type) {
    case 'heal':
      return rest.length === 0 ? [{ type }] : undefined
    case 'partition':
      return rest.length === 1 ? parsePartition(first) : undefined
    case 'isolate': {
      const pids = first === 'none' ? [] : first.split(',').map(pidOf)
      return more.length === 0 && pids.every((pid) => pid !== undefined)
        ? [{ type, pids }]
        : undefined
    }
    case 'mend': // In the saved plans and marble files of 0.1.0.
      return parseWords('restore', rest)
    case 'cut':
    case 'restore':
    case 'reset':
      return more.length === 0 ? parseLinkFault(type, first) : undefined
    case 'pause':
    case 'resume':
    case 'crash':
    case 'restart':
    case 'timeout':
    case 'power-off':
      return parseProcessFault(type, first, more.join(' '))
    case 'late-start':
      return parseWords('restart', rest)?.map((fault) => ({ ...fault, isLate: true }))
    case 'skew':
      return parseSkew(first, more)
    case 'disk':
      return parseDiskFault(first, more)
    default:
      return more.length <= 1 ? parseShape(type, first, more[0]) : undefined
  }
}

function parseProcessFault(
  type: 'pause' | 'resume' | 'crash' | 'restart' | 'timeout' | 'power-off',
  pidText: string,
  suffix: string,
): readonly Fault[] | undefined {
  const pid = pidOf(pidText)
  if (pid === undefined) return undefined
  if (suffix === '') return [{ type, pid }]
  if (type === 'resume' && suffix === 'inbox-first') return [{ type, pid, isInboxFirst: true }]
  const losing = LOSING.exec(suffix)?.[1]?.split(',').map(Number)
  return type === 'crash' && losing !== undefined ? [{ type, pid, losing }] : undefined
}

function parsePartition(text: string): readonly Fault[] | undefined {
  const groups = text.split('|').map((group) => group.split(',').map(pidOf))
  const isComplete = groups.every((group) => group.every((pid) => pid !== undefined))
  return isComplete ? [{ type: 'partition', groups: groups as Pid[][] }] : undefined
}

function parseLinkFault(
  type: 'cut' | 'restore' | 'reset',
  text: string,
): readonly Fault[] | undefined {
  const [, from, arrow, to] = PAIR.exec(text) ?? []
  if (arrow === undefined) return undefined
  const pair = { from: Number(from), to: Number(to) }
  if (type !== 'reset') return [{ type, ...pair, both: arrow === '-' }]
  return arrow === '-' ? [{ type, ...pair }] : undefined
}

function parseSkew(pidText: string, args: readonly string[]): readonly Fault[] | undefined {
  const pid = pidOf(pidText)
  let [rate, offsetMs] = [1, 0]
  for (const arg of args) {
    const rateText = RATE.exec(arg)?.[1]
    const offsetText = OFFSET.exec(arg)?.[1]
    if (rateText !== undefined) rate = Number(rateText)
    else if (offsetText !== undefined) offsetMs = Number(offsetText)
    else return undefined
  }
  const isComplete = pid !== undefined && args.length > 0 && rate > 0
  return isComplete ? [{ type: 'skew', pid, rate, offsetMs }] : undefined
}

function parseDiskFault(pidText: string, args: readonly string[]): readonly Fault[] | undefined {
  const pid = pidOf(pidText)
  const [action, delayText = '', ...rest] = args
  if (pid === undefined || !isDiskAction(action) || rest.length > 0) return undefined
  if (action === 'size') {
    const isSize = /^\d+$/.test(delayText)
    return isSize ? [{ type: 'disk', pid, action, bytes: Number(delayText) }] : undefined
  }
  if (action !== 'slow') return delayText === '' ? [{ type: 'disk', pid, action }] : undefined
  const delay = parseDelay(delayText)
  return delay === undefined ? undefined : [{ type: 'disk', pid, action, delay }]
}

/**
 * Parses a change of network conditions, such as `drop 30% 1>2`. A two-way path (`1-2`) gives one
 * fault per direction.
 */
function parseShape(type: string, value: string, pathText = '*>*'): readonly Fault[] | undefined {
  const conditions = conditionsOf(type, value)
  const [, from = '', arrow, to = ''] = PATH.exec(pathText) ?? []
  if (conditions === undefined || arrow === undefined) return undefined
  const shapeFault = (a: string, b: string): Fault => ({
    type: 'shape',
    path: parsePath(a, b),
    conditions,
  })
  return arrow === '-' ? [shapeFault(from, to), shapeFault(to, from)] : [shapeFault(from, to)]
}

function conditionsOf(type: string, value: string): Partial<Conditions> | undefined {
  switch (type) {
    case 'drop':
    case 'duplicate':
    case 'reorder': {
      const percent = Number(PERCENT.exec(value)?.[1])
      return percent <= 100 ? { [type]: percent / 100 } : undefined
    }
    case 'delay': {
      const delay = parseDelay(value)
      return delay === undefined ? undefined : { delay }
    }
    case 'bandwidth': {
      const bandwidth = value === 'unlimited' ? Infinity : Number(value)
      return bandwidth > 0 ? { bandwidth } : undefined
    }
    default:
      return undefined
  }
}

function pidOf(text: string): Pid | undefined {
  return /^\d+$/.test(text) ? Number(text) : undefined
}

/**
 * Renders a fault in the syntax that `parseFault` reads. Multiple conditions are joined with `; `.
 */
export function renderFault(fault: Fault): string {
  checkArgument('renderFault', 'fault', fault, A_FAULT)
  switch (fault.type) {
    case 'heal':
      return fault.type
    case 'partition':
      return `partition ${fault.groups.map((group) => group.join(',')).join('|')}`
    case 'cut':
    case 'restore':
      return `${fault.type} ${fault.from}${fault.both ? '-' : '>'}${fault.to}`
    case 'reset':
      return `reset ${fault.from}-${fault.to}`
    case 'crash':
      return `crash ${fault.pid}${fault.losing?.length ? ` losing ${fault.losing.join(',')}` : ''}`
    case 'resume':
      return `resume ${fault.pid}${fault.isInboxFirst ? ' inbox-first' : ''}`
    case 'pause':
    case 'timeout':
    case 'power-off':
      return `${fault.type} ${fault.pid}`
    case 'restart':
      return `${fault.isLate ? 'late-start' : fault.type} ${fault.pid}`
    case 'isolate':
      return `isolate ${fault.pids.join(',') || 'none'}`
    case 'role':
      return fault.text
    case 'skew': {
      const sign = fault.offsetMs < 0 ? '' : '+'
      return `skew ${fault.pid} x${fault.rate} ${sign}${fault.offsetMs}ms`
    }
    case 'disk': {
      if (fault.action === 'size') return `disk ${fault.pid} size ${fault.bytes}`
      const delayText = fault.action === 'slow' ? ` ${renderDelay(fault.delay)}` : ''
      return `disk ${fault.pid} ${fault.action}${delayText}`
    }
    case 'envelope':
      return renderEnvelopeFault(fault)
    case 'call':
      return renderCallFault(fault)
    case 'shape':
      return renderShape(fault.path, fault.conditions)
  }
}

function renderShape(path: Path, conditions: OptionalFields<Conditions>): string {
  const pathText = renderPath(path)
  const words = Object.entries(defined(conditions)).map(([word, value]) => {
    if (typeof value !== 'number') return `delay ${renderDelay(value)}${pathText}`
    if (word !== 'bandwidth') return `${word} ${renderPercent(value)}${pathText}`
    return `bandwidth ${value === Infinity ? 'unlimited' : value}${pathText}`
  })
  return words.join('; ')
}
