/** Judges the results of `whenPublished` in a run with faults. */
import { judgeComparisons } from './caches.js'
import { separates } from './wait-faults.js'

/** How long falses may outlast their fault. */
const RECOVERY_MS = 30_000
/** Above the time in which two nodes connect again after a fault. */
const RETURN_MS = 10_000
/** Above the time until a publisher's next call, which reports an orderly close. */
const NEXT_CALL_MS = 3_000
/** Above the time from a new link until its records are in. */
const SYNC_MS = 500
/** The earliest time at which a silent member on a bus is forgotten. */
const FORGOTTEN_MS = 18_000
/** The default of `maxStallMs`. */
const MAX_STALL_MS = 300_000

const isFault = ({ kind }) => kind !== 'close'
const keepsMessages = ({ hasMaxStall }) => hasMaxStall

/** Returns whether a listener has heard anything from the publisher of a wait by its end. */
function isKnown({ heard }, { self, endMs }) {
  return heard.some(({ pid, atMs }) => pid === self.pid && atMs >= self.startMs && atMs <= endMs)
}

/** Returns the faults that have kept two processes apart at this time, or shortly before it. */
function faultsBetween({ troubles }, one, other, atMs) {
  const isBetween = (fault) =>
    fault.kind === 'outage' ||
    fault.self === one ||
    fault.self === other ||
    separates(fault, one.pid, other.pid)
  return troubles
    .filter(isBetween)
    .filter(({ startMs, endMs }) => startMs <= atMs && atMs <= endMs + RECOVERY_MS)
}

/** Returns the limit of the manual that excuses a listener which the publisher has never reached. */
function limitOfUnknown(wait, { self: to, readyMs }, faults, falses, { network }) {
  const [{ kind, startMs }] = faults
  if (readyMs > startMs && readyMs < faults.at(-1).endMs + RETURN_MS)
    return '`ready` covers only the publishers that are in reach'
  if (network === 'lazy') return undefined
  if (!wait.self.hasMet(to, wait.startMs - SYNC_MS))
    return 'a node knows only the peers that it has met'
  if (network === 'members' && kind !== 'outage' && wait.firstMs > startMs + FORGOTTEN_MS)
    return 'a node that was forgotten before the first message does not count'
  if (network === 'mesh' && falses.length > 0)
    return 'a peer that is lost before its listeners are known counts only for the first messages'
}

/** Returns the limit of the manual that excuses a lost listener, once a false has reported it. */
function limitAfterFalse(wait, listener, message, faults, history, plan) {
  const { self: from, peers, isAlone, startMs } = wait
  const { self: to, heard } = listener
  const outage = faults.findLast(({ kind }) => kind === 'outage')
  const isPeer = peers.has(to.node.pid)
  if (startMs < outage?.endMs) return undefined
  if (plan.network === 'members' && outage === faults.at(-1) && isPeer) return undefined
  if (!keepsMessages(plan) || !isKnown(listener, wait))
    return 'after a false, a lost listener no longer counts'
  if (isPeer || isAlone) return undefined
  const arrives = heard.some(({ pid, number }) => pid === from.pid && number === message.number)
  const hasEnded = ({ crashedMs, closingMs }) => (crashedMs ?? closingMs) < history.restMs
  if (arrives || hasEnded(from) || hasEnded(to))
    return 'a listener that has left `peers` gets its messages only after a true'
}

/** Returns the limit of the manual that lets a wait be true although a listener lacks a message. */
function limitOfTrue(wait, listener, message, history, plan) {
  const faults = faultsBetween(history, wait.self, listener.self, wait.startMs)
  if (!faults.some(({ endMs }) => wait.startMs < endMs + RETURN_MS)) return undefined
  const falses = history.waits
    .slice(0, wait.place)
    .filter(
      ({ self, isTrue, endMs }) => self === wait.self && !isTrue && endMs >= faults[0].startMs,
    )
  const limit = isKnown(listener, wait)
    ? undefined
    : limitOfUnknown(wait, listener, faults, falses, plan)
  if (limit !== undefined || !falses.some(({ kind }) => kind === wait.kind)) return limit
  return limitAfterFalse(wait, listener, message, faults, history, plan)
}

/** Notes each limit that applies in `history.limits`. */
function* judgeTrues(history, plan) {
  history.limits = new Set()
  for (const listener of history.listeners) {
    const { self, kind, readyMs, heard } = listener
    const placeOf = new Map(heard.map(({ pid, number }, place) => [`${pid} ${number}`, place]))
    for (const wait of history.waits) {
      if (!wait.isTrue || wait.kind !== kind) continue
      if ((self.crashedMs ?? self.closingMs) <= wait.endMs) continue
      const isMissing = ({ number, atMs }) =>
        atMs > readyMs && !(placeOf.get(`${wait.self.pid} ${number}`) < wait.counts.get(listener))
      const message = wait.sent.find(isMissing)
      if (message === undefined) continue
      const limit = limitOfTrue(wait, listener, message, history, plan)
      if (limit !== undefined) history.limits.add(limit)
      else {
        const fault = faultsBetween(history, wait.self, self, wait.endMs).at(-1)?.kind ?? 'no fault'
        yield ['trusted', `whenPublished is true, but a message is missing (${fault})`, wait.endMs]
      }
    }
  }
}

/** Returns whether a fault explains a false. */
function explains(trouble, wait, history, plan) {
  const { kind, self, startMs, endMs } = trouble
  if (startMs > wait.endMs) return false
  const meetsFault = (one) =>
    isFault(one) && one.startMs <= endMs && endMs <= one.endMs + RECOVERY_MS
  if (kind === 'close' && !history.troubles.some(meetsFault))
    return wait.startMs <= (self.closedMs ?? Infinity) + NEXT_CALL_MS
  if (wait.startMs <= endMs + RECOVERY_MS) return true
  if (!['crash', 'vanish', 'close'].includes(kind)) return false

  const leftMs = wait.self.departures.get(self.node.pid)
  if (wait.startMs <= leftMs + RECOVERY_MS) return true
  const isPeer = wait.peers.has(self.node.pid)
  // A first search cannot tell that this peer has ended, except where NATS says that it is absent.
  if (wait.isInSearch && isPeer && (plan.network !== 'lazy' || kind === 'vanish')) return true
  const isKept = keepsMessages(plan) && wait.startMs < endMs + MAX_STALL_MS + RECOVERY_MS
  return isKept && (isPeer || wait.isAlone)
}

function* judgeFalses(history, plan) {
  for (const wait of history.waits) {
    const { self, isTrue, startMs, endMs } = wait
    if (isTrue || self.closingMs <= endMs) continue
    if (history.troubles.some((one) => explains(one, wait, history, plan))) continue
    const last = history.troubles.findLast((one) => one.startMs <= endMs)
    const text = last === undefined ? 'without a cause' : `long after the last fault (${last.kind})`
    yield ['false-ends', `whenPublished is false ${text}`, startMs]
  }
}

function* judgeEnds({ processes, restMs }) {
  for (const { openWaits, crashedMs } of processes)
    if (openWaits > 0 && crashedMs === undefined) yield ['settles', 'a wait is still open', restMs]
}

const judgeCaches = (history, plan) => judgeComparisons(history, keepsMessages(plan))

export const WAIT_JUDGES = [judgeTrues, judgeFalses, judgeEnds, judgeCaches]
