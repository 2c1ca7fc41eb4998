/** The application of a calm plan: servers and scripts that send numbered messages of every kind. */
import * as rx from 'rx-cluster'
import { connectStore, fileStorage, openStore } from 'rx-cluster/raft'
import { lastValueFrom, of, tap, toArray } from 'rxjs'
import { startCache } from './caches.js'
import { KINDS } from './stalls.js'

const isAnything = () => true
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const topicOf = (name, retain) => rx.defineTopic({ name, value: isAnything, retain })

export const TOPICS = {
  created: topicOf('created'),
  deleted: topicOf('deleted'),
  lines: topicOf('lines', 100),
  latest: topicOf('latest', 1),
}
const Echo = rx.defineRequest({ name: 'echo', request: isAnything, reply: isAnything })
const Twice = rx.defineStream({ name: 'twice', request: isAnything, value: isAnything })
const Online = rx.definePresence({ name: 'online', value: isAnything })
const STORE = { group: 'store', members: [1] }
const PADDING = 'x'.repeat(900)
/** Socket.IO and NestJS have no callback `ready`. */
const INTEGRATION_READY_MS = 2_000
/** The longest time that a node's first lookup of listeners takes. */
const SEARCH_MS_MAX = 15_000

/** Each call goes to node 1, which stays to the end. */
const CALLS = {
  deliver: ({ node }, msg) => node.deliver({ pid: 1, msg }),
  request: ({ node }, msg) => rx.request(node, rx.oneOf(), Echo, msg),
  observe: ({ node }, msg) => rx.observe(node, rx.oneOf(), Twice, msg).pipe(toArray()),
  put: (self, msg) => (self.store ??= connectStore(self.node, STORE)).put(`${self.pid}`, msg),
}

/** Adds a listener to the history. A slow process spends time on each message of a topic. */
function addListener(self, kind, readyMs) {
  const { world, listeners } = self.history
  const listener = { self, kind, readyMs, startMs: world.nowMs, heard: [], gaps: [] }
  listeners.push(listener)
  function hear([pid, number], replayed) {
    listener.heard.push({ pid, number, replayed, place: self.heardCount++, atMs: world.nowMs })
    self.history.heardMs = world.nowMs
    // Socket.IO serves its own clients within `emit`, where slow work would be a stall.
    if (kind in TOPICS || (kind === 'broadcast' && pid !== self.pid)) self.work()
  }
  return {
    hear,
    ready: () => (listener.readyMs = world.nowMs),
    missed: (gap) => listener.gaps.push({ ...gap, atMs: world.nowMs }),
  }
}

function listenTo(self, kind, pattern) {
  const { hear, ...options } = addListener(self, kind)
  const messages = self.rx.listen(self.node, TOPICS[kind], pattern, options)
  messages.subscribe(({ msg, replayed }) => hear(msg, replayed))
}

function startServer(self, kinds) {
  const { node, history } = self
  for (const kind of kinds) {
    if (kind in TOPICS) listenTo(self, kind, '*.*')
    if (TOPICS[kind]?.retain)
      (self.maps[kind] = rx.retainedMap(node, TOPICS[kind], '*.*')).subscribe()
    if (kind === 'track') rx.presenceList(node, Online).subscribe((all) => (self.entries = all))
    if (!(kind in KINDS)) continue
    const { hear, missed } = addListener(self, kind, history.world.nowMs + INTEGRATION_READY_MS)
    self.integrations[kind] = KINDS[kind](self, hear, missed)
  }
  if (self.pid !== 1) return
  const { hear } = addListener(self, 'deliver', 0)
  node.inbox.subscribe(({ msg }) => hear(msg))
  rx.handle(node, Echo, ({ msg }) => of(msg), { offer: true }).subscribe()
  rx.serve(node, Twice, ({ msg }) => [msg, msg]).subscribe()
  if (kinds.includes('put'))
    self.store = openStore(node, { ...STORE, storage: fileStorage('store') })
}

/** Sends one message. Returns an Observable if it has an outcome. */
function send(self, kind) {
  const { node, pid, sent, history } = self
  const number = sent.length
  const value = [pid, number, PADDING]
  // With `retain: 1`, a listener skips the older of two publishers' writes of one subject.
  const subject = `${kind === 'latest' ? pid : 'all'}.${number % 3}`
  sent.push({ kind, number, subject, atMs: history.world.nowMs })
  if (kind in CALLS) return CALLS[kind](self, value)
  if (kind in TOPICS) return void rx.publishOne(node, TOPICS[kind], subject, value)
  if (kind === 'track')
    return void of(value)
      .pipe(rx.track(node, Online, subject))
      .subscribe()
  const [emit] = (self.integrations[kind] ??= KINDS[kind](self))
  const result = emit(value)
  return kind === 'event' ? result : undefined
}

