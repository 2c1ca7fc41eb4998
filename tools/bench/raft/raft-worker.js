// A replica of a counter in a process of its own.
import { library, loadRaft, rxjs } from '../runner/adapters.js'
import { nowMs, serve } from '../runner/worker-pool.js'
import { median } from '../runner/contest.js'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

const { createNode } = library
const { Subject, concatMap, count, filter, firstValueFrom, lastValueFrom, mergeMap, range } = rxjs
const { fileStorage, openReplica } = await loadRaft()

/** The results of the last moments of a run belong to no second. */
const WARM_UP_MS = 1_000

const MACHINES = {
  counter: { initial: () => ({ value: 0 }), apply: (state, by) => (state.value += by) },
  commands: { initial: () => ({ count: 0 }), apply: (state) => void state.count++ },
  documents: {
    initial: () => new Map(),
    apply: (state, [key, bytes]) => state.set(key, bytes).size,
    save: (state) => [...state],
    load: (state, [key, bytes]) => state.set(key, bytes),
  },
}
/** Larger than the state: a snapshot is taken where it is measured. */
const SNAPSHOT_BYTES = 2 ** 40
const WRITERS = 16
const PROPOSERS = 1_000

let node
let replica
/** The commands that `rewrite` has written. */
let written = 0
/** When the latest command was applied, and the longest time between two. */
let appliedMs = 0
let longestGapMs = 0

const handlers = {
  open: async ({ pid, peers, folder, machine = 'counter', members }) => {
    node = await createNode({ cluster: 'bench-raft', peers }, pid)
    replica = openReplica(node, {
      group: machine,
      members: members ?? peers.map((peer) => peer.pid),
      storage: fileStorage(folder),
      machine: MACHINES[machine],
      snapshotBytes: SNAPSHOT_BYTES,
    })
    replica.applied.subscribe(() => {
      const now = nowMs()
      longestGapMs = Math.max(longestGapMs, now - appliedMs)
      appliedMs = now
    })
  },

  /** Waits until the group has a leader. @returns its pid */
  leader: async () => {
    const { leader } = await firstValueFrom(
      replica.status.pipe(filter((status) => status.leader !== undefined)),
    )
    return leader
  },

  /** Each proposer has one command in flight. */
  commits: async ({ proposers, seconds, warmUpMs = WARM_UP_MS }) => {
    const proposals = new Subject()
    const times = []
    let commits = 0
    let isMeasured = false
    const running = proposals
      .pipe(
        mergeMap(async () => {
          const startMs = performance.now()
          await firstValueFrom(replica.propose(1))
          if (!isMeasured) return
          times.push(performance.now() - startMs)
          commits++
        }),
      )
      .subscribe(() => proposals.next())
    for (let index = 0; index < proposers; index++) proposals.next()
    await sleep(warmUpMs)
    isMeasured = true
    const startMs = performance.now()
    await sleep(seconds * 1_000)
    const perSecond = (commits * 1_000) / (performance.now() - startMs)
    running.unsubscribe()
    // The pending proposals must not slow down the next measurement.
    await firstValueFrom(replica.propose(1))
    times.sort((a, b) => a - b)
    return { perSecond, p50: median(times), p99: times[Math.floor(times.length * 0.99)] }
  },

  /** Proposes all the time from now on. */
  load: () => {
    appliedMs = nowMs()
    const proposals = new Subject()
    proposals.pipe(mergeMap(() => replica.propose(1))).subscribe(() => proposals.next())
    for (let index = 0; index < 16; index++) proposals.next()
  },

  /** @returns the longest time without a commit since the last call */
  gap: () => {
    const gapMs = longestGapMs
    longestGapMs = 0
    return gapMs
  },

  /** Hands over to any other replica. @returns its pid */
  transfer: () => firstValueFrom(replica.transfer()),

  /** Writes each value once. */
  fill: ({ values, kib }) => {
    const keys = range(0, values)
    return lastValueFrom(keys.pipe(mergeMap((key) => replica.propose(document(key, kib)), WRITERS)))
  },

  /** Appends commands of `bytes` bytes. */
  append: ({ commands, bytes }) => {
    const payload = new Uint8Array(bytes)
    // One after the other for each proposer: operators queue what has to wait, in an array.
    const own = range(0, Math.ceil(commands / PROPOSERS)).pipe(
      concatMap(() => replica.propose(payload)),
    )
    return lastValueFrom(
      range(0, PROPOSERS).pipe(
        mergeMap(() => own, PROPOSERS),
        count(),
      ),
    )
  },

  /** Writes small values beside the others all the time from now on. */
  rewrite: () => {
    const proposals = new Subject()
    const key = () => -1 - Math.floor(Math.random() * 1_000)
    proposals.pipe(mergeMap(() => replica.propose(document(key(), 1)))).subscribe(() => {
      written++
      proposals.next()
    })
    for (let index = 0; index < WRITERS; index++) proposals.next()
  },

  /** @returns the longest pause of the event loop */
  pause: async ({ seconds }) => {
    const delay = startDelay()
    await sleep(seconds * 1_000)
    return { pauseMs: delay() }
  },

  snapshot: async () => {
    const delay = startDelay()
    const startMs = performance.now()
    await firstValueFrom(replica.snapshot())
    const seconds = Math.round((performance.now() - startMs) / 10) / 100
    return { pauseMs: delay(), seconds }
  },

  /** Waits until the whole state is there. */
  ready: () => firstValueFrom(replica.read(() => true)),

  rate: async ({ seconds }) => {
    const before = written
    await sleep(seconds * 1_000)
    return Math.round((written - before) / seconds)
  },

  /** Adds a replica. @returns the writes per second until it votes */
  rateUntilJoined: async ({ peer }) => {
    const [before, startMs] = [written, performance.now()]
    await firstValueFrom(replica.change({ add: [peer] }))
    return Math.round(((written - before) * 1_000) / (performance.now() - startMs))
  },

  idle: async ({ seconds }) => {
    const before = process.cpuUsage()
    await sleep(seconds * 1_000)
    const { user, system } = process.cpuUsage(before)
    const share = (user + system) / 1e6 / seconds
    return { share, memoryMb: process.memoryUsage().rss / 2 ** 20 }
  },
}

serve(handlers, () => appliedMs)

function document(key, kib) {
  return [key, new Uint8Array(kib * 1024).fill(key)]
}

/** @returns gives the longest pause of the event loop since now, in milliseconds */
function startDelay() {
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  return () => {
    delay.disable()
    return Math.round(delay.max / 1e5) / 10
  }
}
