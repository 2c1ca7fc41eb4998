/** Models of common objects, for `linearizable`. */
import { isSame } from '../values.ts'
import type { Model } from './history.ts'

/** An operation on a register. `cas` returns whether it replaced the value. */
export type RegisterInput<Value = unknown> =
  | { readonly type: 'read' }
  | { readonly type: 'write'; readonly value: Value }
  | { readonly type: 'cas'; readonly from: Value; readonly to: Value }

/**
 * The state of a register. The value is wrapped in an object, because `undefined` is not a valid
 * state.
 */
export interface RegisterState {
  readonly value: unknown
}

/** A model of a register whose initial value is undefined. */
export const registerModel: Model<RegisterState, RegisterInput, unknown> = {
  initial: { value: undefined },
  step: (state, input, answer) => {
    switch (input.type) {
      case 'read':
        return answer === undefined || isSame(answer.output, state.value) ? state : undefined
      case 'write':
        return { value: input.value }
      case 'cas': {
        const replaces = isSame(state.value, input.from)
        if (answer !== undefined && answer.output !== replaces) return undefined
        return replaces ? { value: input.to } : state
      }
    }
  },
}

/** An operation on one key: any register operation, or `delete`. */
export type KeyValueInput = { readonly key: string } & (RegisterInput | { readonly type: 'delete' })

/** A model of a map in which each key is a register. A missing key reads as undefined. */
export const keyValueModel: Model<RegisterState, KeyValueInput, unknown> = {
  initial: registerModel.initial,
  partition: ({ key }) => key,
  step: (state, input, answer) => {
    return input.type === 'delete' ? { value: undefined } : registerModel.step(state, input, answer)
  },
}

/** An operation on a counter. Both operations return the resulting count. */
export type CounterInput = { readonly type: 'add'; readonly by: number } | { readonly type: 'get' }

/** A model of a counter that starts at 0. */
export const counterModel: Model<number, CounterInput, number> = {
  initial: 0,
  step: (count, input, answer) => {
    const next = input.type === 'add' ? count + input.by : count
    return answer === undefined || answer.output === next ? next : undefined
  },
}

/** An operation on a lock. It returns whether the lock was acquired or released. */
export interface LockInput {
  readonly type: 'acquire' | 'release'
  readonly owner: string | number
}

/** The state of a lock. */
export interface LockState {
  readonly owner: string | number | null
}

/** A model of a lock that starts out free. The lock is not reentrant. */
export const lockModel: Model<LockState, LockInput, boolean> = {
  initial: { owner: null },
  step: (state, { type, owner }, answer) => {
    const succeeds = type === 'acquire' ? state.owner === null : state.owner === owner
    if (answer !== undefined && answer.output !== succeeds) return undefined
    if (!succeeds) return state
    return { owner: type === 'acquire' ? owner : null }
  },
}