/** Sends the kinds of a burst by turns. */
function sendBurst(self, { kinds, count }) {
  const { world, calls } = self.history
  for (const kind of Array.from({ length: count }, () => kinds).flat()) {
    if (kind === 'deliver' && self.pid === 1) continue
    const result = send(self, kind)
    if (result === undefined) continue
    const call = { id: calls.length, self, step: { kind }, scope: { kind: 'burst' } }
    calls.push(Object.assign(call, { startMs: world.nowMs }))
    const outcome = lastValueFrom(result, { defaultValue: undefined })
      .catch(({ code, message }) => Object.assign(call, { error: code ?? message, message }))
      .then(() => (call.endMs = world.nowMs))
    self.outcomes.push(outcome)
  }
}

/** Calls `whenPublished`, and notes how much each listener has heard at its result. */
async function waitForListeners(self, kind) {
  const { world, listeners, waits } = self.history
  const sent = self.sent.filter((one) => one.kind === kind)
  const result = self.rx.whenPublished(self.node, TOPICS[kind], { timeoutMs: Infinity })
  const note = (isTrue) => {
    const counts = new Map(listeners.map((one) => [one, one.heard.length]))
    waits.push({ self, kind, sent, isTrue, counts, atMs: world.nowMs })
  }
  await lastValueFrom(result.pipe(tap(note)))
}

/** Publishes and waits until the run is quiet, and goes on after a false, as a server does. */
async function keepPublishing(self, { kind, count, everyMs, isSerial, timeoutMs, atMs = 0 }) {
  const { node, history } = self
  const { world, listeners, waits } = history
  if (atMs > world.nowMs) await sleep(atMs - world.nowMs)
  const firstMs = world.nowMs
  let hasSearched = false
  async function publishAndWait() {
    for (let left = count; left > 0; left--) send(self, kind)
    const wait = {
      self,
      kind,
      sent: self.sent.slice(-count),
      startMs: world.nowMs,
      firstMs,
      isInSearch: !hasSearched,
      peers: new Set(node.peers.value.keys()),
      isAlone: [...node.links.value.values()].every(({ state }) => state !== 'up'),
    }
    function note(isTrue) {
      const counts = new Map(listeners.map((one) => [one, one.heard.length]))
      waits.push({ ...wait, isTrue, counts, endMs: world.nowMs, place: waits.length })
      // The first search for listeners goes on after a wait has timed out.
      const hasTimedOut = world.nowMs >= wait.startMs + timeoutMs
      hasSearched ||= !hasTimedOut || world.nowMs > firstMs + SEARCH_MS_MAX
      self.openWaits--
    }
    self.openWaits++
    await lastValueFrom(self.rx.whenPublished(node, TOPICS[kind], { timeoutMs }).pipe(tap(note)))
  }
  while (!history.isQuiet && !node.isClosing) {
    const waiting = publishAndWait()
    if (isSerial) await waiting
    await sleep(everyMs)
  }
}

export async function closeProcess(self) {
  const { world } = self.history
  self.closingMs = world.nowMs
  await self.integrations.event?.[1]()
  await self.node.close()
  self.closedMs = world.nowMs
}

/** Runs a process from the moment in which its node has joined. */
export async function runProcess(self, { isServer, isLeaving, steps }, plan) {
  const { kinds, hasWaits, hasCaches } = plan
  const { world, deadLetters } = self.history
  self.node.deadLetters.subscribe(({ reason, envelope }) => {
    deadLetters.push({ self, reason, to: envelope.pid, atMs: world.nowMs })
  })
  if (isServer) startServer(self, kinds)
  if (isServer && hasCaches) startCache(self)
  for (const step of steps) {
    if (step.afterMs > 0) await sleep(step.afterMs)
    if (step.everyMs) void keepPublishing(self, step)
    else if (step.pattern) listenTo(self, step.kind, step.pattern)
    else sendBurst(self, step)
    const plain = step.kinds?.filter((kind) => kind in TOPICS && !TOPICS[kind].retain) ?? []
    if (hasWaits) self.outcomes.push(...plain.map((kind) => waitForListeners(self, kind)))
  }
  if (self.outcomes.length > 0) await Promise.all(self.outcomes)
  if (isLeaving) await closeProcess(self)
}
