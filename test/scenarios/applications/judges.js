/** Compares the history of an application with what every program may rely on. */
import { CALM_JUDGES } from './calm-judges.js'
import { SENDS, WRITES } from './plan.js'
import { judgeFeeds } from './stalls.js'
import { WAIT_JUDGES } from './wait-judges.js'

export const CHECKS = {
  settles: 'every call ends, at the latest with its node',
  drains: 'a draining handler can send, call and use the store, and its caller gets the reply',
  'job-writes': 'a job that is stopping can read and write',
  'job-sends': 'a job that is stopping can send',
  exclusive: 'a lock is held until its job has settled, and tokens grow',
  'job-moves': 'the next node starts a job within a second of its end',
  'all-ended': 'no job or drained handler outlives close(), or overlaps its successor',
  'quick-close': 'with a healthy majority, close() ends well before closeTimeoutMs',
  'no-failure': 'orderly restarts, one at a time, fail no call that another node could serve',
  'has-cause': 'CLOSED needs a close, and LOCK_BUSY another holder',
  recovers:
    'after the faults, calls succeed, offers are back, maps are complete and locks are free',
  'no-doubt': 'an orderly close leaves no write in doubt',
  'no-late-start': 'a call of a service that failed more than 5 s ago does not start',
  'no-warning': 'a correct program causes no warning while nothing is wrong',
  'same-value': 'a call sends the value that it had when it was subscribed to',
  'runs-once': 'a call runs at most once, and not at all if it was refused',
  'in-order': 'envelopes and the values of a stream arrive once and in order',
  'write-order': "a handle's writes to one key take effect in order",
  'store-state': 'a read sees every confirmed write, and keys go with their lease',
  watches: 'every watch sees the same changes, and each confirmed write among them',
  'maps-agree': 'once publishing stops, connected nodes have equal maps',
  stall: 'after a stall, topic messages, broadcasts and events arrive once and in order',
  durable: 'a restart finds every change that was confirmed, or made before close()',
  'all-arrive': 'without a fault, a ready listener gets each message once, in order and live',
  'one-order': "without a fault, a publisher's topics share one order",
  confirmed: 'without a fault, whenPublished is true only after delivery, and false only at a close',
  trusted: 'with faults, whenPublished is true only after delivery, or within a limit of the manual',
  'false-ends': 'each false has a cause, and falses end within 30 s of a fault or a removal from peers',
  'fresh-caches': '30 s after a fault, caches match their database, except for writers that have ended',
  kept: 'unless maxStallMs is 0, running nodes that have met lose no message in any split',
  explained: 'without a fault, each missed, dead letter and failed call has a cause in the run',
  simulator: 'no rejection is unhandled, and the delivery guarantees hold',
}

/** How long a cluster may take to recover from a fault: a lost peer, an election and a lease. */
const RECOVERY_MS = 15_000
const HALF_CLOSE_MS = 2_500
/** A release and a hand-over on the slowest links of a plan. */
const RELEASE_MS = 250
const JOBS = new Set(['onOneNode', 'singleton', 'whileLeader'])

/** Whether nothing was paused, crashed or cut off in this span, or shortly before it. */
export function isCalm({ troubles }, fromMs, toMs = fromMs) {
  return !troubles.some(({ startMs, endMs }) => startMs <= toMs && fromMs <= endMs + RECOVERY_MS)
}

export function nameOf({ kind, to, retry, ttlMs }) {
  const target = { number: ' by pid', string: ` to ${to}` }[typeof to] ?? ''
  return `${kind}${retry ? ' with retry' : ''}${ttlMs ? ' with ttlMs' : ''}${target}`
}

/** Returns whether the manual lets a close of the store or the node fail this call of the store. */
function isEndedByClose(call, scopes) {
  const { self, scope, step, startMs, endMs } = call
  if (SENDS.includes(step.kind)) return false
  const isStoreFirst = self.storeClosingMs !== undefined
  const closingMs = self.storeClosingMs ?? self.closingMs
  const isHandler = scope.kind === 'handler' || scope.kind === 'stream'
  const isOfStore =
    ['withLock', 'singleton'].includes(scope.kind) ||
    (scope.kind === 'whileLeader' && self.store === self.member)
  if (isStoreFirst && !(isOfStore && scope.isAwaitedByClose))
    return !WRITES.includes(step.kind) || startMs >= closingMs
  if (step.kind !== 'withLock') return false
  // A `withLock` that was open when the close began is aborted, except in a draining handler.
  const isInHandler = isHandler || (scope.kind === 'withLock' && isWithinHandler(scope))
  const isSpared = startMs > closingMs || (isInHandler && !isStoreFirst)
  const isOrphan = scopes.some(
    (run) => run === scope && run.abortMs <= endMs && run.kind === 'withLock',
  )
  return !isSpared || isOrphan || endMs >= closingMs + HALF_CLOSE_MS
}

