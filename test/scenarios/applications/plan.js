/** Draws the plan of an application and of what happens to it. A plan is plain data. */
import { seededRandom } from '../../../dist/base/seeded-random.js'

export const PIDS = [1, 2, 3]
export const WRITES = ['put', 'delete', 'update']
export const SENDS = ['request', 'observe', 'deliver', 'publish']
/** Between real processes, traffic resumed up to about 3 s after a partition had ended. */
const LATE_MS_MAX = 3_000
/** By this time, the first two servers of a calm plan have joined and listen. */
const CALM_START_MS = 5_000

/** Returns the functions with which a plan draws its random choices. */
export function drawsOf(seed) {
  const random = seededRandom(seed)
  const between = (least, most) => least + Math.floor(random() * (most - least + 1))
  const pick = (...choices) => choices[between(0, choices.length - 1)]
  const maybe = (value, chance = 0.4) => (random() < chance ? value : undefined)
  const some = (least, most, draw) =>
    Array.from({ length: between(least, most) }, (_, index) => draw(index))
  return { random, between, pick, maybe, some }
}

export function drawPlan(seed) {
  const { random, between, pick, maybe, some } = drawsOf(seed)

  // Each seed leaves out about half of the calls, so that the others meet more often.
  const kinds = [...SENDS, ...WRITES, 'request', 'put', 'get', 'withLock', 'lease', 'save'].filter(
    () => random() < 0.55,
  )
  const handlerCount = between(1, 3)

  // A body calls only handlers of a higher rank, and its locks are named by rank and depth. So nothing can deadlock.
  function drawStep(rank, depth) {
    const kind = pick('sleep', ...kinds)
    const isCall = kind === 'request' || kind === 'observe'
    const isNested = kind === 'withLock' || kind === 'lease'
    if (kind === 'sleep' || (isCall && rank === handlerCount) || (isNested && depth === 2))
      return { kind: 'sleep', ms: pick(1, 20, 100) }
    const step = { kind, isUnawaited: maybe(true, 0.25), cancelMs: maybe(pick(1, 5, 50), 0.1) }
    if (isCall)
      Object.assign(step, {
        rank: between(rank + 1, handlerCount),
        to: pick('any', 'any', 'key', pick(...PIDS)),
      })
    if (isCall) Object.assign(step, { isIdempotent: maybe(true, 0.2), hasSignal: maybe(true) })
    if (isNested) step.body = drawBody(rank, depth + 1)
    if (kind === 'request') step.retry = maybe(3)
    if (kind === 'deliver') step.offset = pick(1, 2)
    if (kind === 'put') step.ttlMs = maybe(pick(1_000, 5_000))
    if (kind === 'withLock')
      Object.assign(step, { name: `lock-${rank}-${depth}`, waitMs: maybe(pick(0, 200, 2_000)) })
    return step
  }
  const drawBody = (rank, depth = 0) => some(1, 3 - Math.min(depth, 1), () => drawStep(rank, depth))

  function drawHandler(index) {
    const rank = index + 1
    return {
      rank,
      hasUntil: maybe(true),
      concurrency: maybe(pick(1, 4), 0.2),
      body: drawBody(rank),
    }
  }
  function drawJob(index) {
    const kind = pick('onOneNode', 'singleton', 'whileLeader')
    return { kind, name: `job-${index}`, body: drawBody(0), cleanUp: drawBody(0) }
  }
  function drawEvent() {
    const kind = pick('restart', 'restart', 'rolling', 'pause', 'partition', 'crash')
    const ms = between(
      ...({ pause: [1_000, 20_000], partition: [500, 8_000] }[kind] ?? [50, 3_000]),
    )
    return {
      kind,
      afterMs: between(0, 2_000),
      pid: pick(...PIDS),
      ms,
      isStoreFirst: maybe(true, 0.25),
    }
  }
  const drawOutage = () => ({
    group: pick([1], [3], [1, 2], [1, 3], [2, 3]),
    ms: between(8_000, 40_000),
  })
  function drawStalls() {
    const pid = pick(...PIDS)
    const drawMs = () => between(4_000, pick(12_000, 12_000, 30_000, 70_000, 240_000))
    const next = {
      pid: pick(pid, pid, pick(...PIDS)),
      afterMs: between(0, pick(15, 15, 150, 2_000)),
      ms: drawMs(),
    }
    return [{ pid, afterMs: between(0, 3_000), ms: drawMs() }, ...(maybe([next], 0.7) ?? [])]
  }
  return {
    seed,
    delayMs: pick(1, 5, 20),
    handlers: Array.from({ length: handlerCount }, (_, index) => drawHandler(index)),
    jobs: some(0, 2, drawJob),
    clients: some(1, 3, () => ({
      pid: pick(...PIDS),
      restMs: pick(100, 300, 1_000),
      body: drawBody(0),
    })),
    events: some(1, 3, drawEvent),
    hasClientHandles: maybe(true),
    isJoined: maybe(true, 0.25),
    hasWatches: maybe(true),
    outages: maybe([drawOutage()], 0.3),
    stalls: maybe(drawStalls(), 0.25),
  }
}

