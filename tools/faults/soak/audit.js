/**
 * Accounts for every envelope of a soak by the journals of both ends.
 *
 * Each must be delivered once, in order, or be dead with a true outcome. `not-delivered` is true if
 * no journal has a delivery; `unknown` if a fault that leaves doubt happened while the envelope was
 * in flight. What a killed process had in flight is dead with it: nothing that it sent later may
 * have arrived.
 */

/** Every tenth envelope is sent with `deliver`: its result is checked, too. */
export const DELIVER_EVERY = 10

/**
 * The faults that explain each reason of a dead letter, and the end that they have to hit. A peer
 * that removed the sender has forgotten what it was delivered, as if it had restarted.
 */
const CAUSES = {
  'queue-full': [{ kind: 'flood', end: 'from' }],
  'peer-removed': [{ kind: 'remove', end: 'to', leavesDoubt: true }],
  rejected: [{ kind: 'remove', end: 'from' }],
  'peer-restarted': [
    { kind: 'kill', end: 'to', leavesDoubt: true },
    { kind: 'remove', end: 'from', leavesDoubt: true },
  ],
}

/** How long after the end of a fault an envelope may still be sent into it. */
const AFTERMATH_MS = 5_000

/** Problems that are described; all are counted. */
const PROBLEMS_MAX = 50
/** Events of a link that are shown with a problem. */
const EVENTS_MAX = 6

const DELIVERED = 1
const DEAD = 2
const UNKNOWN = 4
const RECEIPT = 8
const FAILED = 16
const FAILED_UNKNOWN = 32

const CODES = { NOT_DELIVERED: FAILED, DELIVERY_UNKNOWN: FAILED | FAILED_UNKNOWN }

/** What one incarnation sent to one pid. */
class Stream {
  sent = 0
  /** What is known of each envelope, by sequence number. */
  states = new Uint8Array(1_024)
  /** The highest sequence number that each incarnation of the receiver was delivered. */
  highest = new Map()
  /** Sequence numbers and the times when they were sent, at most ten for a second. */
  times = []

  constructor(from, incarnation, to) {
    this.from = from
    this.incarnation = incarnation
    this.to = to
  }

  mark(sequence, state) {
    if (sequence >= this.states.length) {
      const larger = new Uint8Array(Math.max(sequence + 1, 2 * this.states.length))
      larger.set(this.states)
      this.states = larger
    }
    this.states[sequence] |= state
  }

  sentMs(sequence) {
    return this.times.findLast(([first]) => first <= sequence)?.[1]
  }
}

export class Audit {
  problems = []
  #streams = new Map()
  /** The last events of each node that concern one other, by both pids. */
  #events = new Map()
  #faults = []
  #killed = new Set()
  /** Of each incarnation whose journal ends with the error of a `deliver`: that envelope. */
  #lastFailed = new Map()
  #wrong = { lost: 0, duplicated: 0, reordered: 0, unaccounted: 0 }
  delivered = 0

  /** The number of envelopes that were found to be wrong so far. */
  get wrong() {
    return Object.values(this.#wrong).reduce((sum, count) => sum + count)
  }

  /**
   * Adds a fault when it begins.
   *
   * @returns a function that ends it
   */
  fault(kind, pid, startMs) {
    const fault = { kind, pid, startMs, endMs: Infinity }
    this.#faults.push(fault)
    return (endMs) => (fault.endMs = endMs)
  }

  /** Adds that an incarnation was killed: what it had in flight is gone. */
  killed(pid, incarnation) {
    this.#killed.add(`${pid}.${incarnation}`)
  }

  /** Adds an entry of the journal of one incarnation: its fields as texts. */
  entry(pid, incarnation, [what, other, ...fields]) {
    const [a, b, c, d] = fields
    const writer = `${pid}.${incarnation}`
    this.#lastFailed.delete(writer)
    if (what === 'sent') this.#sent(this.#stream(pid, incarnation, Number(other)), +a, +b, +c)
    else if (what === 'delivered') {
      const stream = this.#stream(Number(other), Number(a), pid)
      this.#delivered(stream, incarnation, Number(b), Number(c), d === '1')
    } else if (what === 'dead') {
      this.#dead(this.#stream(pid, incarnation, Number(other)), Number(a), fields.slice(1))
    } else if (what === 'event') this.#event(`${pid}>${other}`, Number(a), fields.slice(1))
    else {
      const state = what === 'receipt' ? RECEIPT : CODES[b]
      const stream = this.#stream(pid, incarnation, Number(other))
      if (state === undefined) this.#report('unaccounted', stream, Number(a), `failed with ${b}`)
      else stream.mark(Number(a), state)
      if (state & FAILED) this.#lastFailed.set(writer, { stream, sequence: Number(a), state })
    }
  }

  /** Counts something wrong that concerns no single envelope. */
  report(problem) {
    this.#wrong.unaccounted++
    this.#add(problem)
  }

  /** Describes the last events of a link, as both ends saw them. */
  linkEvents(from, to) {
    return [
      [from, to],
      [to, from],
    ].flatMap(([at, other]) => {
      const events = this.#events.get(`${at}>${other}`)
      return events === undefined ? [] : [`  seen by ${at}: ${events.join(', ')}`]
    })
  }

  /** Checks all envelopes once every journal has been read to its end. @returns the totals */
  close() {
    const totals = { sent: 0, delivered: 0, dead: 0 }
    // The error of a `deliver` precedes its dead letter, and a kill can fall between the two.
    for (const [writer, { stream, sequence, state }] of this.#lastFailed)
      if (this.#killed.has(writer))
        stream.mark(sequence, state & FAILED_UNKNOWN ? DEAD | UNKNOWN : DEAD)
    for (const stream of this.#streams.values()) this.#settle(stream, totals)
    return { ...totals, ...this.#wrong }
  }

  #stream(from, incarnation, to) {
    const key = `${from}.${incarnation}>${to}`
    let stream = this.#streams.get(key)
    if (stream === undefined) {
      stream = new Stream(from, incarnation, to)
      this.#streams.set(key, stream)
    }
    return stream
  }

  #event(key, ms, words) {
    const events = this.#events.get(key) ?? []
    events.push(`${seconds(ms)} ${words.join(' ')}`)
    this.#events.set(key, events.slice(-EVENTS_MAX))
  }

  #sent(stream, first, count, ms) {
    stream.sent = first + count
    if (ms - (stream.times.at(-1)?.[1] ?? -Infinity) >= 100) stream.times.push([first, ms])
  }

  #delivered(stream, incarnation, sequence, ms, isIntact) {
    this.delivered++
    const highest = stream.highest.get(incarnation) ?? -1
    if (stream.states[sequence] & DELIVERED)
      this.#report('duplicated', stream, sequence, `delivered again at ${seconds(ms)}`)
    else if (sequence < highest)
      this.#report('reordered', stream, sequence, `delivered after ${highest} at ${seconds(ms)}`)
    if (!isIntact) this.#report('unaccounted', stream, sequence, `damaged at ${seconds(ms)}`)
    stream.mark(sequence, DELIVERED)
    stream.highest.set(incarnation, Math.max(highest, sequence))
  }

  #dead(stream, sequence, [reason, outcome, sentMs, ms]) {
    const isUnknown = outcome === 'unknown'
    if (stream.states[sequence] & DEAD) this.#report('unaccounted', stream, sequence, 'dead twice')
    if (!this.#isExplained(stream, reason, isUnknown, Number(sentMs), Number(ms))) {
      const what = `${outcome} (${reason}) at ${seconds(ms)}, and no fault explains it`
      this.#report('unaccounted', stream, sequence, what)
    }
    stream.mark(sequence, isUnknown ? DEAD | UNKNOWN : DEAD)
  }

