/**
 * A store with its default timeouts on a narrow link, a long link or slow disks. Every step must end
 * in the time that the link and the disks allow.
 */
import { type Observable, Subject, concat, defer, from, mergeMap, tap } from 'rxjs'
import { seededRandom } from '../../src/common/base/seeded-random.ts'
import type { ClusterNode } from '../../src/index.ts'
import { type ReplicatedStore, type Store, connectStore, openStore } from '../../src/raft.ts'
import { replicaReports } from '../../src/raft/replication/admin/node-replicas.ts'
import { type Scenario, type World, raftSafety, simStorage } from '../../src/testing.ts'

const MEMBERS = [1, 2, 3]
const CLIENT = 4
const ENTRY_BYTES_MAX = 256 * 1024
const UNTIL_MS = 900_000
const LOOK_MS = 50
const STORES = new WeakMap<ClusterNode, Store>()

/** One of the three is poor in each run. */
export interface Speeds {
  readonly bytesPerSecond: number
  readonly delayMs: number
  readonly syncMs: number
}

export const FAST: Speeds = { bytesPerSecond: Infinity, delayMs: 1, syncMs: 0 }

/** Waits until `isDone` holds. */
interface Step {
  readonly what: string
  readonly withinMs: number
  isDone(): boolean
}

/** @param given default: each seed draws its own */
export function slowStore(given?: Speeds): Scenario {
  return {
    peers: CLIENT,
    minPeers: CLIENT,
    untilMs: UNTIL_MS,
    // The checks read the stores themselves.
    strict: { allow: ['no output'] },
    faults: false,
    conditions: { delay: { kind: 'fixed', ms: FAST.delayMs } },
    protocol: (node, local) => {
      const group = { group: 'store', members: MEMBERS }
      const storage = () => simStorage(local)
      const isClient = node.pid === CLIENT
      STORES.set(
        node,
        isClient ? connectStore(node, group) : openStore(node, { ...group, storage: storage() }),
      )
    },
    checks: (world: World) => {
      raftSafety(world)
      const random = seededRandom(world.seed)
      const speeds = given ?? drawSpeeds(random)
      const late = new Subject<string>()
      world.check('progress', () => late)
      const steps = script(world, speeds, random)
      const look = (step: Step | undefined, sinceMs: number): void => {
        // Idle nodes would take most of the time of a run.
        if (step === undefined) for (const pid of world.pids) world.crash(pid)
        else if (step.isDone()) look(steps.next().value, world.nowMs)
        else if (world.nowMs <= sinceMs + step.withinMs && world.nowMs < UNTIL_MS - 1_000) {
          world.at(world.nowMs + LOOK_MS, () => look(step, sinceMs))
        } else {
          const limit = `${Math.round(step.withinMs)} ms with ${JSON.stringify(speeds)}`
          late.next(`${step.what} takes longer than ${limit}`)
        }
      }
      world.at(0, () => look(steps.next().value, 0))
    },
  }
}

export const slowStoreScenario: Scenario = slowStore()

/** A third of the runs are at the end of their range. */
function drawSpeeds(random: () => number): Speeds {
  const [kind, share] = [random(), Math.min(1, 1.5 * random())]
  if (kind < 0.4) return { ...FAST, bytesPerSecond: Math.round(5e6 / 100 ** share) }
  if (kind < 0.7) return { ...FAST, delayMs: Math.ceil(300 * share) }
  return { ...FAST, syncMs: Math.ceil(1_500 * share) }
}