/**
 * Adds what real processes do to a plan: crashes that lose sends, pauses that end with the inbox, and
 * links that come up late. It has its own random numbers, so the seed keeps its application and events.
 */
export function withProcessFaults(plan) {
  const random = seededRandom(plan.seed + 2 ** 40)
  const maybe = (value) => (random() < 0.5 ? value : undefined)
  const othersOf = (group) => PIDS.filter((pid) => !group.includes(pid))
  function drawLateLinks(group) {
    const links = group.flatMap((from) => othersOf(group).map((to) => `${from}-${to}`))
    return maybe(links.map((link) => ({ link, ms: Math.ceil(LATE_MS_MAX * random() ** 2) })))
  }
  const varyPause = (pause) => ({ ...pause, isInboxFirst: maybe(true) })
  function vary(event) {
    const { kind, pid } = event
    if (kind === 'pause') return varyPause(event)
    if (kind === 'partition') return { ...event, lateLinks: drawLateLinks([pid]) }
    return kind === 'crash' ? { ...event, losing: othersOf([pid]).filter(maybe) } : event
  }
  return {
    ...plan,
    // These are rarer, because most checks excuse the time after a fault.
    lateLinks: maybe(drawLateLinks([PIDS[Math.floor(random() * PIDS.length)]])),
    events: plan.events.map(vary),
    outages: plan.outages?.map((outage) => ({ ...outage, lateLinks: drawLateLinks(outage.group) })),
    stalls: plan.stalls?.map(varyPause),
  }
}

/**
 * Draws a plan without a fault. Two servers run throughout, while scripts and further servers come and go.
 * The network is the `mesh`, or a bus with the `members` of `joinCluster` or the `lazy` nodes of `createNode`.
 */
export function drawCalmPlan(seed) {
  const { between, pick, maybe, some } = drawsOf(seed + 2 ** 41)
  const topics = ['created', pick('lines', 'latest'), pick('deleted', 'deleted', 'lines', 'latest')]
  const published = [...topics, ...['broadcast'].filter((kind) => maybe(kind))]
  const others = ['event', 'deliver', 'request', 'observe', 'put', 'track'].filter((kind) =>
    maybe(kind, 0.3),
  )
  // A message has about 1 kB, so 150 exceed the first send window. All of a node's fit `topicBufBytes`.
  function drawBurst(index) {
    if (others.length > 0 && maybe(true, 0.3))
      return { kinds: [pick(...others)], count: pick(1, 150) }
    const kinds = some(1, 2, () => pick(...published))
    return { kinds, count: pick(2, 6, 400, index === 0 ? 4_000 : 800) / kinds.length }
  }
  function drawStep(index, isServer) {
    if (!isServer) return { afterMs: pick(0, 0, 0, 1, 300), ...drawBurst(index) }
    const listener = maybe({ kind: pick(...topics), pattern: pick('*.*', '>') }, 0.3)
    return {
      afterMs: pick(0, between(1, 100), between(1, 2_000)),
      ...(listener ?? drawBurst(index)),
    }
  }
  function drawNode(index) {
    const isFounder = index < 2
    const isServer = isFounder || maybe(true)
    const steps = some(isFounder ? 0 : 1, 3, (at) => drawStep(at, isServer))
    if (isFounder && steps.length > 0) steps[0].afterMs += CALM_START_MS
    return {
      pid: index + 1,
      startMs: isFounder ? 1 + 100 * index : CALM_START_MS + between(0, pick(20, 300, 3_000)),
      isServer,
      isLeaving: isFounder ? undefined : !isServer || maybe(true, 0.6),
      workMs: isServer && index > 0 ? maybe(pick(0.25, 1, 4)) : undefined,
      steps,
    }
  }
  const nodes = some(3, 5, drawNode)
  return {
    seed,
    network: pick('mesh', 'mesh', 'members', 'members', 'lazy'),
    delayMs: pick(1, 5, 20),
    hasMaxStall: maybe(true, 0.8),
    kinds: [...new Set([...published, ...others])],
    nodes,
    slowLinks: maybe([`${between(3, nodes.length)}>2`]) ?? [],
    hasWaits: maybe(true),
  }
}

