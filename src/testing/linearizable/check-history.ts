/** Validates the arguments of the functions that take a history. */
import {
  AN_OBJECT,
  type Rule,
  checkArgument,
  checkOptions,
  numberFrom,
  withMethods,
} from '../../common/model/check-arguments.ts'
import type { Operation } from './history.ts'

const A_HISTORY: Rule = {
  expected: 'a list of operations { input, output, start, end }',
  accepts: (value) => Array.isArray(value) && value.every(isOperation),
}
const OPTIONS = { optional: { configurationsMax: numberFrom({ min: 1 }) } }

/** @throws ClusterError `INVALID_ARGUMENT` */
export function checkHistory(call: string, history: unknown): void {
  checkArgument(call, 'history', history, A_HISTORY)
}

/** @throws ClusterError `INVALID_ARGUMENT` */
export function checkModelAndOptions(call: string, model: unknown, options: unknown): void {
  checkArgument(call, 'model', model, withMethods('a model { initial, step }', 'step'))
  checkOptions(call, options, OPTIONS)
}

function isOperation(value: unknown): value is Operation {
  if (!AN_OBJECT.accepts(value)) return false
  const { start, end } = value as Partial<Operation>
  return typeof start === 'number' && typeof end === 'number' && start <= end
}
