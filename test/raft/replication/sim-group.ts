/** A simulated group of one state machine, driven call by call. */
import { type Observable, forkJoin } from 'rxjs'
import { type ReplicaEvent, type ReplicaOptions, openReplica } from '../../../src/raft.ts'
import { type SimulationOptions, type World, simStorage, simulate } from '../../../src/testing.ts'
import type { OpenReplica } from '../../../src/raft/replication/live-replica.ts'
import { servicesOf } from '../../../src/common/ports/node-services.ts'

export type List = { items: unknown[] }
export type ListReplica = OpenReplica<List, unknown, unknown>
export type ListOptions = Partial<ReplicaOptions<List, unknown, unknown>>

export const list = {
  initial: (): List => ({ items: [] }),
  apply: (state: List, item: unknown): unknown => state.items.push(item),
}

export class SimGroup {
  world!: World
  readonly replicas = new Map<number, ListReplica>()
  readonly events: (ReplicaEvent & { at: number })[] = []
  readonly errors = new Map<number, unknown>()
  readonly warnings: string[] = []

  at(pid: number) {
    return this.replicas.get(pid) as ListReplica
  }

  /** Returns the last value or the error of a call, or 'waits'. */
  call(pid: number, work: (replica: ListReplica) => Observable<unknown>, withinMs = 10_000) {
    let outcome: unknown = 'waits'
    const end = (value: unknown) => void (outcome = value)
    this.world.as(pid, () => work(this.at(pid)).subscribe({ next: end, error: end }))
    this.world.runUntil(() => outcome !== 'waits', withinMs)
    return outcome
  }

  add(pid: number, ...items: unknown[]) {
    return this.call(pid, (replica) => forkJoin(items.map((item) => replica.propose(item))))
  }

  items(pid: number, mode?: 'local') {
    return this.call(pid, (replica) => replica.read(({ items }) => [...items], { mode }))
  }

  lead(pid: number) {
    this.items(pid)
    const leader = this.call(pid, (replica) => replica.transfer(pid))
    if (leader !== pid) throw leader
    this.world.run(100)
  }

  restart(...pids: number[]) {
    for (const pid of pids) this.world.crash(pid)
    for (const pid of pids) this.world.restart(pid)
  }
}

export function simGroup(
  {
    options,
    ...simulation
  }: Partial<SimulationOptions> & { options?: (pid: number) => ListOptions },
  body: (group: SimGroup, world: World) => void,
) {
  const group = new SimGroup()
  const protocol: SimulationOptions['protocol'] = (node, local) => {
    const { pid } = node
    Object.assign(servicesOf(node) ?? {}, { warn: (text: string) => group.warnings.push(text) })
    const members = [pid, ...node.peers.value.keys()]
    const common = { group: 'list', members, storage: simStorage(local), machine: list }
    const replica = openReplica(node, { ...common, ...options?.(pid) }) as ListReplica
    group.replicas.set(pid, replica)
    replica.peers.subscribe(node.peers)
    replica.events.subscribe((event) => group.events.push({ ...event, at: pid }))
    replica.status.subscribe({ error: (error) => group.errors.set(pid, error) })
  }
  simulate({ peers: 3, ...simulation, protocol }, (world) => {
    group.world = world
    body(group, world)
  })
}
