/** The presence records of all nodes, by the name of their definition and by key. */
import { Subject, from, mergeMap } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association, Emitter } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE } from '../association/packet.ts'
import type { FlowCounters } from '../counters.ts'
import type { DirectoryRecord, RecordIndex, RecordOwner } from '../directory/record.ts'
import type { TimeSlicer } from '../time-slicer.ts'
import {
  PresenceSubscribers,
  type SubscribersHost,
  type RecordChange,
  type PresenceSubscriber,
} from './presence-subscribers.ts'

/**
 * The name of the presence that `onOneNode` uses. Its updates are never time-sliced, because the
 * decision to run a job needs everything that has arrived.
 */
export const JOBS_PRESENCE = 'rx-cluster/jobs'
/**
 * The name of the presence that lists the message patterns of NestJS servers. Its updates are never
 * time-sliced, because calls are routed by them, so they must not lag behind the announcements of
 * services.
 */
export const PATTERNS_PRESENCE = 'rx-cluster/nestjs'

/** The records and subscribers of one presence, or of one of its keys. */
interface Room {
  readonly records: Set<DirectoryRecord>
  subscribers: PresenceSubscribers | undefined
}

/**
 * Stores the presence records, and batches the changes of each task, so that subscribers get a
 * peer's snapshot in one update.
 */
export class Presences implements RecordIndex, SubscribersHost, Emitter {
  readonly slicer: TimeSlicer
  /** Emits each record that a peer has explicitly removed, before subscribers see it leave. */
  readonly withdrawn = new Subject<DirectoryRecord>()
  /** The subscriptions of `track` whose latest value was refused. */
  readonly refused = new Set<{ readonly name: string; readonly key: string }>()
  readonly #mesh: Mesh
  readonly #counters: FlowCounters
  readonly #rooms = new Map<string, Room>()
  /**
   * The presences whose records are also indexed by key, because they have been looked up by key at
   * least once.
   */
  readonly #indexed = new Set<string>()
  readonly #unflushed = new Set<PresenceSubscribers>()
  /** Maps each node to the groups of subscribers that have not yet received all its changes. */
  readonly #behind = new Map<
    Pid,
    { readonly sinceMs: number; readonly all: Set<PresenceSubscribers> }
  >()

  constructor(mesh: Mesh, counters: FlowCounters) {
    this.slicer = mesh.slicer
    this.#mesh = mesh
    this.#counters = counters
  }

  /**
   * Gives a subscriber the current records of one key, or of all keys, and then their changes.
   * @returns a function that unsubscribes
   */
  view(name: string, key: string | undefined, subscriber: PresenceSubscriber): () => void {
    if (key !== undefined) this.#index(name)
    const id = idOf(name, key)
    const room = this.#roomOf(id)
    const isSliced = name !== JOBS_PRESENCE && name !== PATTERNS_PRESENCE
    const subscribers = (room.subscribers ??= new PresenceSubscribers(this, room.records, isSliced))
    subscribers.add(subscriber)
    return () => {
      subscribers.delete(subscriber)
      if (subscribers.isEmpty) room.subscribers = undefined
      this.#prune(id, room)
    }
  }

  /** Returns the record ids of one node's entries for a key. */
  refsOf(name: string, key: string, pid: Pid): number[] {
    this.#index(name)
    const records = this.#rooms.get(idOf(name, key))?.records ?? []
    return [...records].filter(({ owner }) => owner.pid === pid).map(({ ref }) => ref)
  }

  added(record: DirectoryRecord, former?: DirectoryRecord): void {
    this.#applyAll(record, { before: former, after: record })
  }

  removed(record: DirectoryRecord, isWithdrawn = false): void {
    if (isWithdrawn) this.withdrawn.next(record)
    this.#applyAll(record, { before: record, after: undefined })
  }

  whenShown({ pid }: RecordOwner, onShown: () => void): void {
    from(this.#behind.get(pid)?.all ?? [])
      .pipe(mergeMap((subscribers) => subscribers.caughtUp()))
      .subscribe({ complete: onShown })
  }

  catchUp({ pid }: Association, type: unknown): number {
    if (this.#behind.size === 0 || type === MESSAGE.record || type === MESSAGE.mark) return Infinity
    if (this.#behind.has(pid)) this.#flush()
    return this.#behind.get(pid)?.sinceMs ?? Infinity
  }

  onDelivered(owner: Pid, subscribers: PresenceSubscribers): void {
    const all = this.#behind.get(owner)?.all
    all?.delete(subscribers)
    if (all?.size === 0) this.#behind.delete(owner)
  }

  #index(name: string): void {
    if (this.#indexed.has(name)) return
    this.#indexed.add(name)
    for (const record of this.#rooms.get(idOf(name))?.records ?? []) {
      this.#roomOf(idOf(name, record.key)).records.add(record)
    }
  }

  #applyAll({ name, key, owner }: DirectoryRecord, change: RecordChange): void {
    this.#counters.presences += this.#apply(idOf(name), owner.pid, change)
    if (this.#indexed.has(name)) this.#apply(idOf(name, key), owner.pid, change)
  }

  /**
   * Applies a change to the records under `id`, and queues it for their subscribers.
   * @returns the change in the number of records
   */
  #apply(id: string, owner: Pid, change: RecordChange): number {
    const room = this.#roomOf(id)
    const { before, after } = change
    const { size } = room.records
    if (before !== undefined) room.records.delete(before)
    if (after !== undefined) room.records.add(after)
    if (room.subscribers !== undefined) this.#push(room.subscribers, owner, change)
    this.#prune(id, room)
    return room.records.size - size
  }

  #push(subscribers: PresenceSubscribers, owner: Pid, change: RecordChange): void {
    subscribers.push(owner, change)
    const behind = this.#behind.get(owner) ?? { sinceMs: this.slicer.nowMs, all: new Set() }
    this.#behind.set(owner, behind)
    behind.all.add(subscribers)
    if (this.#unflushed.size === 0) this.#mesh.environment.microtask(this.#flush)
    this.#unflushed.add(subscribers)
  }

  readonly #flush = (): void => {
    const unflushed = [...this.#unflushed]
    this.#unflushed.clear()
    for (const subscribers of unflushed) subscribers.flush()
  }

  #roomOf(id: string): Room {
    const room = this.#rooms.get(id) ?? { records: new Set(), subscribers: undefined }
    this.#rooms.set(id, room)
    return room
  }

  #prune(id: string, { records, subscribers }: Room): void {
    if (records.size === 0 && subscribers === undefined) this.#rooms.delete(id)
  }
}

/**
 * Returns the map key for a presence, or for one of its keys. The length prefix prevents a name
 * plus key from colliding with a longer name. A presence key is never empty.
 */
function idOf(name: string, key = ''): string {
  return `${name.length} ${name}${key}`
}
