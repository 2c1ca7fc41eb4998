/** The model of a whole store, for `linearizable`. */
import { isSame } from '../values.ts'
import type { Transaction, TransactionResult } from '../../raft/store/client/store.ts'
import type { Model } from './history.ts'
import type { StoreEntry } from '../../raft/store/state/store-command.ts'

/** An operation on a store. `put`, `cas` and `delete` are transactions with one write. */
export type StoreInput =
  { readonly type: 'get'; readonly key: string } | ({ readonly type: 'transact' } & Transaction)

/** The result of a store operation, as emitted by `get` or `transact`. */
export type StoreOutput = Pick<StoreEntry, 'value' | 'revision'> | undefined | TransactionResult

/**
 * What the answers reveal about a key. If a write got no answer, its revision is initially unknown.
 */
export interface ModelEntry {
  readonly value: unknown
  readonly revision: number | undefined
}

/** The state of a store. */
export interface StoreModelState {
  /** The latest known revision. Later writes have larger revisions. */
  readonly revision: number
  readonly entries: Readonly<Record<string, ModelEntry>>
}

/**
 * A model of a store that starts out empty. Revisions may skip numbers, because leases and locks
 * also consume revisions. Revisions reveal the order in which writes took effect, so even long
 * histories are checked quickly.
 */
export const storeModel: Model<StoreModelState, StoreInput, StoreOutput> = {
  initial: { revision: 0, entries: {} },
  step: (state, input, answer) =>
    input.type === 'get'
      ? get(state, input.key, answer as { readonly output: StoreEntry | undefined } | undefined)
      : transact(state, input, answer as { readonly output: TransactionResult } | undefined),
}

function get(
  state: StoreModelState,
  key: string,
  answer: { readonly output: Pick<StoreEntry, 'value' | 'revision'> | undefined } | undefined,
): StoreModelState | undefined {
  if (answer === undefined) return state
  const entry = state.entries[key]
  const { output } = answer
  if (entry === undefined || output === undefined) {
    return entry === undefined && output === undefined ? state : undefined
  }
  if (!isSame(entry.value, output.value)) return undefined
  if (entry.revision !== undefined) return entry.revision === output.revision ? state : undefined
  const entries = { ...state.entries, [key]: { ...entry, revision: output.revision } }
  return { revision: Math.max(state.revision, output.revision), entries }
}

function transact(
  state: StoreModelState,
  { if: conditions = [], then, else: otherwise = [] }: Transaction,
  answer: { readonly output: TransactionResult } | undefined,
): StoreModelState | undefined {
  const found = conditions.map(({ key, ifRevision }) => {
    const entry = state.entries[key]
    const revision = entry === undefined ? 0 : entry.revision
    return revision === undefined ? undefined : revision === ifRevision
  })
  const mayHold = found.every((holds) => holds !== false)
  const mustHold = found.every((holds) => holds === true)
  const isDone = answer?.output.isDone ?? mustHold
  if (isDone ? !mayHold : mustHold) return undefined
  const writes = isDone ? then : otherwise
  const entries = new Map(Object.entries(state.entries))
  const puts: { readonly key: string; readonly value: unknown; readonly change: number }[] = []
  let changes = 0
  for (const write of writes) {
    if ('delete' in write) changes += entries.delete(write.delete) ? 1 : 0
    else {
      const { put: key, value } = write
      puts.push({ key, value, change: ++changes })
      entries.set(key, { value, revision: undefined })
    }
  }
  const revision = answer?.output.revision
  if (revision === undefined) return { ...state, entries: Object.fromEntries(entries) }
  const before = revision - changes
  if (before < state.revision) return undefined
  for (const { key, value, change } of puts) {
    if (entries.has(key)) entries.set(key, { value, revision: before + change })
  }
  return { revision, entries: Object.fromEntries(entries) }
}
