/** Chooses among the providers of one service. */
import { RingQueue } from '../../base/ring-queue.ts'
import type { Pid } from '../../model/pid.ts'
import type { RecordOwner } from '../directory/record.ts'

/** A provider that fails at once would otherwise always have the fewest pending calls. */
export const PENALTY_MS = 100

/** One provider, as one caller sees it. */
export class Offer {
  readonly owner: RecordOwner
  readonly concurrency: number
  pending = 0
  /** Whether it has just refused a call: other callers fill it, or it is draining. */
  isRefusing = false
  /** When it was chosen last, as a count of choices. Zero or less before the first. */
  turn: number
  readonly #failedAtMs = new RingQueue<number>()

  constructor(owner: RecordOwner, concurrency: number, turn: number) {
    this.owner = owner
    this.concurrency = concurrency
    this.turn = turn
  }

  failed(nowMs: number): void {
    this.load(() => nowMs)
    this.#failedAtMs.push(nowMs)
  }

  /** Returns the pending calls, and those that have failed within `PENALTY_MS`. */
  load(nowMs: () => number): number {
    const failed = this.#failedAtMs
    const sinceMs = failed.length > 0 ? nowMs() - PENALTY_MS : 0
    while ((failed.at(0) ?? Infinity) <= sinceMs) failed.shift()
    return this.pending + failed.length
  }
}

/** Returns the usable offer with the least load; ties rotate. */
export function leastPending(
  offers: Iterable<Offer>,
  isUsable: (offer: Offer) => boolean,
  nowMs: () => number,
): Offer | undefined {
  let best: Offer | undefined
  let bestLoad = Infinity
  let lastTurn = 0
  for (const offer of offers) {
    lastTurn = Math.max(lastTurn, offer.turn)
    if (offer.pending >= offer.concurrency || !isUsable(offer)) continue
    const load = offer.load(nowMs)
    if (best !== undefined && (load - bestLoad || offer.turn - best.turn) >= 0) continue
    best = offer
    bestLoad = load
  }
  if (best !== undefined) best.turn = lastTurn + 1
  return best
}

/** Returns the owner of a key by rendezvous hashing. The formula is part of the protocol. */
export function ownerOfKey(key: string, pids: Iterable<Pid>): Pid | undefined {
  let hash = 0x811c9dc5
  for (const byte of Buffer.from(key)) hash = Math.imul(hash ^ byte, 0x01000193)
  let best: Pid | undefined
  let bestScore = -1
  for (const pid of pids) {
    // `fmix32` is a bijection, so two pids never tie.
    const score = fmix32(hash ^ fmix32(pid))
    if (score < bestScore) continue
    best = pid
    bestScore = score
  }
  return best
}

/** The finalizer of MurmurHash3. */
function fmix32(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}