/**
 * Draws publishers that await `whenPublished`, and faults one after another. Its networks are those of a
 * calm plan. A pid above 999 leaves `peers` like one that `joinCluster` has chosen.
 */
export function drawWaitsPlan(seed) {
  const { between, pick, maybe, some } = drawsOf(seed + 2 ** 42)
  const network = pick('mesh', 'members', 'members', 'lazy', 'lazy')
  const hasFixedPids = network === 'lazy' || maybe(true, 0.2)
  const kinds = ['created', 'deleted']
  const [nodes, faults] = [[], []]

  // A server waits for each request, beside its other requests. An import waits for each batch.
  const drawPublisher = (afterMs) => ({
    afterMs,
    kind: pick(...kinds),
    timeoutMs: pick(500, 5_000, 5_000, 30_000),
    ...pick({ count: 1, everyMs: pick(130, 400) }, { count: 10, everyMs: 1_000, isSerial: true }),
  })
  function addNode(startMs, steps, isServer = true) {
    nodes.push({ pid: (hasFixedPids ? 1 : 1_001) + nodes.length, startMs, isServer, steps })
    return nodes.at(-1)
  }
  const addServer = (startMs, least) =>
    addNode(
      startMs,
      some(least, 1, () => drawPublisher(CALM_START_MS)),
    )
  let servers = some(2, 4, (index) => addServer(1 + 100 * index, index < 2 ? 1 : 0))

  let atMs = 3 * CALM_START_MS
  function addFault(kind, pid, ms) {
    faults.push({ kind, pid, atMs, ms, isInboxFirst: kind === 'pause' ? maybe(true) : undefined })
    atMs += ms ?? 0
  }
  function end(kind, pid) {
    servers = servers.filter((one) => one.pid !== pid)
    addFault(kind, pid)
  }
  function replace(kind, pid) {
    servers = [...servers, addServer(atMs, 1)]
    if (kind === 'close') atMs += CALM_START_MS
    end(kind, pid)
  }
  for (let left = between(1, 3); left > 0; left--) {
    const outage = network === 'mesh' ? 'partition' : 'outage'
    const kind = pick(outage, outage, 'pause', 'turn', 'crash', 'vanish', 'deploy', 'partition')
    const { pid } = pick(...servers)
    // A script whose first messages meet the fault.
    const firstMs = kind === 'turn' ? 1 : maybe(pick(1, 2_000, 12_000), 0.3)
    if (firstMs) addNode(atMs - 2_000, [{ ...drawPublisher(0), atMs: atMs + firstMs }], false)
    if (kind === 'deploy') for (const server of servers) replace('close', server.pid)
    else if (kind === 'turn') addFault('pause', pid, pick(300, 600, 1_500, 3_500))
    else if (kind !== 'crash' && kind !== 'vanish')
      addFault(kind, pid, between(2_000, pick(8_000, 20_000, 60_000)))
    else if (servers.length === 1 || maybe(true)) replace(kind, pid)
    else if (kind === 'crash' && maybe('restart')) addFault('restart', pid, between(100, 8_000))
    else end(kind, pid)
    atMs += pick(3_000, 10_000, 40_000)
  }
  return {
    seed,
    network,
    delayMs: pick(1, 5, 20),
    hasMaxStall: maybe(true, 0.8),
    hasFixedPids,
    hasEagerSessions: maybe(true, 0.5),
    kinds,
    nodes,
    faults,
  }
}

