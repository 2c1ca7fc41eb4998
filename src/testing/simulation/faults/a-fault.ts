/**
 * Validates the shape of a fault argument, such as its type and its lists, but not its pids or
 * numbers.
 */
import type { DiskAction, Fault } from './fault.ts'
import type { Rule } from '../../../common/model/check-arguments.ts'
import { isRecord } from '../../../node/config/strict-object.ts'

const TYPES: Readonly<Record<Fault['type'], true>> = {
  envelope: true,
  call: true,
  partition: true,
  heal: true,
  cut: true,
  restore: true,
  reset: true,
  shape: true,
  pause: true,
  resume: true,
  crash: true,
  restart: true,
  'power-off': true,
  disk: true,
  skew: true,
  isolate: true,
  timeout: true,
  role: true,
}

const DISK_ACTIONS: Readonly<Record<DiskAction | 'slow' | 'size', true>> = {
  slow: true,
  size: true,
  stall: true,
  run: true,
  full: true,
  room: true,
  fail: true,
  flip: true,
  wipe: true,
  rewind: true,
}

/** Returns whether `word` is the action of a `disk` fault, such as `stall`. */
export function isDiskAction(word: unknown): word is keyof typeof DISK_ACTIONS {
  return typeof word === 'string' && Object.hasOwn(DISK_ACTIONS, word)
}

/** Accepts any fault that is well-formed enough to render. `checkFault` validates its values. */
export const A_FAULT: Rule = {
  expected:
    "a fault such as { type: 'crash', pid: 2 } or { type: 'partition', groups: [[1], [2]] }",
  accepts: (fault) => {
    if (!isRecord(fault)) return false
    const { type, groups, path, conditions, action, delay } = fault
    if (typeof type !== 'string' || !Object.hasOwn(TYPES, type)) return false
    if (type === 'partition') return Array.isArray(groups) && groups.every(Array.isArray)
    if (type === 'isolate') return Array.isArray(fault['pids'])
    if (type === 'crash') return fault['losing'] === undefined || Array.isArray(fault['losing'])
    if (type === 'role') return typeof fault['text'] === 'string'
    if (type === 'envelope' || type === 'call')
      return [path, delay].every((one) => one === undefined || isRecord(one))
    if (type === 'disk') return isDiskAction(action) && (action !== 'slow' || isRecord(delay))
    return type !== 'shape' || (isRecord(path) && isRecord(conditions))
  },
}
