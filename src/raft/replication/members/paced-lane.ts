/**
 * Sends the messages of a replica to one peer, in order, and no faster than the link carries them.
 *
 * A transport delivers a frame whole, and batches what is waiting into one frame. On a narrow link
 * the receiver would receive nothing for many seconds, and assume that the leader is dead. So only
 * a window of bytes is in flight, small enough to cross the link in a fraction of the election
 * timeout. A larger message is sent in pieces. Delivery receipts open the window and measure the
 * link, as in LEDBAT (RFC 6817).
 *
 * No fixed window would do: one that suits a narrow link leaves a long, fast link idle. And
 * receipts alone cannot size it, because a queue on the link looks just like a longer link. So from
 * time to time the lane lets the link drain, and times one small message, the probe. Any time that
 * a receipt takes beyond the probe's time is queueing delay. See src/raft/README.md.
 */
import type { Fields } from '../../../common/base/fields.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'

const WINDOW = { minBytes: 4 * 1024, firstBytes: 16 * 1024, growthMax: 4 } as const
/**
 * A message with less data than this can serve as a probe, because its time shows the round trip
 * and not the bandwidth.
 */
const SMALL_BYTES = 512
const ROUND_TRIPS_KEPT = 4
/** Messages that are posted within this time, the resolution of timers, may share a frame. */
const BURST_MS = 1
/** On a high-latency link, a full window is sent in this many bursts, each with its own receipt. */
const BURSTS = 4
/** Durations, as multiples of the election timeout. */
const TIMEOUTS = {
  /** The delay that the window may add to a round trip. */
  queueing: 1 / 4,
  /**
   * The round-trip time from which a window is split into bursts. A faster link idles for under 6%
   * of the time even if its window is one frame.
   */
  longLink: 1 / 64,
  measureEvery: 2,
  /**
   * The interval between probes on a steady link. It is long, because a probe leaves a busy link
   * idle for two round trips.
   */
  measureSteadyEvery: 20,
  /** A window that goes unused for this long shrinks again, because the link may have changed. */
  provenFor: 5,
  /** Queued messages are dropped as stale once their link has been silent for this long. */
  stuck: 10,
} as const

/** The dependencies and callbacks of a `PacedLane`. */
export interface LaneSetup {
  readonly electionTimeoutMs: number
  readonly windowBytesMax: number
  nowMs(): number
  schedule(work: () => void, delayMs: number): { unsubscribe(): void }
  /**
   * Sends a message.
   * @param done requests a receipt. It is called with false if the message becomes a dead letter
   */
  post(msg: Fields, done?: (isDelivered: boolean) => void): void
  /**
   * Returns a function that cuts the next piece off a message, or undefined if the message cannot
   * be split. That function returns undefined after the last piece.
   */
  split(msg: Fields): ((bytesMax: number) => Parcel | undefined) | undefined
  /** Called when the peer acknowledges data while a long backlog is being sent. */
  onMoved(): void
}

/** A message, and the size of its data. */
export interface Parcel {
  readonly msg: Fields
  readonly bytes: number
}

interface Waiting {
  parcel: Parcel
  /** Whether this is a heartbeat. A new heartbeat replaces one that is last in the queue. */
  readonly isHeartbeat: boolean
  nextPiece?: ReturnType<LaneSetup['split']>
}

/**
 * Messages that are sent together. They may share a frame, so only their last receipt shows the
 * link's speed.
 */
interface Burst {
  readonly atMs: number
  /** The bytes that the burst's receipts cover. */
  bytes: number
  /** The bytes of the burst, plus the earlier bytes that still await a receipt. */
  loadBytes: number
  receipts: number
}

/**
 * The paced send queue for one peer, which lasts until the link goes down. The invariants in the
 * field comments hold between tasks, while the lane is open.
 */
