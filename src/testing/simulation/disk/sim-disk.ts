/** The disk of a simulated process: its files, its page cache, and its faults. */
import type { Delay } from '../faults/fault.ts'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { type ByteRange, type SectorFate } from './sim-file.ts'
import { type FolderImage, SimFolder } from './sim-folder.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import { sampleDelayMs } from '../network/sample-delay.ts'

const SYNC: Delay = { kind: 'fixed', ms: 1 }
/**
 * The probability that an unsynced sector is torn (partly written) in a power failure. It does not
 * apply to failures that keep or lose everything.
 */
const TORN_SHARE = 0.1
/**
 * The initial interval between the disk snapshots kept for `rewind`. It doubles whenever there are
 * more than `IMAGES_MAX`.
 */
const IMAGE_INTERVAL_MS = 100
const IMAGES_MAX = 8

/** A range of bytes in a file, from `from` (inclusive) to `to` (exclusive). */
export interface DiskRange extends ByteRange {
  /** The name of the file. */
  readonly file: string
}

/** The clock that times the calls of a disk. */
export type DiskClock = Pick<VirtualClock, 'nowMs' | 'at'>

/** A simulated disk. It outlives the processes that use it. */
export class SimDisk {
  folder = new SimFolder()
  readonly random: Random
  /** The holder of the folder lock, if any. */
  lockedBy: object | undefined
  isFull = false
  sizeBytes = Infinity
  /** Called when a sync ends, before the sync's callback runs. */
  onSync: (() => void) | undefined
  readonly #clock: DiskClock
  #sync = SYNC
  #isStalled = false
  #failsNextSync = false
  /** The callbacks of syncs that are waiting for a disk stall to end. */
  #stalled: (() => void)[] = []
  #images: { readonly takenMs: number; readonly folder: FolderImage }[] = []
  #startedMs = 0
  #imageIntervalMs = IMAGE_INTERVAL_MS
  #nextImageMs = 0
  #durableFiles: ReadonlyMap<string, Uint8Array> | undefined

  constructor(clock: DiskClock, random: Random) {
    this.#clock = clock
    this.random = random
  }

