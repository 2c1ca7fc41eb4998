/**
 * The application of a plan, written with the public calls. `self` is one process, and a scope is
 * the handler, job or client that makes a call. Each call and scope is recorded in the history.
 */
import { once } from 'node:events'
import * as rx from 'rx-cluster'
import { connectStore, fileStorage, openStore, whileLeader } from 'rx-cluster/raft'
import {
  concatMap,
  defer,
  filter,
  firstValueFrom,
  interval,
  lastValueFrom,
  retry,
  take,
  takeUntil,
  timer,
  toArray,
} from 'rxjs'
import { serveCounters } from './outages.js'
import { PIDS, WRITES } from './plan.js'

const isAnything = () => true
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const requestOf = (rank) =>
  rx.defineRequest({ name: `request-${rank}`, request: isAnything, reply: isAnything })
const streamOf = (rank) =>
  rx.defineStream({ name: `stream-${rank}`, request: isAnything, value: isAnything })
const Topic = rx.defineTopic({ name: 'topic', value: isAnything, retain: 1 })

const targetOf = ({ to }) => ({ any: rx.oneOf(), key: rx.oneOf({ key: 'key' }) })[to] ?? to
const signalOf = (step, scope) => (step.hasSignal && !scope.isCleanUp ? scope.signal : undefined)
const repeatsOf = (step) =>
  step.isIdempotent && (typeof step.to === 'string' || step.kind === 'request')
    ? { idempotent: true }
    : {}

const CALLS = {
  request({ self, step, scope }, message) {
    const options = { retry: step.retry, signal: signalOf(step, scope), ...repeatsOf(step) }
    const reply = self.rx.request(self.node, targetOf(step), requestOf(step.rank), message, options)
    // The manual advises this only where a retry outlives the node. Other requests must end unaided.
    const outlivesClose = step.retry && (typeof step.to === 'string' || step.to === self.pid)
    return outlivesClose ? reply.pipe(takeUntil(self.node.closed)) : reply
  },
  observe({ self, step, scope }, message) {
    const options = { signal: signalOf(step, scope), ...repeatsOf(step) }
    return self.rx
      .observe(self.node, targetOf(step), streamOf(step.rank), message, options)
      .pipe(toArray())
  },
  deliver: ({ self, step }, message) =>
    self.node.deliver({ pid: ((self.pid + step.offset - 1) % 3) + 1, msg: message }),
  publish: ({ self, id }, message) =>
    defer(async () => self.rx.publishOne(self.node, Topic, `subject-${id % 3}`, message)),
  put: ({ self, step }, message) => self.store.put('key', message, { ttlMs: step.ttlMs }),
  delete: ({ self }) => self.store.delete('key'),
  update: ({ self }) => self.store.update('count', (count = 0) => count + 1),
  get: ({ self }) => self.store.get('count'),
  save: ({ self, id }) => self.state.save(id),
  withLock(call) {
    const { self, step } = call
    function job({ signal, token }) {
      const scope = {
        self,
        kind: 'withLock',
        name: step.name,
        signal,
        token,
        call,
        isAwaitedByClose: true,
      }
      return runScope(scope, () => runBody(scope, step.body))
    }
    return self.store.withLock(step.name, job, { waitMs: step.waitMs })
  },
  lease({ self, step, scope, id }) {
    async function use({ lease }) {
      await firstValueFrom(self.store.put(`leased/${id}`, id, { lease }))
      await runBody(step.cancelMs ? { ...scope, isAwaitedByClose: false } : scope, step.body)
    }
    return self.store.lease(5_000).pipe(concatMap(use), take(1))
  },
}

/** Returns whether a scope runs in this process, or for a call that comes from it. */
function isOnBehalfOf(process, { self, call }) {
  return self === process || (call !== undefined && isOnBehalfOf(process, call.scope))
}

/**
 * Ends a request by pid in the one cycle that the manual names: its target is closing, has no
 * handler any more, and waits for the call that has led to this one.
 */
function untilCycle(call) {
  const { self, step, scope } = call
  const { processes, scopes } = self.history
  const isWaiting = (target) =>
    target.pid === step.to && target.closingMs !== undefined && isOnBehalfOf(target, scope)
  const isCycle = () => processes.some(isWaiting) && !scopes.some((run) => run.call === call)
  return takeUntil(interval(200).pipe(filter(isCycle)))
}

/** Makes one call, and records its outcome. It reuses its message as soon as the manual allows. */
async function runCall(scope, step) {
  const { self } = scope
  const { world, calls } = self.history
  const call = { id: calls.length, self, scope, step, startMs: world.nowMs }
  calls.push(call)
  const message = { id: call.id }
  try {
    const results = CALLS[step.kind](call, message)
    const limited = step.cancelMs ? results.pipe(takeUntil(timer(step.cancelMs))) : results
    const mayCycle =
      step.kind === 'request' && typeof step.to === 'number' && scope.call !== undefined
    const outcome = lastValueFrom(mayCycle ? limited.pipe(untilCycle(call)) : limited, {
      defaultValue: 'cancelled',
    })
    message.id = 'reused'
    call.result = await outcome
  } catch (error) {
    const isAborted = signalOf(step, scope)?.aborted
    call.error = isAborted
      ? 'aborted'
      : (rx.originalError(error)?.code ?? error.code ?? String(error))
    call.message = error.message
  }
  call.endMs = world.nowMs
}

