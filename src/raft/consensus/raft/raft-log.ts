/** The log of a replica: the term of every entry, and the latest entries themselves. */
import type { Membership, Voters } from './membership.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'

/** What a block takes besides its bytes: its object, and those of its array. Measured on Node.js 20. */
const BLOCK_OVERHEAD_BYTES = 256

/** A Raft term. Each term has at most one leader. Terms are numbered from 1. */
export type Term = number
/** The position of an entry in the log. Entries are numbered from 1. */
export type Index = number

/**
 * Consecutive entries that a leader has appended in one turn. They are encoded once: the file of
 * the leader, the message to a follower and the file of the follower have the same bytes.
 *
 * Every log has either all entries of a block or none of them. A position is therefore compared by
 * the last entry of a block.
 */
export interface EntryBlock {
  readonly term: Term
  /** The index of its first entry. */
  readonly first: Index
  /** The number of its entries, at least 1. */
  readonly count: number
  /** Where its only entry changes the membership. */
  readonly membership?: Membership
  readonly bytes: Uint8Array
}

/** Returns the index of the last entry of a block. */
export function lastIndexOf({ first, count }: EntryBlock): Index {
  return first + count - 1
}

/** The position of an entry. It identifies the entry and all entries before it (thesis, 3.5). */
export interface LogPosition {
  readonly index: Index
  readonly term: Term
}

/** Returns whether a log that ends at `a` is as new as one that ends at `b` (thesis, 3.6.1). */
export function isAsNew(a: LogPosition, b: LogPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index)
}

/** Entries of one term, from `first` to the entry before the next run. */
interface TermRun {
  readonly term: Term
  readonly first: Index
}

/** The membership from an entry on. It is in force once the entry is appended (thesis, 4.1). */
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

  /** @param membership that of the base */
  constructor(base: LogPosition, membership: Membership) {
    this.restart(base, membership)
  }

  /** The entry before the first one: 0 of term 0, or one that a snapshot contains. */
  get base(): LogPosition {
    return this.#base
  }

  /** The last entry; the base where there is none. */
  get last(): LogPosition {
    return { index: this.#lastIndex, term: this.#runs.at(-1)?.term ?? this.#base.term }
  }

  /** The latest membership, committed or not. */
  get membership(): Membership {
    return (this.#changes.at(-1) as MembershipChange).membership
  }

  /** The entry that has brought the latest membership. */
  get membershipIndex(): Index {
    return (this.#changes.at(-1) as MembershipChange).index
  }

  /** The memberships that its entries bring, without that of the base. */
  get laterMemberships(): readonly Membership[] {
    return this.#changes.slice(1).map(({ membership }) => membership)
  }

  /** Returns the membership that is in force up to an entry of this log. */
  membershipAt(index: Index): Membership {
    const change = this.#changes.findLast((one) => one.index <= index)
    return (change ?? (this.#changes[0] as MembershipChange)).membership
  }

  /**
   * Returns the latest voters that are committed for certain. A change of them begins once all
   * earlier ones are committed: so a restarted replica knows them without a commit index.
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

  /** Begins anew behind an entry that a snapshot contains. */
  restart(base: LogPosition, membership: Membership): void {
    this.#base = base
    this.#lastIndex = base.index
    this.durableIndex = base.index
    this.#runs = []
    this.#changes = [{ index: base.index, membership }]
    this.#blocks = new RingQueue()
    this.bytesInMemory = 0
  }

  /** Forgets the entries up to `index`, which a snapshot contains: the last one of a block. */
  compactTo(index: Index): void {
    const term = this.termAt(index)
    if (term === undefined || index <= this.#base.index) return
    const membership = this.membershipAt(index)
    const later = this.#changes.filter((change) => change.index > index)
    this.#changes = [{ index, membership }, ...later]
    // The run that has the next entry stays, although it begins before the base.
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

  /** Appends a block behind the last entry. */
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

  /** Removes the entry at `index`, the first one of a block, and all entries behind it. */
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
   * Returns the last index up to `index` whose entry has at most this term. A leader and a follower
   * that disagree at `index` agree at the earliest there (thesis, section 3.5).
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
   * Returns the blocks from the one that holds `index` on: at least one, and no more than
   * `bytesMax`. Returns undefined where the first of them is not in memory.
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

  /** Forgets the oldest blocks up to `index` until those in memory take at most `bytesMax`. */
  release(index: Index, bytesMax: number): void {
    while (this.bytesInMemory > bytesMax) {
      const block = this.#blocks.at(0)
      if (block === undefined || lastIndexOf(block) > index) break
      this.bytesInMemory -= memoryOf(block)
      this.#blocks.shift()
    }
  }

  /** Returns the number of the block in memory that holds an entry, or -1. */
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