  #isExplained(stream, reason, isUnknown, sentMs, deadMs) {
    const causes = (CAUSES[reason] ?? []).filter(({ leavesDoubt }) => leavesDoubt || !isUnknown)
    return causes.some((cause) =>
      this.#faults.some(
        ({ kind, pid, startMs, endMs }) =>
          kind === cause.kind &&
          pid === stream[cause.end] &&
          startMs <= deadMs &&
          sentMs <= endMs + AFTERMATH_MS,
      ),
    )
  }

  #settle(stream, totals) {
    const highest = Math.max(-1, ...stream.highest.values())
    const isKilled = this.#killed.has(`${stream.from}.${stream.incarnation}`)
    totals.sent += stream.sent
    for (let sequence = 0; sequence < stream.sent; sequence++) {
      const state = stream.states[sequence] ?? 0
      const isDelivered = (state & DELIVERED) !== 0
      const isGone = state === 0 && isKilled && sequence > highest
      if (isDelivered) totals.delivered++
      else if (state & DEAD || isGone) totals.dead++
      else this.#report('lost', stream, sequence, 'neither delivered nor dead')
      const isPromised = sequence % DELIVER_EVERY === DELIVER_EVERY - 1
      const contradiction = contradictionOf(state, isPromised && !isKilled)
      if (contradiction !== undefined) this.#report('unaccounted', stream, sequence, contradiction)
    }
    for (let sequence = stream.sent; sequence < stream.states.length; sequence++)
      if (stream.states[sequence] !== 0)
        this.#report('unaccounted', stream, sequence, 'was never sent')
  }

  #report(kind, stream, sequence, what) {
    this.#wrong[kind]++
    if (this.problems.length >= PROBLEMS_MAX) return
    const { from, incarnation, to } = stream
    const sentMs = stream.sentMs(sequence)
    const envelope = `envelope ${sequence} of ${from} (incarnation ${incarnation}) to ${to}`
    const sent = sentMs === undefined ? '' : `, sent at ${seconds(sentMs)}`
    this.#add(`${kind}: ${envelope}${sent}: ${what}; ${this.#before(stream, sentMs ?? Infinity)}`)
    for (const line of this.linkEvents(from, to)) this.#add(line)
  }

  #add(problem) {
    if (this.problems.length < PROBLEMS_MAX) this.problems.push(problem)
  }

  /** Describes the last fault of either end before a time. */
  #before({ from, to }, ms) {
    const hits = ({ pid, startMs }) => (pid === from || pid === to) && startMs <= ms
    const fault = this.#faults.findLast(hits)
    if (fault === undefined) return 'no fault before it'
    return `the fault before it: ${fault.kind} of ${fault.pid} at ${seconds(fault.startMs)}`
  }
}

/** @returns what the sender knows wrongly about an envelope */
function contradictionOf(state, isPromised) {
  const isDelivered = (state & DELIVERED) !== 0
  const isDead = (state & DEAD) !== 0
  const isUnknown = (state & UNKNOWN) !== 0
  if (isDelivered && isDead && !isUnknown) return 'not-delivered, and it was delivered'
  if (state & RECEIPT && (!isDelivered || isDead)) return 'has a receipt, and was not delivered'
  if (state & FAILED && (!isDead || isUnknown !== ((state & FAILED_UNKNOWN) !== 0)))
    return 'the error of deliver differs from its dead letter'
  if (isPromised && !(state & (RECEIPT | FAILED))) return 'deliver neither completed nor failed'
  return undefined
}

function seconds(ms) {
  return `${(ms / 1_000).toFixed(1)} s`
}