/**
 * Gives every second plan of waits a cache in each server, and ends it with splits among four or more
 * servers. The other plans stay without caches, whose heartbeats would connect all servers before their
 * first waits. It has its own random numbers, so the seed keeps its publishers and faults.
 */
export function withSplits(plan) {
  if (plan.seed % 2 === 0) return plan
  const { between, pick, maybe, some } = drawsOf(plan.seed + 2 ** 43)
  const [nodes, faults] = [[...plan.nodes], [...plan.faults]]
  const isEnded = (pid) => faults.some((fault) => fault.pid === pid && fault.ms === undefined)
  const servers = nodes.filter(({ pid, isServer }) => isServer && !isEnded(pid)).map(({ pid }) => pid)
  let atMs = Math.max(...faults.map((fault) => fault.atMs + (fault.ms ?? 0))) + pick(3_000, 35_000)
  while (servers.length < 4) {
    const pid = nodes.at(-1).pid + 1
    nodes.push({ pid, startMs: atMs, isServer: true, steps: nodes[0].steps })
    servers.push(pid)
  }
  atMs += 2 * CALM_START_MS

  function drawFault() {
    const group = [servers[0], pick(...servers.slice(1))]
    const others = servers.filter((pid) => !group.includes(pid))
    const crossing = group.flatMap((from) => others.map((to) => [from, to]))
    const links = pick(crossing, [pick(...crossing)])
    const ms = between(15_000, 60_000)
    const drawFlap = () => ({ downMs: between(2_000, 14_000), upMs: between(10, pick(300, 3_000)) })
    const restarts = [...group, pick(...others)].filter((pid) => maybe(pid, 0.6))
    return pick(
      { kind: 'split', links: crossing, ms },
      { kind: 'split', links, ms },
      { kind: 'split', links: crossing, ms, restarts },
      { kind: 'split', links, ms, isOneWay: true },
      { kind: 'flapping', links, flaps: some(2, 5, drawFlap), isOneWay: maybe(true, 0.3) },
      ...(plan.network === 'mesh' ? [] : [{ kind: 'outage', ms }]),
    )
  }
  for (const fault of some(1, 2, drawFault)) {
    const ms = fault.ms ?? fault.flaps.reduce((sum, { downMs, upMs }) => sum + downMs + upMs, 0)
    faults.push({ ...fault, atMs, ms })
    atMs += ms + pick(3_000, 10_000, 35_000)
  }
  return { ...plan, nodes, faults, hasCaches: true }
}

/** Draws the plan of a seed, for each kind of run. */
export const DRAWS = {
  faults: (seed) => withProcessFaults(drawPlan(seed)),
  calm: drawCalmPlan,
  waits: (seed) => withSplits(drawWaitsPlan(seed)),
}

/** Yields each copy of a value that lacks one item of an array, or one optional field. */
export function* smallerThan(value) {
  const OPTIONAL = /^(is|has)[A-Z]|^(cancelMs|retry|ttlMs|waitMs|concurrency|delayMs|workMs)$/
  if (typeof value !== 'object') return
  const isList = Array.isArray(value)
  for (const [key, part] of Object.entries(value).filter(([, part]) => part !== undefined)) {
    if (isList) yield value.toSpliced(Number(key), 1)
    else if (OPTIONAL.test(key)) yield { ...value, [key]: undefined }
    for (const less of smallerThan(part))
      yield isList ? value.with(Number(key), less) : { ...value, [key]: less }
  }
}
