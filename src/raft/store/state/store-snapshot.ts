/**
 * Saves and loads the parts of a store's snapshot. Store version 1 saves decoded values, which
 * every release can load. From version 2 on, values stay encoded. Version 3 adds lean snapshots,
 * which save disk space by omitting the values of older changes, because a small store's history is
 * many times larger than its data.
 */
import { isBytes, isDate } from '../../../common/base/built-ins.ts'
import { ForgottenChange } from './history.ts'
import { CompactedKeys, type SavedCompactedKeys } from './compacted-keys.ts'
import {
  type PackedRecords,
  type StoreRecord,
  packRecords,
  plainChange,
  plainEntry,
  recordOf,
  unpackRecords,
} from './store-record.ts'
import type { LeaseId, Revision, StoreChange, StoreEntry, StoreLimits } from './store-command.ts'
import { NotEncodableError } from '../../../common/ports/codec.ts'
import type { SavedLeases } from './leases.ts'
import type { RefusedRestore, StoreState } from './store-state.ts'
import { inParts } from './entry-list.ts'

/** Maximum total size of the latest changes whose values a lean snapshot keeps. */
const LEAN_HISTORY_BYTES = 32 * 1024
const FORGOTTEN_PER_PART = 2_000

/** One part of a snapshot. */
export type SavedPart =
  | {
      readonly type: 'head'
      readonly revision: Revision
      readonly limits: StoreLimits
      readonly compacted?: SavedCompactedKeys | undefined
      readonly refused?: RefusedRestore | undefined
    }
  | { readonly type: 'leases'; readonly leases: SavedLeases }
  | { readonly type: 'entries'; readonly entries: readonly StoreEntry[] }
  | {
      readonly type: 'changes'
      readonly changes: readonly StoreChange[]
      readonly begins?: readonly Revision[]
    }
  /** Changes without their values. `numbers` holds the revision, size and hash for each key. */
  | {
      readonly type: 'forgotten'
      readonly keys: readonly string[]
      readonly numbers: readonly number[]
    }
  | { readonly type: 'restore'; readonly lease: LeaseId; readonly first: Revision }
  | { readonly type: PackedType; readonly records: PackedRecords }

type PackedType = 'packed-entries' | 'packed-changes' | 'packed-restore'

/**
 * Returns the parts of a snapshot. Getters defer the conversion of values until a part is written.
 */
export function saveStore(
  state: StoreState,
  version: number,
  isLean = false,
): readonly SavedPart[] {
  const { entries, changes: all, leases, staged, refused, ...head } = state.image()
  const cut = forgottenCount(all, isLean && version >= 3 ? LEAN_HISTORY_BYTES : Infinity)
  const changes = all.slice(cut)
  return [
    { type: 'head', ...head, ...(refused && { refused }) },
    { type: 'leases', leases },
    ...entries.parts().map(version < 2 ? plainEntries : packed('packed-entries')),
    ...forgottenParts(all.slice(0, cut)),
    ...inParts(changes).map(version < 2 ? plainChanges : packed('packed-changes')),
    ...(staged ? [{ type: 'restore', lease: staged.lease, first: staged.first } as const] : []),
    ...inParts(staged?.records ?? []).map(packed('packed-restore')),
  ]
}

/** Loads one snapshot part, of any version, into a new state. */
export function loadStore(state: StoreState, part: SavedPart): void {
  switch (part.type) {
    case 'head':
      state.revision = part.revision
      state.limits = part.limits
      state.refused = part.refused
      state.history.compacted = part.compacted && new CompactedKeys(part.compacted)
      return
    case 'leases':
      return state.leases.restore(part.leases)
    case 'entries':
      return part.entries.forEach((entry) => state.set(loadRecord(entry)))
    case 'changes':
      return part.changes.forEach((one, at) =>
        state.history.add(loadRecord(one, part.begins?.[at])),
      )
    case 'packed-entries':
      return unpackRecords(part.records).forEach((record) => state.set(record))
    case 'packed-changes':
      return unpackRecords(part.records).forEach((record) => state.history.add(record))
    case 'forgotten':
      return part.keys.forEach((key, at) => {
        const [revision = 0, bytes = 0, hash = 0] = part.numbers.slice(3 * at, 3 * at + 3)
        state.history.add(new ForgottenChange(key, revision, bytes, hash))
      })
    case 'restore':
      return state.stage(part.lease, part.first)
    case 'packed-restore':
      return unpackRecords(part.records).forEach((record) => state.staged?.add(record))
  }
}

/** Returns how many of the oldest changes are saved without their values. */
function forgottenCount(changes: readonly StoreRecord[], keptBytes: number): number {
  let bytes = 0
  const last = changes.findLastIndex(
    (change) => change instanceof ForgottenChange || (bytes += change.bytes) > keptBytes,
  )
  return last + 1
}

function forgottenParts(changes: readonly StoreRecord[]): readonly SavedPart[] {
  return Array.from({ length: Math.ceil(changes.length / FORGOTTEN_PER_PART) }, (_, at) => {
    const some = changes.slice(at * FORGOTTEN_PER_PART, (at + 1) * FORGOTTEN_PER_PART)
    const numbers = some.flatMap(({ revision, bytes, hash }) => [revision, bytes, hash])
    return { type: 'forgotten', keys: some.map(({ key }) => key), numbers }
  })
}

function packed(type: PackedType) {
  return (records: readonly StoreRecord[]): SavedPart => ({
    type,
    get records() {
      return packRecords(records)
    },
  })
}

function plainEntries(records: readonly StoreRecord[]): SavedPart {
  return {
    type: 'entries',
    get entries() {
      return records.map(plainEntry)
    },
  }
}

function plainChanges(records: readonly StoreRecord[]): SavedPart {
  return {
    type: 'changes',
    begins: records.map(({ begin }) => begin),
    get changes() {
      return records.map(plainChange)
    },
  }
}

/**
 * Converts a saved entry or change to a record. Older releases shared values with readers, so a
 * snapshot may contain a Map or Set that a reader inserted. Those are converted to arrays.
 */
function loadRecord(plain: StoreEntry | StoreChange, begin?: Revision): StoreRecord {
  try {
    return recordOf(plain, begin)
  } catch (error) {
    if (!(error instanceof NotEncodableError)) throw error
    return recordOf(withArrays(plain) as typeof plain, begin)
  }
}

function withArrays(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (isBytes(value) || isDate(value)) return value
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, withArrays)
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, withArrays(one)]))
}
