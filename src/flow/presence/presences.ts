/** The presence records of all nodes, by the name of their definition. */
import type { Environment } from '../../ports/environment.ts'
import type { FlowCounters } from '../counters.ts'
import type { DirectoryRecord, RecordIndex } from '../directory/record.ts'

/** A record before and after a change; undefined where there is none. */
export type RecordChange = readonly [DirectoryRecord | undefined, DirectoryRecord | undefined]

interface Viewer {
  readonly onChanges: (changes: readonly RecordChange[]) => void
  pending: RecordChange[]
}

interface Room {
  readonly records: Set<DirectoryRecord>
  readonly viewers: Set<Viewer>
}

/** Gives viewers the changes of one task together, so that a peer's snapshot arrives at once. */
export class Presences implements RecordIndex {
  readonly #environment: Pick<Environment, 'microtask'>
  readonly #counters: FlowCounters
  readonly #rooms = new Map<string, Room>()

  constructor(environment: Pick<Environment, 'microtask'>, counters: FlowCounters) {
    this.#environment = environment
    this.#counters = counters
  }

  /** Returns the present records, and reports later changes until `stop`. */
  view(
    name: string,
    onChanges: Viewer['onChanges'],
  ): { records: DirectoryRecord[]; stop: () => void } {
    const room = this.#roomOf(name)
    const viewer = { onChanges, pending: [] }
    room.viewers.add(viewer)
    const stop = (): void => {
      room.viewers.delete(viewer)
      this.#prune(name, room)
    }
    return { records: [...room.records], stop }
  }

  added(record: DirectoryRecord, former?: DirectoryRecord): void {
    this.#apply(record.name, [former, record])
  }

  removed(record: DirectoryRecord): void {
    this.#apply(record.name, [record, undefined])
  }

  #apply(name: string, change: RecordChange): void {
    const room = this.#roomOf(name)
    const [before, after] = change
    this.#counters.presences -= room.records.size
    if (before !== undefined) room.records.delete(before)
    if (after !== undefined) room.records.add(after)
    this.#counters.presences += room.records.size
    for (const viewer of room.viewers) {
      if (viewer.pending.push(change) > 1) continue
      this.#environment.microtask(() => viewer.onChanges(viewer.pending.splice(0)))
    }
    this.#prune(name, room)
  }

  #roomOf(name: string): Room {
    const room = this.#rooms.get(name) ?? { records: new Set(), viewers: new Set() }
    this.#rooms.set(name, room)
    return room
  }

  #prune(name: string, { records, viewers }: Room): void {
    if (records.size + viewers.size === 0) this.#rooms.delete(name)
  }
}
