/**
 * The in-memory log of a replica. It knows the term of every entry, and holds the bytes of the
 * latest entries.
 */
import type { Membership, Voters } from './membership.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'

/**
 * The memory overhead of a block besides its bytes: the block object and its typed array. Measured
 * on Node.js 20.
 */
const BLOCK_OVERHEAD_BYTES = 256

/** A Raft term. Each term has at most one leader. Terms are numbered from 1. */
export type Term = number
/** The position of an entry in the log. Entries are numbered from 1. */
export type Index = number

/**
 * A block: a batch of consecutive entries that a leader has appended together. It is encoded once,
 * and the leader's file, the message and the follower's file all use those bytes.
 *
 * A log has either all entries of a block or none, so two logs are compared at the last entry of a
 * block.
 */
export interface EntryBlock {
  readonly term: Term
  /** The index of its first entry. */
  readonly first: Index
  /** The number of its entries, at least 1. */
  readonly count: number
  /** The new membership, if the block is a single membership entry. */
  readonly membership?: Membership
  readonly bytes: Uint8Array
}

/** Returns the index of the last entry of a block. */
export function lastIndexOf({ first, count }: EntryBlock): Index {
  return first + count - 1
}

/**
 * The index and term of an entry. They identify the entry and all entries before it (thesis,
 * section 3.5).
 */
export interface LogPosition {
  readonly index: Index
  readonly term: Term
}

/**
 * Returns whether a log that ends at `a` is at least as up-to-date as a log that ends at `b`
 * (thesis, section 3.6.1).
 */
export function isAsNew(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index)
}

/** A run of entries with the same term, from `first` up to the start of the next run. */
interface TermRun {
  readonly term: Term
  readonly first: Index
}

/**
 * A membership and the index of its entry. It takes effect as soon as the entry is appended
 * (thesis, section 4.1).
 */
interface MembershipChange {
  readonly index: Index
  readonly membership: Membership
}

/**
 * The entries after `base`, of which the latest blocks are in memory.
 *
 *     base.index <= durableIndex <= last.index
 *     the blocks in memory are consecutive, and end with the last entry
 */
export class RaftLog {
  /** Every entry up to here is on the disk, or in a snapshot there. */
  durableIndex = 0
  /** The memory that the blocks take, with their overhead. */
  bytesInMemory = 0
  #base: LogPosition = { index: 0, term: 0 }
  #runs: TermRun[] = []
  #changes: MembershipChange[] = []
  #blocks = new RingQueue<EntryBlock>()
  #lastIndex: Index = 0

  /** @param membership the membership in force at `base` */
  constructor(base: LogPosition, membership: Membership) {
    this.restart(base, membership)
  }

  /** The position just before the first entry: the last compacted entry, or index 0 in term 0. */
  get base(): LogPosition {
    return this.#base
  }