  /** The durable contents of each file. Returns the same map until something changes. */
  get durableFiles(): ReadonlyMap<string, Uint8Array> {
    return (this.#durableFiles ??= new Map(
      [...this.folder.durable].map(([name, file]) => [name, file.durableBytes]),
    ))
  }

  get freeBytes(): number {
    if (this.isFull) return 0
    if (this.sizeBytes === Infinity) return Infinity
    const { folder } = this
    const sizes = folder.names.map((name) => folder.file(name)?.allocatedBytes ?? 0)
    return Math.max(0, this.sizeBytes - sizes.reduce((sum, bytes) => sum + bytes, 0))
  }

  /** Ends the `full` and `size` faults. */
  room(): void {
    this.isFull = false
    this.sizeBytes = Infinity
  }

  /**
   * Calls `end` after the latency of a sync. If the disk is stalled by then, the sync starts over
   * when the stall ends.
   */
  afterSync(end: () => void): void {
    const endOrWait = (): void => {
      if (this.#isStalled) this.#stalled.push(end)
      else end()
    }
    this.#clock.at(this.#clock.nowMs + sampleDelayMs(this.#sync, this.random), endOrWait)
  }

  /** Ends a sync, and returns whether it fails. Call it before changing the durable files. */
  endSync(): boolean {
    this.onSync?.()
    this.#keepImage()
    this.#durableFiles = undefined
    const fails = this.#failsNextSync
    this.#failsNextSync = false
    return fails
  }

  slow(delay: Delay): void {
    this.#sync = delay
  }

  stall(): void {
    this.#isStalled = true
  }

  /** Ends the `slow` and `stall` faults. */
  run(): void {
    this.#sync = SYNC
    this.#isStalled = false
    const stalled = this.#stalled
    this.#stalled = []
    for (const end of stalled) this.afterSync(end)
  }

  /** Makes the next sync fail. */
  fail(): void {
    this.#failsNextSync = true
  }

  /** Ends all temporary faults. Damage to the data remains. */
  heal(): void {
    this.run()
    this.room()
    this.#failsNextSync = false
  }

  /** Call it when a process first uses the disk. */
  processStarted(): void {
    this.#startedMs = this.#clock.nowMs
  }

  /**
   * Releases the folder lock, and resolves the dead process's unfinished syncs. The page cache
   * survives, except for pages that a failed sync has dropped.
   */
  processDied(): void {
    this.lockedBy = undefined
    this.#failsNextSync = false
    for (const file of this.folder.files) file.processDied(this.random)
    this.#durableFiles = undefined
  }

  /**
   * Simulates a power failure, which loses the page cache. Call it only when the process is dead.
   */
  losePower(): void {
    const { random } = this
    // The range exceeds [0, 1], so that a failure often loses everything or keeps everything.
    const keptShare = 1.5 * random() - 0.25
    const isKept = (): boolean => random() < keptShare
    const fateOf = (): SectorFate => {
      if (keptShare > 0 && keptShare < 1 && random() < TORN_SHARE) return 'torn'
      return isKept() ? 'kept' : 'lost'
    }
    for (const file of this.folder.files) file.losePower(random, fateOf)
    this.folder.losePower(isKept)
    this.#durableFiles = undefined
  }

  /**
   * Flips one durable bit within `possible`. By default, it hits only bytes that a later sync of
   * the same file has followed.
   */
  flip(possible: readonly DiskRange[] = this.#sealedRanges()): void {
    const ranges = possible.map((range) => {
      const size = this.durableFiles.get(range.file)?.length ?? 0
      const to = Math.min(range.to, size)
      return { ...range, to, from: Math.min(range.from, to) }
    })
    const bytes = ranges.reduce((sum, { from, to }) => sum + to - from, 0)
    let offset = Math.floor(this.random() * bytes)
    for (const { file, from, to } of ranges) {
      if (offset < to - from) {
        this.folder.durable.get(file)?.flip(from + offset, Math.floor(this.random() * 8))
        this.#durableFiles = undefined
        return
      }
      offset -= to - from
    }
  }

  /** Replaces the disk by an empty one. */
  wipe(): void {
    this.#replace(new Map())
  }

  /**
   * Restores a random snapshot from before the disk's last process started, if there is one. A
   * later snapshot would contain that process's incarnation, and so would look like the current
   * disk.
   */
  rewind(): void {
    const earlier = this.#images.filter(({ takenMs }) => takenMs < this.#startedMs)
    const index = Math.floor(this.random() * earlier.length)
    const image = earlier[index]
    if (image === undefined) return
    this.#images.length = index + 1
    this.#replace(image.folder)
  }

  #replace(image: FolderImage): void {
    this.folder = new SimFolder(image)
    this.#durableFiles = undefined
  }

  #sealedRanges(): readonly DiskRange[] {
    return [...this.folder.durable].flatMap(([file, content]) =>
      content.sealedRanges().map((range) => ({ ...range, file })),
    )
  }

  /**
   * Takes a periodic snapshot of the durable files, for `rewind`. It shares its pages with the
   * disk.
   */
  #keepImage(): void {
    const { nowMs } = this.#clock
    if (nowMs < this.#nextImageMs || this.folder.durable.size === 0) return
    const folder = new Map([...this.folder.durable].map(([name, { image }]) => [name, image]))
    this.#images.push({ takenMs: nowMs, folder })
    if (this.#images.length > IMAGES_MAX) {
      this.#images = this.#images.filter((_, index) => index % 2 === 0)
      this.#imageIntervalMs *= 2
    }
    this.#nextImageMs = nowMs + this.#imageIntervalMs
  }
}

/** The disks of a simulation. Each is created on first use by a process, a fault or a check. */
export class SimDisks {
  readonly #clock: VirtualClock
  readonly #seed: number
  readonly #disks = new Map<Pid, SimDisk>()

  constructor(clock: VirtualClock, seed: number) {
    this.#clock = clock
    this.#seed = seed
  }

  of(pid: Pid): SimDisk {
    let disk = this.#disks.get(pid)
    if (disk === undefined) {
      // Give the disk its own random sequence, so that using it does not shift those of the
      // processes.
      disk = new SimDisk(this.#clock, seededRandom(-1 - (this.#seed * 1_000_003 + pid)))
      this.#disks.set(pid, disk)
    }
    return disk
  }

  heal(): void {
    for (const disk of this.#disks.values()) disk.heal()
  }

  losePower(pid: Pid): void {
    this.#disks.get(pid)?.losePower()
  }
}