/** Unawaited writes are forgotten. Other unawaited calls are joined at the end, so that no queue grows for ever. */
async function runBody(scope, body) {
  const { node } = scope.self
  const started = []
  for (const step of body) {
    const isStopped = scope.isAwaitedByClose ? scope.self.closedMs !== undefined : node.isClosing
    if (isStopped) break
    if (step.kind === 'sleep') await sleep(step.ms)
    else if (!step.isUnawaited) await runCall(scope, step)
    else if (WRITES.includes(step.kind)) void runCall({ ...scope, isAwaitedByClose: false }, step)
    else started.push(runCall(scope, step))
  }
  await Promise.all(started)
}

/** Records when a handler or job starts, is aborted, and ends. */
async function runScope(scope, work) {
  const { world, scopes } = scope.self.history
  scope.startMs = world.nowMs
  scopes.push(scope)
  scope.signal?.addEventListener('abort', () => (scope.abortMs = world.nowMs))
  await work()
  scope.endMs = world.nowMs
  return 'done'
}

function startHandler(self, { rank, hasUntil, concurrency, body }) {
  const { node, history } = self
  function run(kind, msg, signal) {
    const call = history.calls[msg.id]
    const isAwaitedByClose = hasUntil || (kind === 'handler' && typeof call?.step.to === 'string')
    const scope = {
      self,
      kind,
      rank,
      signal,
      call,
      isAwaitedByClose,
      isGarbled: call === undefined,
    }
    return runScope(scope, () => runBody(scope, body))
  }
  async function* stream({ msg }, { signal }) {
    yield 1
    await run('stream', msg, signal)
    yield* [2, 3]
  }
  const options = { concurrency, until: hasUntil ? node.closing : undefined }
  const reply = ({ msg }, _, { signal }) => run('handler', msg, signal)
  self.rx.handle(node, requestOf(rank), reply, { offer: true, ...options }).subscribe()
  rx.serve(node, streamOf(rank), stream, options).subscribe()
}

function startJob(self, { kind, name, body, cleanUp }) {
  const { node, member, store, history } = self
  function job({ signal, token }) {
    const scope = { self, kind, name, signal, token, isAwaitedByClose: true }
    const aborted = signal.aborted ? undefined : once(signal, 'abort')
    return runScope(scope, async () => {
      while (!signal.aborted) {
        if (!history.isQuiet) await runBody(scope, body)
        await Promise.race([aborted, sleep(500)])
      }
      await runBody({ ...scope, isCleanUp: true }, cleanUp)
    })
  }
  const runners = {
    onOneNode: () => rx.onOneNode(node, name, job),
    singleton: () => store.singleton(name, job),
    whileLeader: () => whileLeader(member.replica, job),
  }
  runners[kind]()
    .pipe(retry({ delay: 5_000 }), takeUntil(node.closed))
    .subscribe()
}

async function runClient(self, { restMs, body }) {
  while (!self.history.isQuiet && !self.node.isClosing) {
    await runBody({ self, kind: 'client' }, body)
    await sleep(restMs)
  }
}

/** Runs the body of a client once more, after the cluster has recovered. */
export function runLastRound(self, { body }) {
  return runBody({ self, kind: 'last round' }, body)
}

/** Returns what is not as it should be in a process at rest. */
export async function defectsAtRest(self, plan) {
  const { node, store, map, history } = self
  const defects = map.complete ? [] : ['a map is incomplete']
  for (const definition of plan.handlers.flatMap(({ rank }) => [requestOf(rank), streamOf(rank)])) {
    const pids = await firstValueFrom(self.rx.providers(node, definition))
    if (pids.length < PIDS.length) defects.push('an offer is missing')
  }
  for (const name of new Set(history.calls.flatMap(({ step }) => step.name ?? []))) {
    const tried = store.withLock(name, async () => 'free', { waitMs: 0 })
    await lastValueFrom(tried).catch(({ code }) => defects.push(`a lock fails with ${code}`))
  }
  return defects
}

/** Records each change from the first on, and the latest map. */
function startWatches(self) {
  const { store } = self
  self.changes = []
  const changes = store.watch('', { from: 1 }).pipe(takeUntil(store.closing))
  changes.subscribe(({ type, key, revision }) => self.changes.push(`${revision} ${type} ${key}`))
  const maps = store.watchMap().pipe(takeUntil(store.closing))
  maps.subscribe((values) => (self.watched = values))
}

/** @param plant may replace parts of the process by faulty ones */
export async function startProcess(plan, history, given, plant) {
  const joining = { cluster: 'applications', dns: 'applications.example', pid: given.pid }
  const node = plan.isJoined ? await rx.joinCluster(joining) : given
  const member = openStore(node, { group: 'store', members: PIDS, storage: fileStorage('store') })
  const store = plan.hasClientHandles
    ? connectStore(node, { group: 'store', members: PIDS })
    : member
  const self = {
    pid: node.pid,
    node,
    member,
    store,
    history,
    rx: { ...rx },
    map: rx.retainedMap(node, Topic),
    inbox: [],
  }
  history.processes.push(self)
  node.deadLetters.subscribe()
  self.state = await new Promise((resolve) => rx.durableState(node, 'state', -1).subscribe(resolve))
  self.restored = self.state.value
  plant?.(self)
  self.map.subscribe()
  if (plan.outages) serveCounters(self)
  if (plan.hasWatches) startWatches(self)
  // Beside the handlers, which would otherwise miss the first requests by pid.
  node.inbox.subscribe(({ msg }) => msg?.id !== undefined && self.inbox.push(msg.id))
  for (const handler of plan.handlers) startHandler(self, handler)
  for (const job of plan.jobs) startJob(self, job)
  // A crash or a partition may keep the map incomplete.
  const loading = [store.get('count'), self.map.whenComplete()]
  await Promise.allSettled(loading.map((one) => firstValueFrom(one)))
  self.isReady = true
  for (const client of plan.clients) if (client.pid === node.pid) void runClient(self, client)
}