function isWithinHandler({ kind, call, isAwaitedByClose }) {
  if (kind === 'withLock') return isWithinHandler(call.scope)
  return (kind === 'handler' || kind === 'stream') && isAwaitedByClose
}

/** Returns whether another call may have held or awaited the lock during this one. */
function hasRival(call, history) {
  const { calls, scopes } = history
  return calls.some((other) => {
    if (other === call || other.step.name !== call.step.name || other.startMs > call.endMs)
      return false
    const run = scopes.find((one) => one.call === other)
    const endMs = Math.max(other.endMs ?? other.self.crashedMs ?? Infinity, run?.endMs ?? 0)
    // After a fault, its lease may have been left to expire.
    const mayLinger = !isCalm(history, other.startMs, endMs) && !isCalm(history, call.startMs)
    return call.startMs <= endMs + RELEASE_MS || mayLinger
  })
}

/** Returns whether what an error names has happened. A fault excuses neither of these two. */
function hasCause(call, history) {
  const { self, step, error, endMs } = call
  if (error === 'CLOSED') return (self.storeClosingMs ?? self.closingMs) <= endMs
  return error !== 'LOCK_BUSY' || (step.waitMs !== undefined && hasRival(call, history))
}

/** Returns the check that forbids this error in calm times, if any does. */
function checkOfError(call, plan, { processes, scopes }) {
  const { self, scope, step, error, startMs, endMs } = call
  const handler = plan.handlers.find(({ rank }) => rank === step.rank)
  const isClosing = endMs >= self.closingMs
  if (error === 'aborted' || error === 'LOCK_BUSY') return undefined
  if (scope.kind === 'last round' && !(handler?.concurrency && error === 'OVERLOADED'))
    return step.rank && !handler ? undefined : 'recovers'
  if (error === 'PROPOSAL_UNKNOWN') return 'no-doubt'
  if (error === 'CLOSED' && isEndedByClose(call, scopes)) return undefined
  if (isClosing && !scope.isAwaitedByClose) return undefined
  if (
    step.rank &&
    (!handler || (handler.concurrency && ['OVERLOADED', 'REQUEST_TIMEOUT'].includes(error)))
  )
    return undefined

  const pid = step.kind === 'deliver' ? ((self.pid + step.offset - 1) % 3) + 1 : step.to
  const restarts = processes.filter(
    ({ closingMs, closedMs }) => closingMs <= endMs && startMs <= closedMs + 4_000,
  )
  const mayCallItself = step.kind === 'request' && (scope.rank !== undefined || !handler.hasUntil)
  const isTargetAway = restarts.some(
    (other) => other.pid === pid && (other !== self || !mayCallItself),
  )
  const isStreamEnded =
    step.kind === 'observe' && !handler.hasUntil && restarts.length > 0 && error === 'PEER_DOWN'
  if (isTargetAway || isStreamEnded) return undefined
  if (!isClosing) return error === 'PEER_DOWN' ? 'drains' : 'no-failure'
  if (scope.kind === 'handler' || scope.kind === 'stream') return 'drains'
  return SENDS.includes(step.kind) ? 'job-sends' : 'job-writes'
}

