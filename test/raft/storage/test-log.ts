/** A storage in a folder in memory, on virtual time, and what its handler has learnt. */
import { ENTRY_KIND, encodeEntries } from '../../../src/raft/consensus/log/entries.ts'
import type { EntryBlock, Index } from '../../../src/raft/consensus/raft/raft-log.ts'
import type { LogWrite, SavedState } from '../../../src/raft/consensus/log/saved-state.ts'
import type { ClusterError } from '../../../src/common/model/cluster-error.ts'
import type { MemoryFolder } from './memory-folder.ts'
import type { Storage } from '../../../src/raft/consensus/log/storage.ts'
import type { VirtualTimeScheduler } from 'rxjs'
import { RaftLog } from '../../../src/raft/consensus/raft/raft-log.ts'
import { crc32 } from 'node:zlib'
import { logStorage } from '../../../src/raft/storage/log-storage.ts'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'

/** Where the numbers of storages come from: each one gets others. */
const random = seededRandom(1)

/** One process with an open log. */
export class TestLog {
  readonly storage: Storage
  readonly written: number[] = []
  readonly full: boolean[] = []
  saved: SavedState | undefined
  error: ClusterError | undefined
  readonly #scheduler: VirtualTimeScheduler
  #number = 0
  /** The log as its writes have left it. */
  #log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))

  constructor(
    folder: MemoryFolder,
    scheduler: VirtualTimeScheduler,
    { segmentBytes = 4_096, memoryBytesMax = 1_000_000, group = 'g', pid = 1 } = {},
  ) {
    this.#scheduler = scheduler
    this.storage = logStorage(folder.open(), { scheduler, random }, crc32, { segmentBytes })
    this.storage.open({ group, pid }, memoryBytesMax, {
      opened: (saved) => {
        this.saved = saved
        this.#log = new RaftLog(saved.log.last, saved.log.membership)
      },
      written: (number) => this.written.push(number),
      fullChanged: (isFull) => this.full.push(isFull),
      failed: (error) => (this.error = error),
    })
  }

  /** Lets time pass; Infinity: until nothing is left to do. */
  run(ms = Infinity): this {
    this.#scheduler.maxFrames = ms === Infinity ? Infinity : this.#scheduler.frame + ms
    this.#scheduler.flush()
    return this
  }

  /** Writes entries behind those that are there, or other changes. */
  write(changes: Partial<LogWrite>): number {
    const number = ++this.#number
    const { truncateFrom, blocks = [] } = changes
    if (truncateFrom !== undefined) this.#log.truncateFrom(truncateFrom)
    const previousTerm = blocks.length === 0 ? 0 : this.#log.last.term
    for (const block of blocks) this.#log.append(block)
    this.storage.write({
      number,
      term: 1,
      votedFor: undefined,
      isRestart: false,
      truncateFrom,
      previousTerm,
      recovering: undefined,
      blocks,
      last: this.#log.last,
      ...changes,
    })
    return number
  }

  /** Returns the blocks from an entry on. */
  read(from: Index, bytesMax = Infinity): readonly EntryBlock[] {
    let found: readonly EntryBlock[] | undefined
    this.storage.read(from, bytesMax, (blocks) => (found = blocks))
    this.run()
    return found ?? []
  }

  close(): void {
    this.storage.close(() => undefined)
    this.run()
  }
}

/** Returns a block whose entries have the text. */
export function blockOf(first: Index, text: string, count = 1, term = 1): EntryBlock {
  const payload = new TextEncoder().encode(text)
  const entries = Array.from({ length: count }, () => ({ kind: ENTRY_KIND.command, payload }))
  return { term, first, count, bytes: encodeEntries(entries) }
}
