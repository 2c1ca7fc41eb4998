/** Migrates a state between versions, and detects a state that was not migrated. */
import { isPlainObject } from '../../../common/base/built-ins.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import type { StateMachine } from './state-machine.ts'

/**
 * The maximum depth at which to look for missing fields. Deeper objects are more likely data than
 * structure.
 */
const DEPTH_MAX = 3

type Shaped<State> = Pick<StateMachine<State>, 'version' | 'initial' | 'migrate'>

/** Returns whether the shape of a machine's state depends on the version. */
export function migrates<State>(machine: Shaped<State>): boolean {
  return machine.migrate !== undefined && machine.version !== undefined
}

/**
 * Returns the initial state. Only a machine with `migrate` is passed the version, because others
 * may use that parameter for something else.
 */
export function initialState<State>(machine: Shaped<State>, version: number): State {
  return migrates(machine) ? machine.initial(version) : machine.initial()
}

/**
 * Runs `migrate` for each version after `from`, up to `to`.
 * @throws ClusterError `COMMAND_FAILED`
 */
export function migrated<State>(
  machine: Shaped<State>,
  state: State,
  from: number,
  to: number,
): State {
  let result = state
  for (let version = from + 1; version <= to && migrates(machine); version++) {
    let returned: State | void
    try {
      returned = machine.migrate?.(result, version)
    } catch (cause) {
      const problem =
        "the state machine's migrate function threw while migrating to version " +
        `${version} (${messageOf(cause)})`
      throw new ClusterError('COMMAND_FAILED', `${problem}: fix it and restart the replica`, {
        cause,
      })
    }
    // Ignore a returned field: `(state) => (state.list = [])` does not return a new state.
    const isField = isPlainObject(result) && Object.values(result).includes(returned)
    if (typeof returned === 'object' && returned !== null && !isField) result = returned
  }
  return result
}

/** Returns the paths of the fields that the version's initial state has, but `state` lacks. */
export function missingFields<State>(
  machine: Shaped<State>,
  state: State,
  version: number,
): readonly string[] {
  const depth = machine.version === undefined ? 1 : DEPTH_MAX
  return missingIn(state, initialState(machine, version), depth)
}

function missingIn(value: unknown, model: unknown, depth: number): readonly string[] {
  if (depth === 0 || !isPlainObject(value) || !isPlainObject(model)) return []
  return Object.entries(model).flatMap(([key, field]) => {
    if (!Object.hasOwn(value, key)) return field === undefined ? [] : [key]
    return missingIn(value[key], field, depth - 1).map((path) => `${key}.${path}`)
  })
}
