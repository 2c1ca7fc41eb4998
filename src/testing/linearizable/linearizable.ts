/** The linearizability checker. */
import type { Linearizability, Model, Operation } from './history.ts'
import { Search } from './search.ts'
import { checkHistory, checkModelAndOptions } from './check-history.ts'

/** Options that limit the search performed by `linearizable`. */
export interface LinearizableOptions {
  /**
   * The maximum number of search states to remember. Default: 5,000,000, which takes about 600 MB.
   */
  readonly configurationsMax?: number | undefined
}

const CONFIGURATIONS_MAX = 5_000_000
/**
 * Search steps per turn. The partitions of a history take turns, because one may fail quickly while
 * another takes forever.
 */
const STEPS_PER_TURN = 20_000

/**
 * Checks whether a history is linearizable. That means that its operations can be put in an order
 * in which every answer is correct, and every operation that ended before another began comes first
 * (Herlihy and Wing, "Linearizability: A Correctness Condition for Concurrent Objects", TOPLAS
 * 12(3), 1990).
 *
 * An operation without an answer may take effect at any time after its start, or never. Omit
 * operations that were definitely refused.
 *
 * In the worst case, the running time grows exponentially with the number of concurrent operations.
 * Giving the model a `partition` function helps the most.
 *
 * ```ts
 * const history = [
 *   { client: 'a', input: { type: 'write', value: 1 }, output: undefined, start: 0, end: 5 },
 *   { client: 'b', input: { type: 'read' }, output: 1, start: 1, end: 2 },
 *   { client: 'b', input: { type: 'read' }, output: undefined, start: 3, end: 4 },
 * ]
 * linearizable(history, registerModel).verdict // 'no': the second read is older than the first
 * ```
 */
export function linearizable<State, Input, Output>(
  history: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
  options: LinearizableOptions = {},
): Linearizability<Input, Output> {
  checkHistory('linearizable', history)
  checkModelAndOptions('linearizable', model, options)
  const { configurationsMax = CONFIGURATIONS_MAX } = options
  let parts = partsOf(history, model).map((operations) => ({
    operations,
    search: new Search(operations, model),
  }))
  let visited = 0
  while (parts.length > 0) {
    const unfinished: typeof parts = []
    for (const part of parts) {
      const before = part.search.visitedCount
      const result = part.search.run(STEPS_PER_TURN)
      if (result === 'no') {
        return { verdict: 'no', window: windowOf(part.operations, part.search.blocked) }
      }
      if (result === undefined) {
        visited += part.search.visitedCount - before
        unfinished.push(part)
      } else visited -= before
    }
    if (visited > configurationsMax) return { verdict: 'unknown', window: undefined }
    parts = unfinished
  }
  return { verdict: 'yes', window: undefined }
}

function partsOf<State, Input, Output>(
  history: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
): readonly (readonly Operation<Input, Output>[])[] {
  const parts = new Map<string | number, Operation<Input, Output>[]>()
  for (const operation of history) {
    const name = model.partition?.(operation.input) ?? ''
    const part = parts.get(name)
    if (part === undefined) parts.set(name, [operation])
    else part.push(operation)
  }
  return [...parts.values()]
}

/** Maximum number of preceding operations in the `window` of a violation. */
const BEFORE_MAX = 3

/**
 * Returns the operation that no order explains, the operations that overlap it, and the last few
 * before it.
 */
function windowOf<Input, Output>(
  operations: readonly Operation<Input, Output>[],
  index = 0,
): readonly Operation<Input, Output>[] {
  const blocked = operations[index]
  if (blocked === undefined) return []
  const until = operations.filter(({ start }) => start <= blocked.end)
  const ended = until.filter(({ end }) => end < blocked.start).sort((a, b) => b.end - a.end)
  const before = new Set(ended.slice(0, BEFORE_MAX))
  return until
    .filter((operation) => operation.end >= blocked.start || before.has(operation))
    .sort((a, b) => a.start - b.start)
}
