/** What an operator does during a run: replaces lost disks, changes the members, hands over. */
import { type FolderImage, restartOn } from './folders.ts'
import type { ClusterNode } from '../../src/index.ts'
import type { Pid } from '../../src/common/model/pid.ts'
import type { Replica } from '../../src/raft.ts'
import type { World } from '../../src/testing.ts'
import { seededRandom } from '../../src/common/base/seeded-random.ts'

type AnyReplica = Pick<
  Replica<unknown, never, unknown>,
  'change' | 'transfer' | 'snapshot' | 'status'
>

/** The replica of each node: an operator has no other way to it. */
export const REPLICAS = new WeakMap<ClusterNode, AnyReplica>()

/** How often it looks. */
const EVERY_MS = 1_000

function hasIndex(output: unknown): output is { index: number; leader: Pid | undefined } {
  return (output as { readonly type?: unknown }).type === 'state'
}

/** An operator of a group whose first members are all nodes. */
export class Operator {
  /** Replicas whose disk has forgotten something, and that were not replaced. */
  readonly forgetful = new Set<Pid>()
  readonly #world: World
  readonly #untilMs: number
  readonly #random: () => number
  /** Counts the faults after which a disk has forgotten something. */
  #losses = 0
  /** Whether a change has begun and not ended. */
  #isBusy = false

  constructor(world: World, untilMs: number) {
    this.#world = world
    this.#untilMs = untilMs
    this.#random = seededRandom(world.seed)
    world.trace.subscribe((event) => {
      if (event.type !== 'fault') return
      const [, pid] = /^disk (\d+) (?:wipe|rewind)/.exec(event.fault) ?? []
      if (pid === undefined) return
      this.forgetful.add(Number(pid))
      this.#losses++
    })
  }