  /** The last entry, or `base` if the log is empty. */
  get last(): LogPosition {
    return { index: this.#lastIndex, term: this.#runs.at(-1)?.term ?? this.#base.term }
  }

  /** The latest membership, committed or not. */
  get membership(): Membership {
    return (this.#changes.at(-1) as MembershipChange).membership
  }

  /** The index of the latest membership entry, or of `base` if that entry was compacted. */
  get membershipIndex(): Index {
    return (this.#changes.at(-1) as MembershipChange).index
  }

  /** The memberships that the entries after `base` contain. */
  get laterMemberships(): readonly Membership[] {
    return this.#changes.slice(1).map(({ membership }) => membership)
  }

  /** Returns the membership that is in force at `index`. */
  membershipAt(index: Index): Membership {
    const change = this.#changes.findLast((one) => one.index <= index)
    return (change ?? (this.#changes[0] as MembershipChange)).membership
  }

  /**
   * Returns the latest voters that are certainly committed. A change of voters begins only after
   * all earlier changes are committed, so the voters before the last change are safe even if a
   * restart has lost the commit index.
   */
  committedVoters(commitIndex: Index): Voters {
    for (let at = this.#changes.length - 1; at > 0; at--) {
      const { index, membership } = this.#changes[at] as MembershipChange
      const before = (this.#changes[at - 1] as MembershipChange).membership
      if (index <= commitIndex) break
      if (!areSameVoters(before, membership)) return before
    }
    return this.membership
  }

  /**
   * Discards all entries, and restarts the log after `base`, such as the last entry of a snapshot.
   */
  restart(base: LogPosition, membership: Membership): void {
    this.#base = base
    this.#lastIndex = base.index
    this.durableIndex = base.index
    this.#runs = []
    this.#changes = [{ index: base.index, membership }]
    this.#blocks = new RingQueue()
    this.bytesInMemory = 0
  }

  /**
   * Discards the entries up to `index`, which a snapshot includes. `index` must be the last entry
   * of a block.
   */
  compactTo(index: Index): void {
    const term = this.termAt(index)
    if (term === undefined || index <= this.#base.index) return
    const membership = this.membershipAt(index)
    const later = this.#changes.filter((change) => change.index > index)
    this.#changes = [{ index, membership }, ...later]
    // Keep the run that contains the next entry, even if it begins before the new base.
    while ((this.#runs[1]?.first ?? Infinity) <= index + 1) this.#runs.shift()
    if (index === this.#lastIndex) this.#runs = []
    this.release(index, 0)
    this.#base = { index, term }
    this.durableIndex = Math.max(this.durableIndex, index)
  }

  /** Returns the term of an entry; undefined before the base and after the last entry. */
  termAt(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term
    if (index < this.#base.index || index > this.#lastIndex) return undefined
    return this.#runs.findLast(({ first }) => first <= index)?.term
  }

  /** Appends a block after the last entry. */
  append(block: EntryBlock): void {
    if (this.#runs.at(-1)?.term !== block.term) {
      this.#runs.push({ term: block.term, first: block.first })
    }
    const { membership } = block
    if (membership !== undefined) this.#changes.push({ index: block.first, membership })
    this.#blocks.push(block)
    this.bytesInMemory += memoryOf(block)
    this.#lastIndex = lastIndexOf(block)
  }

  /**
   * Removes the entry at `index` and all later entries. `index` must be the first entry of a block.
   */
  truncateFrom(index: Index): void {
    while ((this.#runs.at(-1)?.first ?? 0) >= index) this.#runs.pop()
    while (this.#changes.length > 1 && (this.#changes.at(-1)?.index ?? 0) >= index) {
      this.#changes.pop()
    }
    while ((this.#blocks.at(this.#blocks.length - 1)?.first ?? 0) >= index) {
      this.bytesInMemory -= memoryOf(this.#blocks.pop() as EntryBlock)
    }
    this.#lastIndex = index - 1
    this.durableIndex = Math.min(this.durableIndex, index - 1)
  }

  /**
   * Returns the highest index, up to `index`, whose entry has at most this term. If a leader and a
   * follower conflict at `index`, their logs cannot match beyond the returned index (thesis,
   * section 3.5).
   */
  lastIndexWithTerm(index: Index, term: Term): Index {
    let end = Math.min(index, this.#lastIndex)
    for (let run = this.#runs.length - 1; run >= 0; run--) {
      const { first, term: termOfRun } = this.#runs[run] as TermRun
      if (first > end) continue
      if (termOfRun <= term) return end
      end = first - 1
    }
    return this.#base.index
  }

  /**
   * Returns blocks, starting with the one that holds `index`: up to `bytesMax` bytes, but at least
   * one block. Returns undefined if the first block is not in memory.
   */
  blocksFrom(index: Index, bytesMax: number): readonly EntryBlock[] | undefined {
    if (index > this.#lastIndex) return []
    const from = this.#blockAt(index)
    if (from < 0) return undefined
    const blocks: EntryBlock[] = []
    for (let at = from, bytes = 0; at < this.#blocks.length; at++) {
      const block = this.#blocks.at(at) as EntryBlock
      bytes += block.bytes.length
      if (bytes > bytesMax && at > from) break
      blocks.push(block)
    }
    return blocks
  }

  /**
   * Evicts the oldest blocks from memory until the rest take at most `bytesMax`. Blocks after
   * `index` are never evicted.
   */
  release(index: Index, bytesMax: number): void {
    while (this.bytesInMemory > bytesMax) {
      const block = this.#blocks.at(0)
      if (block === undefined || lastIndexOf(block) > index) break
      this.bytesInMemory -= memoryOf(block)
      this.#blocks.shift()
    }
  }

  /** Returns the position in `#blocks` of the block that holds an entry, or -1. */
  #blockAt(index: Index): number {
    let low = 0
    let high = this.#blocks.length - 1
    while (low <= high) {
      const middle = (low + high) >> 1
      const block = this.#blocks.at(middle) as EntryBlock
      if (block.first > index) high = middle - 1
      else if (lastIndexOf(block) < index) low = middle + 1
      else return middle
    }
    return -1
  }
}

function memoryOf({ bytes }: EntryBlock): number {
  return bytes.length + BLOCK_OVERHEAD_BYTES
}

function areSameVoters(a: Voters, b: Voters): boolean {
  return `${a.voters}` === `${b.voters}` && `${a.outgoing}` === `${b.outgoing}`
}