function* judgeCalls(history, plan) {
  const { calls, scopes, processes, troubles, restMs } = history
  for (const call of calls) {
    const { self, scope, step, error, result, startMs, endMs = Infinity } = call
    const what = `${nameOf(step)} in ${scope.kind}`
    const isStuck =
      endMs >
      Math.min(startMs < restMs - 7_000 ? restMs : Infinity, (self.closedMs ?? Infinity) + 1_000)
    if (self.crashedMs !== undefined && call.endMs === undefined) continue
    if (isStuck) yield ['settles', `${what} is still open`, startMs]
    const check = error && isCalm(history, startMs, endMs) && checkOfError(call, plan, history)
    if (check) yield [check, `${error} of ${what}`, endMs]
    if (!hasCause(call, history)) yield ['has-cause', `${error} of ${what}`, endMs]
    if (step.kind === 'observe' && Array.isArray(result) && `${result}` !== '1,2,3')
      yield ['in-order', what, endMs]

    const runs = scopes.filter((run) => run.call === call)
    const count = runs.length + processes.filter(({ inbox }) => inbox.includes(call.id)).length
    const isRefused = ['NOT_DELIVERED', 'NOT_SERVED', 'OVERLOADED', 'LOCK_BUSY'].includes(error)
    if (!step.isIdempotent && count > (isRefused ? 0 : 1))
      yield ['runs-once', `${nameOf(step)} ran, ${error ?? 'twice'}`, endMs]
    // Nothing tells the handler of a request by pid that its caller has left.
    if (step.kind === 'request' && typeof step.to === 'number') continue
    for (const run of runs.filter((run) => error && run.startMs > endMs + 5_000)) {
      const isWoken = troubles.some(
        ({ kind, endMs }) => kind === 'pause' && Math.abs(run.startMs - endMs) < 2_000,
      )
      // A cancellation cannot overtake its call, which a partition has held up.
      const wasHeldUp = troubles.some(
        (one) => one.kind === 'partition' && one.startMs <= run.startMs && startMs <= one.endMs,
      )
      if (error === 'aborted' && wasHeldUp && !isWoken) continue
      yield ['no-late-start', `${nameOf(step)} after ${isWoken ? 'a pause' : error}`, run.startMs]
    }
  }
  for (const { rank, kind, startMs } of scopes.filter(({ isGarbled }) => isGarbled)) {
    const hasRetry =
      kind === 'handler' && calls.some(({ step }) => step.rank === rank && step.retry)
    yield [
      'same-value',
      `${kind === 'stream' ? 'observe' : 'request'} ${hasRetry ? 'with' : 'without'} retry`,
      startMs,
    ]
  }
}

/** Returns the time from which another node can run a job. */
function movableMs({ kind, self, endMs }, scopes) {
  if (kind !== 'whileLeader') return endMs
  // A store that closes by itself hands over at its end, and a node after its last such job.
  const runs = scopes.filter(
    (run) => run.self === self && run.kind === kind && run.startMs <= endMs,
  )
  const storeMs = self.store === self.member ? (self.storeClosedMs ?? 0) : 0
  return Math.max(storeMs, ...runs.map((run) => run.endMs))
}

function* judgeJobs(history, plan) {
  const { scopes, troubles, restMs } = history
  const latest = new Map()
  for (const next of scopes.filter(({ name }) => name)) {
    const { kind, name, startMs, token } = next
    const last = latest.get(name)
    if (!(next.endMs < last?.endMs)) latest.set(name, next)
    if (!last) continue
    const isLock = kind === 'withLock' || kind === 'singleton'
    const wasPaused = troubles.some(
      (one) => one.kind === 'pause' && one.startMs <= startMs && last.startMs <= one.endMs,
    )
    const isOverlap = !(last.endMs <= startMs)
    if (isOverlap && isCalm(history, Math.min(last.abortMs ?? startMs, startMs), startMs))
      yield [kind === 'whileLeader' ? 'all-ended' : 'exclusive', `${kind} overlaps`, startMs]
    if (isLock && ((isOverlap && !wasPaused && !(last.abortMs <= startMs)) || token <= last.token))
      yield ['exclusive', `${kind} has two holders`, startMs]
    const isLate = kind !== 'withLock' && startMs > movableMs(last, scopes) + 1_000
    if (isLate && isCalm(history, last.abortMs ?? last.endMs, startMs))
      yield ['job-moves', `${kind} moves late`, startMs]
  }
  for (const { kind, name } of plan.jobs) {
    const { length } = scopes.filter(
      (run) => run.name === name && run.startMs <= restMs && !(run.endMs < restMs),
    )
    if (length !== 1) yield ['job-moves', `${kind} runs ${length} times at rest`, restMs]
  }
}