  /** Replaces the disks that have forgotten something. */
  replaceDisks(): void {
    this.#every(() => {
      const [pid] = this.forgetful
      if (pid === undefined) return
      this.#change(pid, (isMember) => (isMember ? { replace: [pid] } : this.#addition(pid)))
    })
  }

  /**
   * Replaces the disk of a replica by an old copy, once every log has its latest incarnation: that
   * is when a copy is noticed for sure.
   */
  putBack(pid: Pid, untilMs: number): void {
    const { trace, pids } = this.#world
    const indexes = new Map<Pid, number>()
    let startedMs = 0
    /** An entry behind the one that has the incarnation. */
    let latest = Infinity
    let isDone = false
    trace.subscribe((event) => {
      if (event.type === 'started' && event.pid === pid) {
        startedMs = event.atMs
        latest = Infinity
      }
      if (event.type !== 'output' || !hasIndex(event.value)) return
      indexes.set(event.pid, event.value.index)
      const isSettled = event.atMs > startedMs + EVERY_MS && event.value.leader !== undefined
      if (event.pid === pid && isSettled) latest = Math.min(latest, event.value.index)
    })
    this.#every(() => {
      const { nowMs } = this.#world
      const isKnown = pids.every((one) => {
        return this.#world.alive(one) && (indexes.get(one) ?? 0) >= latest
      })
      if (isDone || !isKnown || startedMs === 0 || nowMs >= untilMs) return
      isDone = true
      for (const fault of [`crash ${pid}`, `disk ${pid} rewind`, `restart ${pid}`]) {
        this.#world.inject(fault)
      }
    })
  }

  /** Asks for changes with a pid that is none. */
  mistype(untilMs: number): void {
    this.#every(() => {
      if (this.#world.nowMs >= untilMs || this.#random() < 0.8) return
      const wrong = ['2', -1, 2 ** 32 + 1, null][Math.floor(this.#random() * 4)] as Pid
      this.#present()
        ?.change({ add: [{ pid: wrong, endpoint: 'tcp://node-2:7000' }] })
        .subscribe({ error: () => undefined })
    })
  }

  /**
   * Starts a member on the folder of another group, and keeps asking the group to take it. From
   * `untilMs` on the folder is empty. It waits until every member has a log, because one without
   * cannot tell the groups apart, and would be lost too.
   */
  useForeignFolder(pid: Pid, folder: FolderImage, untilMs: number): void {
    let stage: 'own' | 'foreign' | 'empty' = 'own'
    const withoutLog = new Set(this.#world.pids)
    this.#world.trace.subscribe((event) => {
      if (event.type === 'output' && hasIndex(event.value)) withoutLog.delete(event.pid)
    })
    this.#every(() => {
      const isLate = this.#world.nowMs >= untilMs
      if (stage === 'own') {
        if (isLate || this.#present(pid) === undefined || this.#random() < 0.5 || withoutLog.size > 0) return
        stage = 'foreign'
        restartOn(this.#world, pid, folder)
      } else if (stage === 'foreign' && isLate) {
        stage = 'empty'
        restartOn(this.#world, pid)
        this.#isBusy = false
      } else if (stage === 'foreign' || this.forgetful.has(pid)) {
        const isRemoval = stage === 'foreign' && this.#world.seed % 2 === 0
        const ofMember = isRemoval ? { remove: [pid] } : { replace: [pid] }
        this.#change(pid, (isMember) => (isMember ? ofMember : this.#addition(pid)))
        // Only an empty folder ends the trouble.
        if (stage === 'foreign') this.#losses++
      }
    })
  }

  /** Removes and adds members until `untilMs`; then all nodes are added again. */
  changeMembers(untilMs: number): void {
    this.#every(() => {
      const { pids, nowMs } = this.#world
      const voters = this.#present()?.status.value.voters ?? []
      const missing = pids.filter((pid) => !voters.includes(pid))
      const isRemoval = nowMs < untilMs && voters.length > 2 && this.#random() < 0.4
      const from = isRemoval ? voters : missing
      const pid = from[Math.floor(this.#random() * from.length)]
      if (pid === undefined || voters.length === 0) return
      this.#change(pid, () => (isRemoval ? { remove: [pid] } : this.#addition(pid)))
    })
  }

  /** Hands the leadership over from time to time, and takes snapshots. */
  handOver(untilMs: number): void {
    this.#every(() => {
      if (this.#world.nowMs >= untilMs || this.#random() < 0.7) return
      const { pids } = this.#world
      const to = pids[Math.floor(this.#random() * pids.length)]
      this.#present()
        ?.transfer(to)
        .subscribe({ error: () => undefined })
      this.#present()
        ?.snapshot()
        .subscribe({ error: () => undefined })
    })
  }

  #every(work: () => void): void {
    const { nowMs } = this.#world
    if (nowMs >= this.#untilMs) return
    this.#world.at(nowMs + EVERY_MS, () => {
      work()
      this.#every(work)
    })
  }

  /** @param changeOf gets whether the replica is a member */
  #change(
    pid: Pid,
    changeOf: (isMember: boolean) => Parameters<AnyReplica['change']>[0] | undefined,
  ): void {
    const replica = this.#present(pid)
    const change = changeOf(replica?.status.value.voters.includes(pid) ?? false)
    if (this.#isBusy || replica === undefined || change === undefined) return
    this.#isBusy = true
    const losses = this.#losses
    // The process that was asked may end.
    const end = (): void => void (this.#isBusy = false)
    this.#world.at(this.#world.nowMs + 5 * EVERY_MS, end)
    replica.change(change).subscribe({
      complete: () => {
        // Its disk may have forgotten something again.
        if (losses === this.#losses) this.forgetful.delete(pid)
        end()
      },
      error: end,
    })
  }

  #addition(pid: Pid): Parameters<AnyReplica['change']>[0] | undefined {
    for (const other of this.#world.pids) {
      const peer = this.#world.alive(other)
        ? this.#world.node(other).peers.value.get(pid)
        : undefined
      if (peer !== undefined) return { add: [peer] }
    }
    return undefined
  }

  /** Returns a replica that has a leader, and has not lost its disk. */
  #present(except?: Pid): AnyReplica | undefined {
    for (const pid of this.#world.pids) {
      if (pid === except || this.forgetful.has(pid) || !this.#world.alive(pid)) continue
      const replica = REPLICAS.get(this.#world.node(pid))
      try {
        const { leader, voters } = replica?.status.value ?? {}
        if (leader !== undefined && voters?.includes(pid) === true) return replica
      } catch {
        // Its disk has failed.
      }
    }
    return undefined
  }
}
