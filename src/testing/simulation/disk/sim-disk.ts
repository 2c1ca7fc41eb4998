/** The disk of a simulated process: its files, its page cache, and its faults. */
import type { Delay } from '../faults/fault.ts'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { type ByteRange, type SectorFate } from './sim-file.ts'
import { type FolderImage, SimFolder } from './sim-folder.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import { sampleDelayMs } from '../network/sample-delay.ts'

const SYNC: Delay = { kind: 'fixed', ms: 1 }
/** Of the sectors that are not lost, after a power failure that tears any. */
const TORN_SHARE = 0.1
/** The time between two images of a disk. It doubles when there are too many of them. */
const IMAGE_INTERVAL_MS = 100
const IMAGES_MAX = 8

/** A range of bytes in a file, from `from` (inclusive) to `to` (exclusive). */
export interface DiskRange extends ByteRange {
  /** The name of the file. */
  readonly file: string
}

/** The clock on which the calls of a disk take their time. */
export type DiskClock = Pick<VirtualClock, 'nowMs' | 'at'>

/** Survives the processes that use it. */
export class SimDisk {
  folder = new SimFolder()
  readonly random: Random
  /** The process that has reserved the folder. */
  lockedBy: object | undefined
  isFull = false
  sizeBytes = Infinity
  /** Called as each sync ends, before its caller learns of it. */
  onSync: (() => void) | undefined
  readonly #clock: DiskClock
  #sync = SYNC
  #isStalled = false
  #failsNextSync = false
  /** Syncs that would have ended while the disk was stalled. */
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

  /** The durable files. The same map until something changes. */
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

  /** Ends `full` and `size`. */
  room(): void {
    this.isFull = false
    this.sizeBytes = Infinity
  }

  /** Calls `end` when a sync that begins now ends, which is never while the disk is stalled. */
  afterSync(end: () => void): void {
    const endOrWait = (): void => {
      if (this.#isStalled) this.#stalled.push(end)
      else end()
    }
    this.#clock.at(this.#clock.nowMs + sampleDelayMs(this.#sync, this.random), endOrWait)
  }

  /** Returns whether a sync that ends now errors. Call it before the durable files change. */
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

  /** Ends `slow` and `stall`. */
  run(): void {
    this.#sync = SYNC
    this.#isStalled = false
    const stalled = this.#stalled
    this.#stalled = []
    for (const end of stalled) this.afterSync(end)
  }

  /** Lets the next sync error. */
  fail(): void {
    this.#failsNextSync = true
  }

  /** Ends all faults that end by themselves. */
  heal(): void {
    this.run()
    this.room()
    this.#failsNextSync = false
  }

  /** Call it when a process first uses the disk. */
  processStarted(): void {
    this.#startedMs = this.#clock.nowMs
  }

  /** Ends the reservation, and the calls of a process. The page cache survives. */
  processDied(): void {
    this.lockedBy = undefined
    this.#failsNextSync = false
    for (const file of this.folder.files) file.processDied(this.random)
    this.#durableFiles = undefined
  }

  /** Loses the page cache. Call it when the process is dead. */
  losePower(): void {
    const { random } = this
    // Often everything is lost, or everything is kept.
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

  /** Flips one durable bit, by default in what a later sync of the same file has followed. */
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
   * Replaces the disk by an image from before its last process started; does nothing where there is
   * none. A later image has the incarnation of that process, and looks like the disk itself.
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

  /** Keeps an image of the disk from time to time. It shares its pages with the disk. */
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

/** The disks of a simulation. One is created when a process, a fault or a check first uses it. */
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
      // Other random numbers than those of the processes, which stay the same without disks.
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
