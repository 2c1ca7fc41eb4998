/**
 * One log on a simulated disk that loses power, flips bits and kills its process at random moments.
 * After each start the log has everything that was acknowledged, or knows that it has not.
 */
import { isAsNew, lastIndexOf } from '../../../src/raft/consensus/raft/raft-log.ts'
import type { EntryBlock, Index, LogPosition } from '../../../src/raft/consensus/raft/raft-log.ts'
import { type Random, seededRandom } from '../../../src/common/base/seeded-random.ts'
import { VirtualClock, runWork } from '../../../src/testing/simulation/time/virtual-clock.ts'
import { DiskCalls } from '../../../src/testing/simulation/disk/disk-calls.ts'
import type { LogState } from '../../../src/raft/storage/log-writer.ts'
import { ProcessFiles } from '../../../src/testing/simulation/disk/process-files.ts'
import type { LogWrite, SavedState } from '../../../src/raft/consensus/log/saved-state.ts'
import type { SimDisk } from '../../../src/testing/simulation/disk/sim-disk.ts'
import { SimDisks } from '../../../src/testing/simulation/disk/sim-disk.ts'
import { SnapshotEncoder } from '../../../src/raft/consensus/log/snapshot-bytes.ts'
import type { Storage } from '../../../src/raft/consensus/log/storage.ts'
import { VirtualScheduler } from '../../../src/testing/simulation/time/virtual-scheduler.ts'
import { blockOf } from './test-log.ts'
import { crc32 } from 'node:zlib'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'
import type { logStorage } from '../../../src/raft/storage/log-storage.ts'

const STARTS = 12
/** What a replica keeps in memory: the rest is read from the disk. */
const MEMORY_BYTES = 300

/** A log after one of its writes. */
interface Version extends LogState {
  /** Those behind the snapshot that the log began with, or all of them. */
  readonly blocks: readonly EntryBlock[]
}

const EMPTY: Version = {
  term: 0,
  votedFor: undefined,
  recovering: undefined,
  last: { index: 0, term: 0 },
  blocks: [],
}

/** Describes the blocks behind an entry. */
function describeBlocks(blocks: readonly EntryBlock[], base: Index): string {
  const later = blocks.filter(({ first }) => first > base)
  return later.map(({ term, first, bytes }) => `${term}/${first}+${bytes.at(-1)}`).join()
}

/** A promise that a log has broken. */
export class PowerFailure extends Error {
  /** The starts and writes until then. */
  readonly events: number

  constructor(cause: Error, seed: number, events: number) {
    super(`${cause.message} (seed ${seed})`, { cause })
    this.events = events
  }
}

/** Runs one log over several starts. @throws PowerFailure where it breaks a promise */
export function powerRun(create: typeof logStorage, seed: number): void {
  const run = new PowerRun(create, seed)
  try {
    for (let start = 0; start < STARTS; start++) run.live()
  } catch (error) {
    throw new PowerFailure(error as Error, seed, run.events)
  }
}

class PowerRun {
  events = 0
  readonly #create: typeof logStorage
  readonly #random: Random
  readonly #clock = new VirtualClock()
  readonly #disk: SimDisk
  /** The entry before the first one. */
  #base: LogPosition = EMPTY.last
  /** What the disk may have: the acknowledged version, and those that were written after it. */
  #versions: readonly Version[] = [EMPTY]
  /** The last entry of the snapshot that the disk has, and of one that it may have. */
  #snapshots: readonly Index[] = [0]
  /** How often bits of the disk change: seldom in most runs, because that excuses much. */
  readonly #flipShare: number
  /** Whether a bit of the disk has changed. It may show later, when the page cache is lost. */
  #isFlipped = false
  /** Whether the log was not opened since. */
  #isUnnoticed = false

  constructor(create: typeof logStorage, seed: number) {
    this.#create = create
    this.#random = seededRandom(seed)
    this.#flipShare = seed % 3 === 0 ? 0.5 : 0.05
    this.#disk = new SimDisks(this.#clock, seed).of(1)
  }

