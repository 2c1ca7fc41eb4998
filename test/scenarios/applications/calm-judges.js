/** Judges a run without a fault, in which every loss needs a cause. */
import { TOPICS } from './calm-application.js'

/** Far above the time that the bursts of a plan take to reach a listener that keeps up. */
const DELIVERY_MS = 5_000
/** A close warns after a second, and its search for listeners may have begun shortly before. */
const NOTICE_MS = 1_300
/** Above the time in which a publisher finds a listener, if the link is slow or the node is busy. */
const SEARCH_MS = 1_000

/** Returns whether a peer had begun to close by this time. */
function isClosing({ processes }, pid, atMs) {
  return processes.some((self) => self.pid === pid && self.closingMs <= atMs)
}

/** A listener completes when its node closes, so it may lack the end of what was sent. */
function* judgeListener({ self, kind, readyMs, heard }, from, { restMs }, plan) {
  const own = heard.filter(({ pid }) => pid === from.pid)
  const byNumber = new Map(own.map((one) => [one.number, one]))
  const due = from.sent.filter((one) => one.kind === kind && one.atMs > readyMs)
  const lost = due.find(({ number }) => !byNumber.has(number))
  if (lost !== undefined) {
    const isSlow = plan.nodes.some(({ pid, workMs }) => pid === self.pid && workMs)
    const isCutOff = self.closingMs < Math.min(restMs, isSlow ? Infinity : lost.atMs + DELIVERY_MS)
    if (own.some(({ number }) => number > lost.number)) yield 'a message is skipped'
    else if (!isCutOff) yield 'the last messages are lost'
  }
  if (byNumber.size < own.length) yield 'a message is repeated'
  if (own.some(({ number }, at) => number < own[at - 1]?.number)) yield 'messages are swapped'
  if (due.some(({ number }) => byNumber.get(number)?.replayed)) yield 'a live message is replayed'
}

function* judgeListeners(history, plan) {
  for (const listener of history.listeners) {
    const { self, kind, readyMs, startMs } = listener
    if (readyMs === undefined && self.closingMs >= history.restMs)
      yield ['all-arrive', `${kind}: a listener is never ready`, startMs]
    for (const from of history.processes)
      for (const text of judgeListener(listener, from, history, plan))
        yield ['all-arrive', `${kind}: ${text}`, startMs]
  }
}

/** After a true, each listener has all that was published while it listened. Only a close explains a false. */
function* judgeWaits({ waits }) {
  for (const { self: from, kind, sent, isTrue, counts, atMs } of waits) {
    const listeners = [...counts.keys()].filter((one) => one.kind === kind)
    if (!isTrue && !listeners.some(({ self }) => self.closingMs <= atMs))
      yield ['confirmed', 'whenPublished is false without a cause', atMs]
    for (const listener of isTrue ? listeners : []) {
      const { self, readyMs, heard } = listener
      const own = heard.slice(0, counts.get(listener)).filter(({ pid }) => pid === from.pid)
      const numbers = new Set(own.map(({ number }) => number))
      // A node that closes while the publisher still looks for listeners may never count as one.
      const wasMissed =
        own.length === 0 && self.closingMs < Math.min(atMs, sent[0].atMs + SEARCH_MS)
      const isDue = (one) => one.atMs > readyMs && !(one.atMs >= self.closingMs)
      if (!wasMissed && sent.some((one) => isDue(one) && !numbers.has(one.number)))
        yield ['confirmed', 'whenPublished is true, but a message is missing', atMs]
    }
  }
}

/** Returns the limit in "Order" of topics.md that lets a message pass an earlier one, if any does. */
function limitOfOrder(earlier, later, { isOwn }) {
  if (TOPICS[earlier].retain && !TOPICS[later].retain)
    return 'plain messages can pass retained ones'
  if (isOwn && TOPICS[later].retain) return "a node's own retained messages take no queue"
}

function* judgeOrder({ processes, listeners }) {
  for (const self of processes) {
    const own = listeners.filter((one) => one.self === self && one.kind in TOPICS)
    for (const from of processes) {
      const isDue = ({ pid, number }, { readyMs }) =>
        pid === from.pid && from.sent[number].atMs > readyMs
      const heard = own.flatMap((listener) => listener.heard.filter((one) => isDue(one, listener)))
      const latest = new Map()
      for (const { number } of heard.toSorted((one, other) => one.place - other.place)) {
        const { kind, atMs } = from.sent[number]
        latest.set(kind, number)
        for (const [other, passed] of latest) {
          if (passed > number && !limitOfOrder(kind, other, { isOwn: self === from }))
            yield ['one-order', `${other} passes ${kind}`, atMs]
        }
      }
    }
  }
}

/** Returns whether a warning only says that a close takes its time, and the run explains that. */
function isTrueNotice({ text, atMs }, { processes }, { nodes, slowLinks, network }) {
  if (!text.includes('is closing, and will wait')) return false
  if (/ for (peer \d|its messages)/.test(text))
    return slowLinks.length > 0 || nodes.some(({ workMs }) => workMs)
  // Without a roster, the search for listeners waits for a peer that has closed while it answered.
  const hasJustClosed = ({ closedMs }) => closedMs < atMs && closedMs > atMs - NOTICE_MS
  return network === 'lazy' && processes.some(hasJustClosed)
}

/** No event of a calm run explains a `missed`, or a failed call: node 1 serves them to the end. */
function* judgeReports(history, plan) {
  const { listeners, deadLetters, calls, warnings } = history
  for (const { kind, gaps } of listeners)
    for (const { reason, atMs } of gaps) yield ['explained', `missed of ${kind}: ${reason}`, atMs]
  for (const { reason, to, atMs } of deadLetters)
    if (!isClosing(history, to, atMs)) yield ['explained', `a dead letter: ${reason}`, atMs]
  for (const { step, error, message, startMs, endMs } of calls.filter(({ error }) => error)) {
    // An event goes to the service of every server, which is named after its pid.
    const server = Number(/"service-(\d+)"/.exec(message)?.[1])
    if (step.kind !== 'event' || !isClosing(history, server, endMs))
      yield ['explained', `${error} of ${step.kind}`, startMs]
  }
  for (const { text, atMs } of warnings.filter((one) => !isTrueNotice(one, history, plan)))
    yield ['no-warning', text.replace(/\d+/g, 'N').slice(0, 120), atMs]
}

function* judgeViews({ views, processes, restMs }) {
  const sentOf = ({ sent }, kind) => sent.filter((one) => one.kind === kind)
  const running = processes.filter(({ closingMs }) => closingMs >= restMs)
  const tracked = running.flatMap((self) => sentOf(self, 'track'))
  if (views.some(({ entries }) => entries && entries.length !== tracked.length))
    yield ['all-arrive', 'a presence is wrong at rest', restMs]
  const textOf = ({ maps }) => JSON.stringify(maps.map(([, values]) => [...values].toSorted()))
  if (new Set(views.map(textOf)).size > 1) yield ['maps-agree', 'they differ at rest', restMs]
  const values = new Map(views[0]?.maps).get('latest')
  const writes = processes.flatMap((self) => sentOf(self, 'latest'))
  for (const [subject, number] of new Map(writes.map((one) => [one.subject, one.number])))
    if (values?.get(subject)?.[1] !== number) yield ['maps-agree', 'a last write is lost', restMs]
}

export const CALM_JUDGES = [judgeListeners, judgeWaits, judgeOrder, judgeReports, judgeViews]
