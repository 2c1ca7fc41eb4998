/** A store whose faults never heal. While a majority can work, its writes and locks must. */
import { NEVER, Observable, interval } from 'rxjs'
import { seededRandom } from '../../src/common/base/seeded-random.ts'
import { type Store, connectStore, openStore } from '../../src/raft.ts'
import { type World, raftSafety, simStorage, simulate } from '../../src/testing.ts'

/** The defaults: the longest election timeout, `diskStallMs`, and a client's wait for one member. */
const ELECTION_MS = 2_000
const DISK_STALL_MS = 2_000
const MEMBER_TIMEOUT_MS = 2_000
const ELECTIONS = 2
/** An election has two writes in a row, and each may wait for another. So may the entries after it. */
const SYNCS = 16

const SIZES = [1, 3, 3, 3, 3, 3, 5, 5, 5, 5]
const SLOW_SYNCS_MS = [300, 800, 1_500, 2_200, 3_000, 8_000, 8_000]
const KINDS = ['slow', 'hung', 'dead', 'frozen', 'deploy', 'handover'] as const
type Kind = (typeof KINDS)[number]
/** The kinds of the first fault and of the second. The hard pairs come more often than by chance. */
const THEMES: (readonly Kind[])[][] = [
  [KINDS, KINDS],
  [KINDS, KINDS],
  [['frozen'], ['frozen']],
  [['slow'], ['deploy']],
  [['slow'], KINDS],
]
const DEPLOY_MS = 2_000
const CLIENTS = 2
/** Long enough for a disk to stall, and then for a lock to expire. */
const WATCH_MS = 8_000

/** Returns how long a write may take, from its start or the last fault. */
function boundMs(majoritySyncMs: number): number {
  return ELECTIONS * ELECTION_MS + DISK_STALL_MS + MEMBER_TIMEOUT_MS + SYNCS * majoritySyncMs
}

type AnyStore = Store & Partial<Pick<ReturnType<typeof openStore>, 'replica'>>

class Run {
  readonly members: number[]

  readonly story: string[] = []
  readonly stores = new Map<number, AnyStore>()
  /** By member that has had a fault, the time of its syncs; Infinity while it cannot work. */
  readonly syncsMs = new Map<number, number>()
  readonly writes: { pid: number; startMs: number; endMs: number }[] = []
  readonly lostLocks = new Set<number>()
  readonly random: () => number
  leader = 0
  term = 0
  /** Whether a majority has had quick disks at all times. */
  wasQuick = true

  constructor(seed: number) {
    this.random = seededRandom(seed)
    this.members = Array.from({ length: this.pick(SIZES) }, (_, at) => at + 1)
  }

  /** The slowest disk of the quickest majority. */
  get majoritySyncMs(): number {
    const all = this.members.map((pid) => this.syncsMs.get(pid) ?? 0).toSorted((a, b) => a - b)
    return all[this.members.length >> 1]!
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.random() * items.length)]!
  }

  /** Lets a node hold a lock, and write once a second. */
  work(world: World, pid: number): void {
    const store = this.stores.get(pid)!
    const job = new Observable(() => () => this.lostLocks.add(pid))
    const error = (cause: unknown) => this.story.push(`${cause} at node ${pid}`)
    store.singleton(`job-${pid}`, () => job).subscribe({ error })
    interval(1_000).subscribe((count) => {
      if (this.syncsMs.has(pid)) return
      const write = { pid, startMs: world.nowMs, endMs: Infinity }
      this.writes.push(write)
      store.put(`${pid}/${count}`, 1).subscribe({ next: () => (write.endMs = world.nowMs), error })
    })
  }

  addFault(world: World, kinds: readonly Kind[]): void {
    const working = this.members.filter((pid) => this.syncsMs.get(pid) !== Infinity)
    const canSpareOne = 2 * (working.length - 1) > this.members.length
    const kind = this.pick(canSpareOne ? kinds : (['slow', 'deploy'] as const))
    const { leader } = this
    const followers = working.filter((pid) => pid !== leader)
    const hasLeader = working.includes(leader)
    const hitsLeader =
      followers.length === 0 || (hasLeader && kind !== 'handover' && this.random() < 0.5)
    const pid = hitsLeader ? leader : this.pick(followers)
    const formerMs = this.syncsMs.get(pid) ?? 0
    const syncMs =
      kind === 'slow' ? this.pick(SLOW_SYNCS_MS.filter((ms) => ms >= formerMs)) : Infinity
    this.story.push(
      `${Math.round(world.nowMs)} ms: ${kind} ${hitsLeader ? 'leader' : 'follower'} ${pid}${kind === 'slow' ? ` (${syncMs} ms)` : ''}`,
    )
    this.syncsMs.set(pid, syncMs)
    this.wasQuick &&= this.majoritySyncMs === 0
    if (kind === 'slow') world.inject(`disk ${pid} slow ${syncMs}ms`)
    else if (kind === 'hung') world.inject(`disk ${pid} stall`)
    else if (kind === 'dead') world.crash(pid)
    else if (kind === 'deploy') {
      world.as(pid, (node) => void node.close())
      world.run(DEPLOY_MS)
      world.restart(pid)
      this.syncsMs.set(pid, formerMs)
    } else world.pause(pid)
    if (kind !== 'handover' || !hasLeader) return
    world.as(leader, () =>
      this.stores
        .get(leader)!
        .replica!.transfer(pid)
        .subscribe({ error() {} }),
    )
  }

  /** Cuts a leader whose disk stalls from one follower, if no other member has had a fault. */
  cutStalledLeader(world: World): void {
    const isStalled = (this.syncsMs.get(this.leader) ?? 0) > DISK_STALL_MS
    const follower = this.members.findLast((pid) => !this.syncsMs.has(pid))
    if (!isStalled || follower === undefined || this.syncsMs.size > 1) return
    this.story.push(`the leader is cut from ${follower}`)
    world.inject(`cut ${this.leader}-${follower}`)
    // Until it resigns, the leader has no quick majority.
    this.wasQuick = false
  }

  /** Waits not at all, into an election, or until the group has settled and knows its slow disks. */
  pause(world: World): void {
    const syncMs = Math.max(1_000, ...[...this.syncsMs.values()].filter(Number.isFinite))
    const settledMs = (2 + 3 * this.random()) * syncMs
    world.run(this.pick([0, 3_000 * this.random(), settledMs, settledMs]))
  }

  /** Lets the disks recover, once the syncs that have begun are over. */
  recover(world: World): void {
    const slow = [...this.syncsMs].filter(([, ms]) => ms > 0 && ms < Infinity)
    for (const [pid] of slow) {
      this.story.push(`${Math.round(world.nowMs)} ms: disk ${pid} recovers`)
      world.inject(`disk ${pid} slow 1ms`)
      this.syncsMs.set(pid, 0)
    }
    world.run(Math.max(0, ...slow.map(([, ms]) => ms)))
  }
}