export class PacedLane {
  /**
   * The measured round-trip time. It is 0 until the second probe, because the first may include the
   * startup of a process.
   */
  roundTripMs = 0
  readonly #setup: LaneSetup
  /**
   * The waiting messages. Invariant: while one waits, a receipt or `#nextBurst` is pending, which
   * will flush the queue.
   */
  readonly #queue = new RingQueue<Waiting>()
  /**
   * The round-trip times of the latest probes. Invariant: if there are at least two, `roundTripMs`
   * is the shortest.
   */
  readonly #roundTrips: number[] = []
  /** How long a receipt takes without queueing delay. */
  #baseMs = 0
  /**
   * Whether the lane is forcing a probe. Data then waits until the link has drained and a probe has
   * crossed it alone.
   */
  #isProbing = false
  /** Half the window at the last probe. If the window falls below it, the link needs a new probe. */
  #steadyBytes = 0
  /** Whether the latest probes agree with each other, and with the receipts since then. */
  #isSettled = false
  /**
   * The send window: data is sent while fewer bytes than this await a receipt. Invariant: it is
   * either `WINDOW.firstBytes`, or between `WINDOW.minBytes` and `windowBytesMax`. If those two
   * conflict, the maximum applies.
   */
  #windowBytes: number = WINDOW.firstBytes
  /** The largest window that the link has proved able to carry in the current period. */
  #provenBytes = 0
  #periodMs: number
  /** The bytes that pending receipts cover. Invariant: 0 if no receipt is pending. */
  #awaitedBytes = 0
  /** The bytes sent since the last request for a receipt. The next receipt covers them. */
  #untrackedBytes = 0
  /** The number of pending receipts. Invariant: it includes those of `#burst`. */
  #receipts = 0
  #burst = burstAt(-Infinity)
  /** When a burst most recently got its final receipt. */
  #arrivedMs = -Infinity
  #nextBurst: { unsubscribe(): void } | undefined
  #measuredMs = -Infinity
  /** When the queue was last empty, and when it last made progress. */
  #emptyMs = 0
  #movedMs = 0
  /**
   * The callback to run once the queue is empty. Invariant: it is set only while a message waits.
   */
  #whenEmpty: ((windowBytes: number) => void) | undefined
  #isSending = false
  #isClosed = false

  constructor(setup: LaneSetup) {
    this.#setup = setup
    this.#periodMs = setup.nowMs()
  }

