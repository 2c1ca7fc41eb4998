/**
 * Detects two mistakes in a running state machine: a callback that returns a promise although it is
 * not declared `async`, and an `apply` that returns the next state as a reducer does.
 */
import { isDeepStrictEqual } from 'node:util'
import { isDate, isMap, isPromise, isSet } from '../../../common/base/built-ins.ts'
import { isObject } from '../../../common/base/fields.ts'

/**
 * Maximum number of commands that are checked. A reducer reveals itself at its first command that
 * changes anything.
 */
const COMMANDS_MAX = 100
/** The total number of values that a replica's checks may inspect, which takes about 50 ms. */
const VALUES_MAX = 500_000

/** A synchronous example of each callback of a machine. */
export const SYNCHRONOUS = {
  initial: 'initial: () => ({ total: 0 })',
  apply: 'apply: (state, by) => (state.total += by)',
  save: 'save: (map) => [...map]',
  load: 'load: (map, [key, value]) => map.set(key, value)',
  migrate: 'migrate: (state) => ({ ...state, tags: [] })',
  hash: 'hash: (state) => state.total',
}
/** Advice for an `apply` that is written as a reducer. */
export const IN_PLACE =
  'the result of apply only goes to the caller of propose, so change the state in place, as in ' +
  `${SYNCHRONOUS.initial}, ${SYNCHRONOUS.apply}`

/** Returns advice for a callback that is `async`, or returns a promise. */
export function synchronousAdvice(callback: keyof typeof SYNCHRONOUS): string {
  const example = SYNCHRONOUS[callback]
  return `make it synchronous, as in ${example}, and await what it needs before openReplica or propose`
}

/** Checks the callbacks of one replica's state machine for mistakes. */
export class MachineForm {
  readonly #warn: (problem: string) => void
  readonly #asyncCallbacks = new Set<string>()
  #commandsLeft = COMMANDS_MAX
  #valuesLeft = VALUES_MAX

  /** @param warn receives a phrase that follows "the replica" */
  constructor(warn: (problem: string) => void) {
    this.#warn = warn
  }

  checkResult(callback: 'save' | 'load' | 'migrate' | 'hash', result: unknown): void {
    if (!isObject(result) || !isPromise(result) || this.#asyncCallbacks.has(callback)) return
    this.#asyncCallbacks.add(callback)
    this.#warn(
      `has a state machine whose ${callback} returns a promise, which is never awaited, so the ` +
        `replicas may differ: ${synchronousAdvice(callback)}`,
    )
  }

  /** Call this before `apply`. If it returns a function, call that with the result of `apply`. */
  watchCommand(state: unknown, command: unknown): ((result: unknown) => void) | undefined {
    if (this.#commandsLeft <= 0) return undefined
    this.#commandsLeft--
    const before = unlessThrown(() => this.#valuesOf(state))
    if (before === undefined) return undefined
    const isUnchanged = (after: unknown[] | undefined): boolean =>
      after?.length === before.length && after.every((value, at) => Object.is(value, before[at]))
    const isReduced = (result: unknown): boolean =>
      isNextState(result, state, () => this.#valuesOf(command) ?? [])
    return (result) => {
      // Stop checking once the machine changes its state in place, because then it is not a
      // reducer.
      const hasChanged = !isUnchanged(unlessThrown(() => this.#valuesOf(state)))
      if (hasChanged) this.#commandsLeft = 0
      if (hasChanged || unlessThrown(() => isReduced(result)) !== true) return
      this.#commandsLeft = 0
      const what = 'a changed copy of the state'
      this.#warn(`has an apply that returns ${what}, while the state stays as it was: ${IN_PLACE}`)
    }
  }

  /** Lists all keys and values at any depth. Ends the checks if there are too many. */
  #valuesOf(root: unknown): unknown[] | undefined {
    const values = [root]
    const seen = new Set<unknown>()
    for (const value of values) {
      if (!isObject(value) || seen.has(value)) continue
      seen.add(value)
      for (const [key, item] of entriesOf(value)) {
        values.push(key, item)
        if (--this.#valuesLeft > 0) continue
        this.#commandsLeft = 0
        return undefined
      }
    }
    return values
  }
}

/**
 * Ignores errors from `look`. A getter in the state may throw, and that must not fail a command on
 * this replica alone.
 */
function unlessThrown<T>(look: () => T): T | undefined {
  try {
    return look()
  } catch {
    return undefined
  }
}

/** Returns whether a result has the type and the keys of the state, but other values. */
function isNextState(result: unknown, state: unknown, partsOfCommand: () => unknown[]): boolean {
  if (!isObject(state) || !isObject(result) || result === state) return false
  if (Object.getPrototypeOf(result) !== Object.getPrototypeOf(state)) return false
  const [present, next] = [new Map(entriesOf(state)), new Map(entriesOf(result))]
  const fits = ([key, value]: Entry): boolean => next.has(key) && isAlike(value, next.get(key))
  if (![...present].every(fits)) return false
  const added = [...next].filter(([key]) => !present.has(key))
  if (added.length === 0) return !isDeepStrictEqual(result, state)
  // New keys suggest a reducer only if they come from the command, as when a collection grows.
  // Otherwise this is an ordinary result.
  const parts = new Set(partsOfCommand())
  const isList = Array.isArray(state)
  return added.every(([key, value]) => !isMissing(value) && parts.has(isList ? value : key))
}

/**
 * Returns whether two values could be the same field. Types are compared because a summary may have
 * the state's keys, with counts in place of its collections.
 */
function isAlike(a: unknown, b: unknown): boolean {
  return typeof a === typeof b || isMissing(a) || isMissing(b)
}

function isMissing(value: unknown): boolean {
  return value === null || value === undefined
}

type Entry = readonly [key: unknown, value: unknown]

function entriesOf(value: object): Iterable<Entry> {
  if (isMap(value) || isSet(value) || Array.isArray(value)) return value.entries()
  if (isDate(value)) return [['time', value.getTime()]]
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).entries()
  return Object.entries(value)
}