/** Runs one seed. Only the nodes without a fault of their own are judged. */
export function lastingFaults(seed: number) {
  const run = new Run(seed)
  const { members, story } = run
  const result = { story, problems: [] as string[], longestMs: 0, syncMs: 0, judgesLocks: false }
  simulate(
    {
      seed,
      peers: members.length + CLIENTS,
      strict: false,
      protocol(node, local) {
        const options = { group: 'g', members }
        const store: AnyStore = members.includes(node.pid)
          ? openStore(node, { ...options, storage: simStorage(local) })
          : connectStore(node, options)
        run.stores.set(node.pid, store)
        store.replica?.status.subscribe(({ role, term }) => {
          if (role === 'leader') run.leader = node.pid
          run.term = Math.max(run.term, term)
        })
        return NEVER
      },
    },
    (world) => {
      raftSafety(world)
      world.run(2_000)
      for (const pid of world.pids) {
        // A member without a lock closes at once, and so may not vote for its successor.
        if (seed % 2 === 0 || !members.includes(pid)) world.as(pid, () => run.work(world, pid))
        world.run(500 * run.random())
      }
      world.run(1_000 + 2_000 * run.random())
      const firstTerm = run.term
      const [first, second] = run.pick(THEMES)
      story.push(`${members.length} members`)
      run.addFault(world, first!)
      if (run.random() < 0.9) {
        run.pause(world)
        run.addFault(world, second!)
      }
      if (run.majoritySyncMs > 0 && run.random() < 0.3) {
        run.pause(world)
        run.recover(world)
      }

      if (seed % 3 === 0) run.cutStalledLeader(world)
      const lastFaultMs = world.nowMs
      result.syncMs = run.majoritySyncMs
      const limitMs = boundMs(result.syncMs)
      const isHealthy = (pid: number) => !run.syncsMs.has(pid)
      world.run(WATCH_MS + 2 * result.syncMs)
      const awaited = run.writes.filter(({ pid }) => isHealthy(pid))
      const untilMs = world.nowMs + limitMs
      while (world.nowMs <= untilMs && awaited.some(({ endMs }) => endMs === Infinity))
        world.run(500)
      for (const { startMs, endMs } of awaited) {
        const tookMs = Math.min(endMs, world.nowMs) - Math.max(startMs, lastFaultMs)
        result.longestMs = Math.max(result.longestMs, Math.round(tookMs))
      }
      if (result.longestMs > limitMs)
        result.problems.push(
          `a write has waited ${result.longestMs} ms, and ${limitMs} are allowed`,
        )
      result.judgesLocks = run.wasQuick && run.term <= firstTerm + 1
      const losers = [...run.lostLocks].filter(isHealthy)
      if (result.judgesLocks && losers.length > 0)
        result.problems.push(`nodes ${losers} have lost their locks`)
    },
  )
  return result
}