  /** Starts a process, lets it write for a while, and kills it or the machine. */
  live(): void {
    this.events++
    const calls = new DiskCalls({ receive: runWork }, this.#clock, this.#disk)
    const environment = { scheduler: new VirtualScheduler(this.#clock), random: this.#random }
    const files = new ProcessFiles(calls)
    const storage = this.#create(files, environment, crc32, { segmentBytes: 1_024 })
    let saved: SavedState | undefined
    let acknowledged = 0
    const hasSyncError = this.#random() < 0.1
    storage.open({ group: 'g', pid: 1 }, MEMORY_BYTES, {
      opened: (found) => (saved = found),
      written: (number) => {
        this.#versions = this.#versions.slice(number - acknowledged)
        acknowledged = number
      },
      fullChanged: () => undefined,
      failed: (error) => {
        if (!hasSyncError) throw error
      },
    })
    // The process may end before it has opened the log, above all where it finds damage.
    const interruptedShare = this.#isFlipped ? 0.5 : 0.2
    const openMs = this.#random() < interruptedShare ? 2 * this.#random() : 1_000
    this.#run(openMs, () => saved !== undefined)
    if (saved !== undefined) {
      this.#check(storage, saved)
      if (hasSyncError) this.#disk.fail()
      if (this.#random() < 0.7) storage.plan(8_192)
      this.#write(storage)
    }
    calls.processDied()
    if (this.#random() < 0.3) return
    this.#disk.losePower()
    // A second one could hit what proves the first, before the log has saved what it knows.
    if (this.#random() >= this.#flipShare || this.#isUnnoticed) return
    this.#disk.flip()
    this.#isFlipped = this.#isUnnoticed = true
  }

  #run(ms: number, isDone: () => boolean = () => false): void {
    const untilMs = this.#clock.nowMs + ms
    while (!isDone() && this.#clock.step(untilMs)) continue
  }

  /** Compares the log with what it may have. */
  #check(storage: Storage, saved: SavedState): void {
    this.#isUnnoticed = false
    const { term, votedFor, log, recovering, snapshot } = saved
    const base = log.base.index
    if (!this.#isFlipped && !this.#snapshots.includes(snapshot?.last.index ?? 0)) {
      throw new Error(`a snapshot of ${this.#snapshots[0]} is lost`)
    }
    this.#snapshots = [snapshot?.last.index ?? 0]
    if (base > (snapshot?.last.index ?? 0)) throw new Error('entries are missing')
    const blocks: EntryBlock[] = []
    for (
      let next = base + 1;
      next <= log.last.index;
      next = lastIndexOf(blocks.at(-1) as EntryBlock) + 1
    ) {
      let isRead = false
      storage.read(next, 500, (found) => {
        blocks.push(...found)
        isRead = found.length > 0
      })
      this.#run(1_000, () => isRead)
      if (!isRead) throw new Error(`entry ${next} of ${log.last.index} cannot be read`)
    }
    const [acknowledged = EMPTY] = this.#versions
    const text = describeBlocks(blocks, base)
    const found = this.#versions.find(
      (version) =>
        describeBlocks(version.blocks, base) === text &&
        version.last.index === log.last.index &&
        version.term === term &&
        version.votedFor === votedFor &&
        (version.recovering === undefined) === (recovering === undefined),
    )
    if (found === undefined) {
      if (!this.#isFlipped) throw new Error('an intact log has not what was written')
      if (recovering === undefined) throw new Error('a damaged log does not know it')
      // A snapshot may have more than what is lost.
      const isKept = [recovering, log.last].some((last) => isAsNew(last, acknowledged.last))
      if (!isKept) throw new Error('a promise is forgotten')
      const isSameTerm = term === acknowledged.term && votedFor === acknowledged.votedFor
      if (term < acknowledged.term || (term === acknowledged.term && !isSameTerm)) {
        throw new Error('a vote is forgotten')
      }
    }
    this.#base = log.base
    this.#versions = [found ?? { term, votedFor, recovering, last: log.last, blocks }]
  }

  /** Writes entries, truncations, terms and votes until the process ends, at any moment. */
  #write(storage: Storage): void {
    const writes = Math.floor(12 * this.#random())
    for (let number = 1; number <= writes; number++) {
      const version = this.#versions.at(-1) as Version
      const { write, next } = this.#change(version)
      this.#versions = [...this.#versions, next]
      storage.write({ ...write, number })
      this.events++
      if (this.#random() < 0.1 && !this.#snapshot(storage, number)) return
      const pause = this.#random()
      if (pause < 0.6) this.#run(pause < 0.1 ? 120 : 2 * pause)
    }
  }

  /**
   * Replaces the snapshot: by one of this log, or by that of a leader, behind which the log begins.
   *
   * @returns false if the process ends meanwhile
   */
  #snapshot(storage: Storage, number: number): boolean {
    this.#run(1_000, () => this.#versions.length === 1)
    const [version = EMPTY] = this.#versions
    const isOfLeader = this.#random() < 0.3
    const { index, term } = version.last
    if (index === 0 || this.#versions.length > 1) return true
    const last = isOfLeader ? { index: index + 7, term: term + 1 } : version.last
    const [former = 0] = this.#snapshots
    const encoder = new SnapshotEncoder(crc32)
    const head = encoder.head({ id: number, last, membership: membershipOf([1]) })
    const parts = [head, ...encoder.part(new Uint8Array(700)), encoder.end()]
    let offset = 0
    for (const part of parts) {
      storage.writeSnapshot(offset, [part], () => undefined)
      offset += part.length
    }
    let isDone = false
    storage.finishSnapshot((snapshot) => (isDone = snapshot !== undefined))
    const later = isOfLeader ? { ...version, last, blocks: [] } : version
    this.#snapshots = [former, last.index]
    this.#versions = [version, later]
    this.#run(this.#random() < 0.2 ? 3 * this.#random() : 1_000, () => isDone)
    if (!isDone) return false
    this.#snapshots = [last.index]
    this.#versions = [later]
    const isThorough = this.#random() < 0.5
    storage.compact(isOfLeader || isThorough ? last.index : former)
    if (isThorough) storage.shrink(() => undefined)
    return !isOfLeader || this.#restart(storage, number + 1, later)
  }

  /** Writes the first record of a log that begins behind the snapshot; the process ends then. */
  #restart(storage: Storage, number: number, version: Version): false {
    const nothing = { truncateFrom: undefined, previousTerm: 0, blocks: [] }
    this.#versions = [version, version]
    storage.write({ ...version, ...nothing, isRestart: true, number })
    this.#run(3 * this.#random())
    return false
  }

  #change(version: Version): { write: Omit<LogWrite, 'number'>; next: Version } {
    let { term, votedFor, blocks } = version
    // Without entries, the log ends with its snapshot.
    const base = blocks.length === 0 ? version.last : this.#base
    let truncateFrom: number | undefined
    if (this.#random() < 0.3) {
      term++
      votedFor = Math.floor(3 * this.#random()) || undefined
      const [snapshot = 0] = this.#snapshots
      const uncommitted = blocks.filter(({ first }) => first > snapshot)
      if (this.#random() < 0.6)
        truncateFrom = uncommitted[Math.floor(this.#random() * uncommitted.length)]?.first
    }
    if (truncateFrom !== undefined) {
      blocks = blocks.filter(({ first }) => first < (truncateFrom ?? 0))
    }
    const before = blocks.at(-1)
    const added: EntryBlock[] = []
    const addedMin = truncateFrom === undefined ? 0 : 1
    while (added.length < addedMin || this.#random() < 0.6) {
      const latest = added.at(-1) ?? blocks.at(-1)
      const text = String.fromCharCode(97 + 25 * this.#random()).repeat(1 + 60 * this.#random())
      const first = latest === undefined ? base.index + 1 : lastIndexOf(latest) + 1
      added.push(blockOf(first, text, 1 + Math.floor(2 * this.#random()), term))
    }
    blocks = [...blocks, ...added]
    const latest = blocks.at(-1)
    const last = latest === undefined ? base : { index: lastIndexOf(latest), term: latest.term }
    const state = { term, votedFor, recovering: version.recovering, last }
    const previousTerm = added.length === 0 ? 0 : (before?.term ?? base.term)
    const change = { isRestart: false, truncateFrom, previousTerm, blocks: added }
    return { write: { ...state, ...change }, next: { ...state, blocks } }
  }
}
