/**
 * The types of a history: the operations that clients performed on an object, with their results.
 */

/**
 * An operation performed by a client. All times must come from the same clock, or be positions in a
 * list of events.
 */
export interface Operation<Input = unknown, Output = unknown> {
  /** The client's name in a diagram. */
  readonly client?: string | number | undefined
  readonly input: Input
  /**
   * The result. Absent if no answer arrived, in which case the operation may have taken effect, or
   * may do so later.
   */
  readonly output?: Output | undefined
  /** When the operation was called. */
  readonly start: number
  /** When the answer arrived, or `Infinity` if it never did. */
  readonly end: number
}

/**
 * Describes how an object behaves when operations run one at a time. States are immutable values:
 * `step` returns a new state, and two states with the same content are considered equal. The order
 * of the items of a Map or Set does not count, so keep a queue in an array.
 *
 * ```ts
 * const counter: Model<number, 'add' | 'get', number> = {
 *   initial: 0,
 *   step: (count, input, answer) => {
 *     const next = input === 'add' ? count + 1 : count
 *     return answer === undefined || answer.output === next ? next : undefined
 *   },
 * }
 * ```
 */
export interface Model<State = unknown, Input = unknown, Output = unknown> {
  readonly initial: State
  /**
   * Returns the state after an operation, or undefined if the operation could not have produced
   * this answer.
   *
   * @param answer undefined if no answer arrived, in which case any answer is possible
   */
  step(
    state: State,
    input: Input,
    answer: { readonly output: Output } | undefined,
  ): State | undefined
  /**
   * Returns the part of the object that an operation affects, such as a key. Independent parts are
   * checked separately, which is much faster.
   */
  partition?(input: Input): string | number
}

/** The result of a linearizability check. */
export interface Linearizability<Input = unknown, Output = unknown> {
  /** Whether the history is linearizable, or `unknown` if the search reached its limit first. */
  readonly verdict: 'yes' | 'no' | 'unknown'
  /**
   * If the verdict is `no`, the operation whose answer cannot be explained by any ordering, plus
   * the operations that overlap or just precede it. Otherwise undefined.
   */
  readonly window: readonly Operation<Input, Output>[] | undefined
}