function* judgeCloses(history) {
  const { processes, scopes, calls } = history
  for (const self of processes) {
    const { pid, closingMs, closedMs } = self
    const isDue = (call) => call.startMs < closingMs || typeof call.result === 'number'
    const saved = calls.findLast(
      (call) => call.self === self && call.step.kind === 'save' && isDue(call),
    )
    const successor = processes.slice(processes.indexOf(self) + 1).find((next) => next.pid === pid)
    if (successor?.restored < saved?.id) yield ['durable', 'a save is lost', closedMs]
    const isOrdered = (id, at) =>
      self.inbox.slice(0, at).every((old) => calls[old].self !== calls[id].self || old < id)
    if (!self.inbox.every(isOrdered)) yield ['in-order', 'deliver', closedMs]
    if (closedMs === undefined || !isCalm(history, closingMs, closedMs)) continue
    if (self.storeClosedMs - self.storeClosingMs > 4_000)
      yield ['quick-close', 'of the store', closingMs]
    const isLocked = ({ kind }) => kind === 'withLock' || kind === 'singleton'
    if (scopes.some((run) => run.self === self && isLocked(run) && run.endMs > self.storeClosedMs))
      yield ['all-ended', 'a job outlives store.close()', closingMs]
    if (closedMs - closingMs > 4_000) yield ['quick-close', 'over 4 s', closingMs]
    for (const run of scopes.filter(
      (run) => run.self === self && run.isAwaitedByClose && !(run.endMs <= closedMs),
    ))
      yield ['all-ended', `${run.kind} outlives close()`, closedMs]
  }
  // A clean-up of many round trips takes a second, and the notice of a slow close is then true.
  const isTrueNotice = ({ text, atMs }) =>
    scopes.some(
      ({ self, kind, startMs, endMs }) =>
        JOBS.has(kind) &&
        text.startsWith(`node ${self.pid} is closing`) &&
        startMs < atMs &&
        endMs > atMs - RELEASE_MS,
    )
  const unexpected = history.warnings.filter(
    (one) => isCalm(history, one.atMs) && !isTrueNotice(one),
  )
  for (const { text, atMs } of unexpected)
    yield ['no-warning', text.replace(/\d+/g, 'N').slice(0, 90), atMs]
}

function* judgeData({ calls, entries, maps, defects, restMs }) {
  for (const defect of defects) yield ['recovers', `${defect} at rest`, restMs]
  const ofKind = (...kinds) => calls.filter(({ step }) => kinds.includes(step.kind))
  const latest = new Map()
  for (const call of ofKind('put', 'delete').filter(({ result }) => result?.revision)) {
    const last = latest.get(call.self)
    if (call.result.revision < last?.result.revision)
      yield ['write-order', `${nameOf(last.step)} is late`, last.endMs]
    latest.set(call.self, call)
  }
  const updates = ofKind('update').filter(({ startMs }) => startMs < restMs)
  const confirmedBy = (ms) =>
    updates.filter(({ result, endMs }) => result?.revision && endMs < ms).length
  for (const { result, error, startMs, endMs } of ofKind('get'))
    if (endMs && !error && result !== 'cancelled' && (result?.value ?? 0) < confirmedBy(startMs))
      yield ['store-state', 'a read misses a write', endMs]
  const count = entries.find(({ key }) => key === 'count')?.value ?? 0
  if (count < confirmedBy(restMs) || count > updates.length)
    yield ['store-state', 'the count is wrong', restMs]
  if (entries.some(({ lease }) => lease !== undefined))
    yield ['store-state', 'a key outlives its lease', restMs]
  if (new Set(maps).size > 1) yield ['maps-agree', 'they differ at rest', restMs]
}

function* judgeWatches({ calls, processes, watches, entries, restMs }, plan) {
  if (!plan.hasWatches) return
  const all = watches[0].changes
  const hasGap = ({ changes }) =>
    changes.some((change, at) => at < all.length && change !== all[at])
  if (processes.some(hasGap) || watches.some(({ changes }) => changes.length !== all.length))
    yield ['watches', 'they differ', restMs]
  const puts = calls.filter(
    ({ step, result, endMs }) => step.kind === 'put' && result?.revision && endMs < restMs,
  )
  if (puts.some(({ result }) => !all.includes(`${result.revision} put key`)))
    yield ['watches', 'a put is missing', restMs]
  const listed = JSON.stringify(entries.map(({ key, value }) => [key, value]))
  if (watches.some(({ watched }) => JSON.stringify([...watched].toSorted()) !== listed))
    yield ['watches', 'a map differs from the listing', restMs]
}

/** Returns each symptom of a history as `[check, text, time]`. */
export function judge(history, plan) {
  const judges = [
    judgeCalls,
    judgeJobs,
    judgeCloses,
    judgeData,
    judgeWatches,
    judgeFeeds,
  ]
  const ofNodes = plan.faults ? WAIT_JUDGES : CALM_JUDGES
  return (plan.nodes ? ofNodes : judges).flatMap((one) => [...one(history, plan)])
}
