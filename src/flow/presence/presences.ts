/** The presence records of all nodes, by the name of their definition and by key. */
import type { Environment } from '../../ports/environment.ts'
import type { FlowCounters } from '../counters.ts'
import type { DirectoryRecord, RecordIndex } from '../directory/record.ts'

/** A record before and after a change; undefined where there is none. */
export type RecordChange = readonly [DirectoryRecord | undefined, DirectoryRecord | undefined]

interface Viewer {
  readonly onChanges: (changes: readonly RecordChange[]) => void
  pending: RecordChange[]
}

/** The records of a definition, or of one of its keys. */
interface Room {
  readonly records: Set<DirectoryRecord>
  viewers: Set<Viewer> | undefined
}

/** Gives viewers the changes of one task together, so that a peer's snapshot arrives at once. */
export class Presences implements RecordIndex {
  readonly #environment: Pick<Environment, 'microtask'>
  readonly #counters: FlowCounters
  readonly #rooms = new Map<string, Room>()
  /** The definitions whose keys have rooms, too: those that were ever looked up by key. */
  readonly #indexed = new Set<string>()

  constructor(environment: Pick<Environment, 'microtask'>, counters: FlowCounters) {
    this.#environment = environment
    this.#counters = counters
  }

  /** Returns the present records, of all keys or of one, and reports later changes until `stop`. */
  view(
    name: string,
    key: string | undefined,
    onChanges: Viewer['onChanges'],
  ): { records: DirectoryRecord[]; stop: () => void } {
    if (key !== undefined) this.#index(name)
    const id = idOf(name, key)
    const room = this.#roomOf(id)
    const viewer = { onChanges, pending: [] }
    ;(room.viewers ??= new Set()).add(viewer)
    const stop = (): void => {
      room.viewers?.delete(viewer)
      this.#prune(id, room)
    }
    return { records: [...room.records], stop }
  }

  added(record: DirectoryRecord, former?: DirectoryRecord): void {
    this.#applyAll(record, [former, record])
  }

  removed(record: DirectoryRecord): void {
    this.#applyAll(record, [record, undefined])
  }

  #index(name: string): void {
    if (this.#indexed.has(name)) return
    this.#indexed.add(name)
    for (const record of this.#rooms.get(idOf(name))?.records ?? []) {
      this.#roomOf(idOf(name, record.key)).records.add(record)
    }
  }

  #applyAll({ name, key }: DirectoryRecord, change: RecordChange): void {
    this.#counters.presences += this.#apply(idOf(name), change)
    if (this.#indexed.has(name)) this.#apply(idOf(name, key), change)
  }

  /** @returns by how many records the room has grown */
  #apply(id: string, change: RecordChange): number {
    const room = this.#roomOf(id)
    const [before, after] = change
    const { size } = room.records
    if (before !== undefined) room.records.delete(before)
    if (after !== undefined) room.records.add(after)
    for (const viewer of room.viewers ?? []) {
      if (viewer.pending.push(change) > 1) continue
      this.#environment.microtask(() => viewer.onChanges(viewer.pending.splice(0)))
    }
    this.#prune(id, room)
    return room.records.size - size
  }

  #roomOf(id: string): Room {
    const room = this.#rooms.get(id) ?? { records: new Set(), viewers: undefined }
    this.#rooms.set(id, room)
    return room
  }

  #prune(id: string, { records, viewers }: Room): void {
    if (records.size + (viewers?.size ?? 0) === 0) this.#rooms.delete(id)
  }
}

/** The length keeps a name with a key apart from a longer name. A key is never empty. */
function idOf(name: string, key = ''): string {
  return `${name.length} ${name}${key}`
}