function* script(world: World, speeds: Speeds, random: () => number): Generator<Step, undefined> {
  const { bytesPerSecond, delayMs, syncMs } = speeds
  const allowedMs = (bytes: number, syncs: number): number =>
    (1_500 * bytes) / bytesPerSecond + 10 * 2 * delayMs + syncs * syncMs + 500
  // Without a closed socket, a leader is missed after two election timeouts. One vote may be split.
  const electionMs = 2 * (2_000 + allowedMs(0, 5))
  const storeOf = (pid: number) => STORES.get(world.node(pid)) as ReplicatedStore
  const replicaOf = (pid: number) => replicaReports(world.node(pid))[0]
  const leader = () => MEMBERS.find((pid) => world.alive(pid) && replicaOf(pid)?.role === 'leader')
  const follower = () => ((leader() ?? 1) % MEMBERS.length) + 1
  const call = (what: string, pid: number, withinMs: number, run: Call): Step => {
    let isDone = false
    world.as(pid, () => run(storeOf(pid)).subscribe({ complete: () => (isDone = true) }))
    return { what: `${what} at node ${pid}`, withinMs, isDone: () => isDone }
  }
  const slowDown = (): void => {
    if (bytesPerSecond < Infinity) world.inject(`bandwidth ${bytesPerSecond}`)
    world.inject(`delay ${delayMs}ms`)
    if (syncMs > 0) for (const pid of MEMBERS) world.inject(`disk ${pid} slow ${syncMs}ms`)
  }
  const allReady = (): boolean => MEMBERS.every((pid) => replicaOf(pid)?.state === 'current')

  const slowsAt = ['founding', 'writes', 'restart', 'crash'][Math.floor(4 * random())]
  if (slowsAt === 'founding') slowDown()
  yield { what: 'the founding', withinMs: electionMs + allowedMs(0, 30), isDone: allReady }
  if (slowsAt === 'writes') slowDown()

  for (const pid of [leader() ?? 1, follower(), CLIENT]) {
    const bytes = Math.ceil(ENTRY_BYTES_MAX * Math.min(1, 1.5 * random()))
    const value = new Uint8Array(bytes)
    // The first write of a process begins its session, and a client also connects.
    yield call('a first write', pid, 2 * allowedMs(0, 5), (store) => store.put('small', pid))
    // It travels to the leader, and from it.
    yield call(`a write of ${bytes} bytes`, pid, 2 * allowedMs(bytes, 4), (store) =>
      store.put('large', value),
    )
    yield call('a read', pid, allowedMs(bytes, 4), (store) => store.get('small'))
  }

  const away = follower()
  world.crash(away)
  const count = 1 + Math.floor(20 * random() ** 3)
  const fill: Call = (store) =>
    from(Array.from({ length: count }, (_, at) => `fill/${at}`)).pipe(
      mergeMap((key) => store.put(key, new Uint8Array(100_000))),
    )
  yield call('a bulk write', leader() ?? 1, allowedMs(count * 100_000, 12), fill)
  let bytes = count * 100_000
  // After two snapshots, the log no longer reaches back to the member.
  for (const round of random() < 0.7 ? [1, 2] : []) {
    yield call('a snapshot', leader() ?? 1, allowedMs(0, 20), (store) =>
      concat(
        store.put('round', round),
        defer(() => store.replica.snapshot()).pipe(tap((snapshot) => (bytes = snapshot.bytes))),
      ),
    )
  }
  if (slowsAt === 'restart') slowDown()
  world.restart(away)
  yield { what: 'a restart', withinMs: allowedMs(0, 20), isDone: () => !!replicaOf(away)?.leader }
  // Without a snapshot, the last large write may be missing too.
  const missing = bytes === count * 100_000 ? bytes + ENTRY_BYTES_MAX : bytes
  yield { what: `catching up ${bytes} bytes`, withinMs: allowedMs(missing, 20), isDone: allReady }

  if (slowsAt === 'crash') slowDown()
  const former = leader() ?? 1
  const survivor = follower()
  world.crash(former)
  if (random() < 0.5) world.restart(former)
  yield { what: 'an election', withinMs: electionMs, isDone: () => leader() !== undefined }
  for (const pid of [survivor, CLIENT]) {
    yield call('a later write', pid, 2_000 + allowedMs(0, 10), (store) => store.put('small', 0))
  }
}

type Call = (store: ReplicatedStore) => Observable<unknown>
