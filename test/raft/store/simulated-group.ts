/** A simulated cluster in which nodes 1 to 3 found a store, 4 is spare, and 5 and 6 are clients. */
import type { Observable } from 'rxjs'
import { type ReplicatedStore, type StoreOptions, connectStore, openStore } from '../../../src/raft.ts'
import { type World, raftSafety, simStorage, simulate } from '../../../src/testing.ts'
import type { LimitOptions } from '../../../src/common/model/limits.ts'

export const CLIENTS = [5, 6]

export interface GroupOptions {
  readonly seed?: number
  readonly limits?: LimitOptions
  readonly store?: Partial<StoreOptions>
  /** For runs that wipe every disk. */
  readonly unchecked?: boolean
}

export interface Seen<T> {
  readonly values: T[]
  error?: { code: string; message: string }
  hasEnded: boolean
  stop(): void
}

type Call<T> = (store: ReplicatedStore) => Observable<T>

export class SimulatedGroup {
  members = [1, 2, 3]
  readonly stores = new Map<number, ReplicatedStore>()
  readonly world: World
  readonly #options: GroupOptions

  constructor(world: World, options: GroupOptions) {
    this.world = world
    this.#options = options
    for (const pid of [...this.members, ...CLIENTS]) this.open(pid)
    for (const pid of this.members) this.call(pid, (store) => store.get('none'))
  }

  open(pid: number, members = this.members) {
    const store = this.world.as(pid, (node, local) =>
      CLIENTS.includes(pid)
        ? connectStore(node, { group: 's', members })
        : openStore(node, {
            group: 's',
            members,
            storage: simStorage(local),
            ...this.#options.store,
          }),
    )
    this.stores.set(pid, store as ReplicatedStore)
  }

  close(pid: number) {
    this.world.as(pid, () => void this.stores.get(pid)!.close())
    this.stores.delete(pid)
  }

  get leader() {
    const leads = (pid: number) => this.stores.get(pid)?.replica.status.value.role === 'leader'
    this.until('a leader', () => this.members.some(leads))
    return this.members.find(leads)!
  }

  record<T>(pid: number, call: Call<T>): Seen<T> {
    const stop = () => this.world.as(pid, () => subscription.unsubscribe())
    const seen: Seen<T> = { values: [], hasEnded: false, stop }
    const subscription = this.world.as(pid, () =>
      call(this.stores.get(pid)!).subscribe({
        next: (value) => seen.values.push(value),
        error: (error) => Object.assign(seen, { error, hasEnded: true }),
        complete: () => (seen.hasEnded = true),
      }),
    )
    return seen
  }

  /** Runs until the first value is there. */
  first<T>(seen: Seen<T>, what = 'an answer', withinMs?: number): T {
    this.until(what, () => seen.values.length > 0 || seen.hasEnded, withinMs)
    if (seen.error !== undefined) throw seen.error
    return seen.values[0]!
  }

  call<T>(pid: number, call: Call<T>): T {
    return this.first(this.record(pid, call), `an answer at ${pid}`)
  }

  until(what: string, holds: () => boolean, withinMs = 30_000) {
    for (const endMs = this.world.nowMs + withinMs; !holds(); this.world.run(10)) {
      if (this.world.nowMs >= endMs) throw new Error(`waited ${withinMs} ms for ${what}`)
    }
  }
}

export function withGroup(options: GroupOptions, work: (group: SimulatedGroup) => void) {
  const { seed = 1, limits = {} } = options
  simulate({ peers: 6, seed, limits, connected: true }, (world) => {
    if (options.unchecked !== true) raftSafety(world)
    work(new SimulatedGroup(world, options))
  })
}