  send(parcel: Parcel, isHeartbeat: boolean, nowMs: number = this.#setup.nowMs()): void {
    const queue = this.#queue
    if (queue.length > 0 && nowMs >= this.#movedMs + this.#ms('stuck')) queue.drain()
    const { length } = queue
    if (length === 0) this.#emptyMs = this.#movedMs = nowMs
    const last = length > 0 ? queue.at(length - 1) : undefined
    if (isHeartbeat && last?.isHeartbeat) last.parcel = parcel
    else queue.push({ parcel, isHeartbeat })
    this.#flush(nowMs)
  }

  /** Runs `work` once the queue is empty. A later call replaces the pending `work`. */
  whenEmpty(work: (windowBytes: number) => void): void {
    this.#whenEmpty = work
    this.#flush(this.#setup.nowMs())
  }

  /** Drops the waiting messages. */
  close(): void {
    this.#isClosed = true
    this.#nextBurst?.unsubscribe()
    this.#queue.drain()
  }

  /** For tests: yields a description of each violated invariant. */
  *violations(): Iterable<string> {
    if (this.#isClosed) return
    const isEmpty = this.#queue.length === 0
    const { windowBytesMax } = this.#setup
    const leastBytes = Math.min(WINDOW.minBytes, windowBytesMax)
    const isInRange = this.#windowBytes >= leastBytes && this.#windowBytes <= windowBytesMax
    const shortestMs = this.#roundTrips.length < 2 ? 0 : Math.min(...this.#roundTrips)
    if (!isEmpty && this.#receipts === 0 && !this.#nextBurst) yield 'nothing will move a message'
    if (this.roundTripMs !== shortestMs) yield 'the round trip is not that of the probes'
    if (!isInRange && this.#windowBytes !== WINDOW.firstBytes) yield 'the window is out of range'
    if (this.#receipts === 0 && this.#awaitedBytes !== 0) yield 'it awaits bytes without a receipt'
    if (this.#burst.receipts > this.#receipts) yield 'a burst awaits a receipt that has come'
    if (isEmpty && this.#whenEmpty !== undefined) yield 'work waits although the queue is empty'
  }

  #flush(nowMs: number): void {
    if (this.#isSending || this.#isClosed) return
    this.#isSending = true
    if (nowMs >= this.#periodMs + this.#ms('provenFor')) {
      this.#windowBytes = Math.min(
        this.#windowBytes,
        Math.max(WINDOW.firstBytes, this.#provenBytes),
      )
      this.#provenBytes = 0
      this.#periodMs = nowMs
    }
    const queue = this.#queue
    for (let next = queue.at(0); next !== undefined; next = queue.at(0)) {
      const { msg, bytes } = next.parcel
      const windowBytes = this.#windowBytes
      const isProbing = this.#isProbing
      if (bytes > 0 && (isProbing ? this.#receipts > 0 : this.#awaitedBytes >= windowBytes)) break
      if (bytes > 0 && this.#awaitsNextBurst(nowMs)) break
      const wholeMax = isProbing ? SMALL_BYTES - 1 : windowBytes / 2
      if (bytes > wholeMax) next.nextPiece ??= this.#setup.split(msg)
      const pieceMax = isProbing ? SMALL_BYTES / 2 : Math.max(WINDOW.minBytes / 2, windowBytes / 4)
      const piece = next.nextPiece?.(Math.ceil(pieceMax))
      if (piece === undefined) queue.shift()
      if (piece !== undefined) this.#post(piece, true, nowMs)
      else if (next.nextPiece === undefined) this.#post(next.parcel, false, nowMs)
    }
    this.#isSending = false
    const work = this.#whenEmpty
    if (work === undefined || queue.length > 0) return
    this.#whenEmpty = undefined
    work(Math.ceil(this.#windowBytes))
  }

  /**
   * Returns whether a high-latency link's current burst is full, and if so schedules the next. The
   * receipts of one frame return together, so a window that is sent as one frame would leave the
   * link idle for a round trip.
   */
  #awaitsNextBurst(nowMs: number): boolean {
    const { atMs, bytes } = this.#burst
    const isFull = nowMs < atMs + BURST_MS && bytes >= this.#windowBytes / BURSTS
    if (!isFull || this.#baseMs < this.#ms('longLink')) return false
    this.#nextBurst ??= this.#setup.schedule(() => {
      this.#nextBurst = undefined
      this.#flush(this.#setup.nowMs())
    }, BURST_MS)
    return true
  }

  /**
   * Sends a message, and requests a receipt if one is needed. Few messages need one, because a
   * receipt also covers all earlier messages.
   */
  #post({ msg, bytes }: Parcel, isPiece: boolean, nowMs: number): void {
    const coveredBytes = this.#untrackedBytes + bytes
    const isDue =
      this.#roundTrips.length < 2 || nowMs >= this.#measuredMs + this.#ms('measureEvery')
    // While probing, accept a probe of any size, because `#flush` cannot split every message.
    const isProbe = this.#receipts === 0 && (this.#isProbing || (isDue && bytes < SMALL_BYTES))
    if (!isProbe && !isPiece && coveredBytes < this.#windowBytes / 4) {
      this.#untrackedBytes = coveredBytes
      this.#setup.post(msg)
      return
    }
    this.#receipts++
    if (nowMs >= this.#burst.atMs + BURST_MS) this.#burst = burstAt(nowMs)
    const burst = this.#burst
    burst.receipts++
    burst.bytes += coveredBytes
    // Leave out the bytes that were sent without a receipt. They may have arrived long ago, and
    // prove nothing about the link.
    burst.loadBytes = this.#awaitedBytes + bytes
    this.#untrackedBytes = 0
    this.#awaitedBytes += coveredBytes
    if (isProbe) this.#measuredMs = nowMs
    this.#setup.post(msg, (isDelivered) => {
      const endMs = this.#setup.nowMs()
      this.#awaitedBytes -= coveredBytes
      this.#receipts--
      if (this.#isClosed) return
      // Receipts arrive together, and the first one may have released the latest burst. These bytes
      // were then no longer ahead of that burst.
      const latest = this.#burst
      if (latest !== burst && endMs < latest.atMs + BURST_MS) latest.loadBytes -= coveredBytes
      const isLast = --burst.receipts === 0
      // Repeat a forced probe that was slow, because it may only have met a busy process.
      if (isProbe)
        this.#isProbing &&= isDelivered && this.#exceeds(endMs - nowMs, this.#roundTrips.at(-1))
      if (!isDelivered) this.#windowBytes = Math.min(this.#windowBytes, WINDOW.firstBytes)
      else if (isLast && isProbe) this.#onRoundTrip(endMs - nowMs)
      else if (isLast) this.#fitWindow(burst, endMs - nowMs, endMs - this.#arrivedMs)
      if (isLast) this.#arrivedMs = endMs
      const isLong = this.#queue.length > 0 && endMs >= this.#emptyMs + this.#ms('queueing')
      if (isDelivered) this.#movedMs = endMs
      this.#flush(endMs)
      if (isDelivered && isLong) this.#setup.onMoved()
    })
  }

  #onRoundTrip(tookMs: number): void {
    const all = this.#roundTrips
    if (all.push(tookMs) > ROUND_TRIPS_KEPT) all.shift()
    this.#baseMs = Math.min(...all.slice(-2))
    const shortestMs = Math.min(...all)
    if (all.length > 1) this.roundTripMs = shortestMs
    this.#isSettled = !this.#exceeds(tookMs, shortestMs)
    this.#steadyBytes = this.#windowBytes / 2
  }

  #exceeds(tookMs: number, usualMs = Infinity): boolean {
    return tookMs > usualMs + this.#ms('queueing') / 4
  }

  /**
   * Sets the window to the bytes that cross the link in one round trip plus the allowed queueing
   * delay.
   * @param gapMs the time between the receipts of the previous burst and of this one
   */
  #fitWindow({ bytes, loadBytes }: Burst, tookMs: number, gapMs: number): void {
    const allowedMs = this.#ms('queueing')
    if (this.#exceeds(this.#baseMs, tookMs)) this.#isSettled = false
    const baseMs = (this.#baseMs = Math.min(tookMs, this.#baseMs))
    const queuedMs = tookMs - baseMs
    // Grow the window if there is little queueing, because the link is then not full, whatever its
    // latency.
    const factor = Math.min(
      WINDOW.growthMax,
      Math.max((baseMs + allowedMs) / tookMs, allowedMs / 2 / queuedMs),
    )
    // Do not shrink below the speed at which this burst has crossed. Bursts that fill an empty link
    // queue behind each other even if the window is right.
    const bytesPerMs = factor < 1 ? bytes / Math.max(BURST_MS, Math.min(queuedMs, gapMs)) : 0
    const leastBytes = Math.min(this.#windowBytes, bytesPerMs * (baseMs + allowedMs))
    const fitting = Math.min(
      this.#setup.windowBytesMax,
      Math.max(WINDOW.minBytes, leastBytes, factor * loadBytes),
    )
    this.#provenBytes = Math.max(this.#provenBytes, fitting)
    this.#windowBytes = (factor < 1 ? Math.min : Math.max)(this.#windowBytes, fitting)
    // Consider a probe if the link is loaded and slow. Queueing looks like higher latency, and only
    // a probe on an empty link tells them apart.
    if (loadBytes < this.#windowBytes / 2 || tookMs < allowedMs / 2) return
    const isSteady = this.#isSettled && this.#windowBytes > WINDOW.minBytes
    const dueMs = this.#measuredMs + this.#ms(isSteady ? 'measureSteadyEvery' : 'measureEvery')
    this.#isProbing ||= this.#windowBytes < this.#steadyBytes || this.#setup.nowMs() >= dueMs
  }

  #ms(what: keyof typeof TIMEOUTS): number {
    return TIMEOUTS[what] * this.#setup.electionTimeoutMs
  }
}

function burstAt(atMs: number): Burst {
  return { atMs, bytes: 0, loadBytes: 0, receipts: 0 }
}
