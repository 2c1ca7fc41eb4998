/**
 * Draws the programs that `check:behaviour` adds to those of `npm run applications`. A plan is
 * plain data: `steps` says which node makes which call at what time, and `faults` has the faults of
 * the simulator, as text. Times never depend on results, and each link has a fixed delay. One
 * changed call or one more frame therefore leaves most of the other results as they are.
 */
import { drawsOf } from '../applications/plan.js'

/** The nodes that have a replica of the store. */
export const STORE_MEMBERS = [1, 2, 3]
/** The first step comes after this time, in which nodes connect and a store elects a leader. */
const FIRST_STEP_MS = 3_000

const pauseOf = (pid, atMs, ms) => [
  { atMs, fault: `pause ${pid}` },
  { atMs: atMs + ms, fault: `resume ${pid}` },
]

/**
 * Draws calls of topics, maps, presence and services on nodes of `createNode` on a bus. A node uses
 * none of these before its first step, so its peers may meet it before it has opened its flow.
 */
export function drawMixedPlan(seed) {
  const { between, pick, maybe, some } = drawsOf(seed + 2 ** 43)
  const pids = some(2, 4, (index) => index + 1)
  const otherThan = (pid) => pick(...pids.filter((other) => other !== pid))
  const steps = []
  const faults = []
  let atMs = FIRST_STEP_MS

  /** Adds a step, during which `busyPid` may be in a long turn of its event loop. */
  function addStep(pid, kind, busyPid) {
    const busyMs = maybe(pick(100, 600, 1_500), 0.5) ?? 0
    if (busyMs > 0) faults.push(...pauseOf(busyPid, atMs - 1, busyMs))
    steps.push({ atMs, pid, kind, key: pick('a', 'b', 'c') })
    atMs += busyMs + pick(2, 300, 3_000, 6_000)
  }

  // The second call of each pair depends on what another node has done in the first.
  const pairs = [
    ['listen', 'whenPublished'],
    ['whenShared', 'whenComplete'],
    ['publishRetained', 'whenComplete'],
    ['presenceList', 'whenTracked'],
    ['whenTracked', 'presenceList'],
    ['handle', 'request'],
  ]
  // Many programs announce their start, before their peers have used anything.
  const announcer = maybe(pick(...pids), 0.7)
  if (announcer !== undefined) addStep(announcer, 'whenPublished', otherThan(announcer))
  for (let left = between(2, 5); left > 0; left--) {
    const [first, second] = pick(...pairs)
    const asker = maybe(announcer, 0.6) ?? pick(...pids)
    const peer = otherThan(asker)
    addStep(peer, first, otherThan(peer))
    addStep(asker, second, peer)
  }
  const slowPid = maybe(pick(...pids), 0.3)
  if (slowPid !== undefined)
    faults.push({ atMs: 10, fault: `delay ${pick(50, 200)}ms ${slowPid}-${otherThan(slowPid)}` })
  return {
    seed,
    program: 'mixed',
    network: 'lazy',
    // `whenTracked` relies on the order of bus messages and frames.
    dialsEarly: true,
    hasEagerSessions: maybe(true, 0.3),
    delayMs: pick(1, 5, 20),
    nodes: pids.map((pid) => ({ pid, startMs: pick(1, 1, between(1, FIRST_STEP_MS - 10)) })),
    steps,
    faults,
  }
}

/** Draws writes, leases and locks of three members of a store and one client, under faults. */
export function drawStorePlan(seed) {
  const { between, pick, maybe, some } = drawsOf(seed + 2 ** 44)
  const pids = [...STORE_MEMBERS, 4]
  let stepMs = FIRST_STEP_MS
  function drawStep() {
    stepMs += pick(1, 50, 500, 2_000)
    return {
      atMs: stepMs,
      pid: pick(...pids),
      kind: pick('put', 'get', 'cas', 'update', 'delete', 'list', 'lease', 'lock', 'withLock'),
      key: pick('a', 'b'),
      ttlMs: pick(2_000, 5_000),
      holdMs: pick(100, 1_500, 7_000),
      waitMs: maybe(pick(0, 1_000)),
    }
  }
  let faultMs = FIRST_STEP_MS
  function drawFault() {
    const pid = pick(...pids)
    const [start, end] = pick(
      [`crash ${pid}`, `restart ${pid}`],
      [`pause ${pid}`, `resume ${pid}`],
      [`partition ${pid}|${pids.filter((other) => other !== pid)}`, 'heal'],
    )
    const startMs = faultMs + between(500, 6_000)
    faultMs = startMs + between(300, 8_000)
    return [
      { atMs: startMs, fault: start },
      { atMs: faultMs, fault: end },
    ]
  }
  return {
    seed,
    program: 'store',
    network: 'mesh',
    delayMs: pick(1, 5, 20),
    nodes: pids.map((pid) => ({ pid, startMs: 1 })),
    steps: some(20, 40, drawStep),
    faults: some(0, 3, drawFault).flat(),
  }
}
