/** Checks a state machine before its replica opens. */
import { isAsyncFunction, isPromise } from '../../../common/base/built-ins.ts'
import {
  A_FUNCTION,
  type Rule,
  checkArgument,
  invalidArgument,
} from '../../../common/model/check-arguments.ts'
import { IN_PLACE, SYNCHRONOUS, synchronousAdvice } from './machine-form.ts'
import type { StateMachine } from './state-machine.ts'
import { initialState } from './state-shape.ts'

const A_VERSION: Rule = {
  expected: 'an integer of at least 1',
  accepts: (value) => Number.isSafeInteger(value) && (value as number) >= 1,
}

/** Accepts what `apply` can change in place, and the `null` or `undefined` of a stateless machine. */
const A_STATE: Rule = {
  expected: 'an object',
  accepts: (state) =>
    ['object', 'function', 'undefined'].includes(typeof state) && !isPromise(state),
  advice: (state) => `: ${isPromise(state) ? synchronousAdvice('initial') : IN_PLACE}`,
}

/** Throws `INVALID_ARGUMENT` for a machine that cannot work. Calls its `initial`. */
export function checkMachine<S, C, R>(call: string, machine: StateMachine<S, C, R>): void {
  const { version, save, load, migrate } = machine
  if (typeof save !== typeof load) {
    throw invalidArgument(call, ['machine: expected both save and load, or neither'])
  }
  if (version !== undefined) {
    checkArgument(call, 'machine.version', version, A_VERSION)
    if (migrate !== undefined) checkArgument(call, 'machine.migrate', migrate, A_FUNCTION)
  }
  for (const name of Object.keys(SYNCHRONOUS) as (keyof typeof SYNCHRONOUS)[]) {
    if (!isAsyncFunction(machine[name])) continue
    throw invalidArgument(call, [
      `machine.${name}: is an async function: ${synchronousAdvice(name)}`,
    ])
  }
  checkArgument(call, 'machine.initial()', initialState(machine, version ?? 1), A_STATE)
}
