/**
 * A file on a simulated disk. It has cached contents, which processes see, and durable contents,
 * which survive a power failure.
 *
 * Both are maps of pages. They share the clean pages, so that a sync, a snapshot or a restart
 * copies no bytes.
 */
import type { Random } from '../../../common/base/seeded-random.ts'

const PAGE_BYTES = 4_096
/** The unit in which the disk writes. */
const SECTOR_BYTES = 512
const ZERO_PAGE = new Uint8Array(PAGE_BYTES)

/**
 * A file's pages, keyed by index. Only dirty pages are modified in place. A missing page reads as
 * zeros.
 */
type Pages = Map<number, Uint8Array>

/** A range of bytes from `from` (inclusive) to `to` (exclusive). */
export interface ByteRange {
  readonly from: number
  readonly to: number
}

/** A snapshot of a file's contents. */
export interface FileImage {
  readonly pages: ReadonlyMap<number, Uint8Array>
  readonly size: number
}

/** What happens to an unsynced sector in a power failure. */
export type SectorFate = 'kept' | 'lost' | 'torn'

/** What a sync makes durable when it ends. */
interface FileSync {
  readonly pages: readonly (readonly [index: number, page: Uint8Array | undefined])[]
  readonly size: number
  readonly lowestSize: number
  readonly written: ByteRange | undefined
}

/** The pages of a file, in the page cache and on the disk. */
export class SimFile {
  #cache: Pages
  #size: number
  #durable: Pages
  #durableSize: number
  /**
   * The pages that were written or truncated, and that no sync covers yet. Only the cache has these
   * changes.
   */
  readonly #dirty = new Set<number>()
  /**
   * The pages that a failed sync has dropped. They stay in the cache, but no later sync writes
   * them.
   */
  readonly #dropped = new Set<number>()
  readonly #syncs: FileSync[] = []
  /** The smallest size that the file has had since the last sync began. */
  #lowestSize: number
  /** The byte range that spans all writes that no sync covers yet. */
  #written: ByteRange | undefined
  /**
   * The byte range of the last successful sync that wrote data. A failed sync or a power failure
   * extends it by the writes that it leaves in doubt.
   */
  #lastSynced: ByteRange | undefined
  #bytes: Uint8Array | undefined

  constructor({ pages, size }: FileImage = { pages: new Map(), size: 0 }) {
    this.#cache = new Map(pages)
    this.#durable = new Map(pages)
    this.#size = this.#durableSize = this.#lowestSize = size
  }

  get size(): number {
    return this.#size
  }

  /** The disk space that the file occupies. */
  get allocatedBytes(): number {
    return this.#cache.size * PAGE_BYTES
  }

  /** A snapshot of the durable contents. */
  get image(): FileImage {
    return { pages: new Map(this.#durable), size: this.#durableSize }
  }

  /** The durable bytes, in one array. */
  get durableBytes(): Uint8Array {
    return (this.#bytes ??= bytesOf(this.#durable, 0, this.#durableSize))
  }

  read(position: number, bytes: number): Uint8Array {
    return bytesOf(this.#cache, position, Math.min(this.#size, position + bytes))
  }

  /**
   * Writes `parts` consecutively, starting at `position`.
   * @param freeBytes the disk space available for new pages
   * @returns false if the space ran out. The bytes up to that point are still written
   */
  write(position: number, parts: readonly Uint8Array[], freeBytes: number): boolean {
    const bytesMax = this.allocatedBytes + freeBytes
    let at = position
    let hasRoom = true
    for (const part of parts) {
      for (let from = 0; from < part.length && hasRoom;) {
        const index = Math.floor(at / PAGE_BYTES)
        const offset = at % PAGE_BYTES
        const to = Math.min(part.length, from + PAGE_BYTES - offset)
        hasRoom = this.#cache.has(index) || this.allocatedBytes + PAGE_BYTES <= bytesMax
        if (!hasRoom) break
        this.#writePage(index, offset, part.subarray(from, to))
        at += to - from
        from = to
      }
    }
    this.#size = Math.max(this.#size, at)
    this.#written = unionOf(this.#written, { from: position, to: at })
    return hasRoom
  }

  truncate(size: number): void {
    const end = Math.ceil(size / PAGE_BYTES)
    for (const index of this.#cache.keys()) {
      if (index < end) continue
      this.#cache.delete(index)
      this.#dirty.add(index)
    }
    const offset = size % PAGE_BYTES
    if (size < this.#size && offset > 0 && this.#cache.has(end - 1))
      this.#writePage(end - 1, offset, ZERO_PAGE.subarray(offset))
    this.#size = size
    this.#lowestSize = Math.min(this.#lowestSize, size)
  }

  /**
   * Begins a sync of all earlier writes, and returns the function that ends it. If the sync fails,
   * its pages are dropped: no later sync writes them, but the process can still read them until it
   * dies.
   */
  beginSync(): (fails: boolean) => void {
    const sync: FileSync = {
      pages: [...this.#dirty].map((index) => [index, this.#cache.get(index)]),
      size: this.#size,
      lowestSize: this.#lowestSize,
      written: this.#written,
    }
    this.#dirty.clear()
    this.#lowestSize = this.#size
    this.#written = undefined
    this.#syncs.push(sync)
    return (fails) => this.#endSync(sync, fails)
  }

  /**
   * Resolves the unfinished syncs of a dead process. Each randomly either completes or has no
   * effect.
   */
  processDied(random: Random): void {
    for (const sync of [...this.#syncs]) {
      if (random() < 0.5) {
        this.#endSync(sync, false)
        continue
      }
      for (const { pages, lowestSize, written } of this.#syncs) {
        for (const [index] of pages) this.#dirty.add(index)
        this.#lowestSize = Math.min(this.#lowestSize, lowestSize)
        this.#written = unionOf(this.#written, written)
      }
      this.#syncs.length = 0
      break
    }
    for (const index of this.#dropped) setPage(this.#cache, index, this.#durable.get(index))
    this.#dropped.clear()
  }

  /**
   * Simulates a power failure. `fateOf` decides whether each unsynced sector is kept, lost or torn.
   */
  losePower(random: Random, fateOf: () => SectorFate): void {
    for (const index of this.#dirty) {
      const [old, latest] = [this.#durable.get(index), this.#cache.get(index)]
      setPage(this.#durable, index, pageAfterPowerFailure(old, latest, fateOf, random))
    }
    const sizes = [...new Set([this.#durableSize, this.#lowestSize, this.#size])]
    const size =
      sizes.length === 1 ? this.#size : Number(sizes[Math.floor(random() * sizes.length)])
    cutPages(this.#durable, size)
    this.#cache = new Map(this.#durable)
    this.#size = this.#durableSize = this.#lowestSize = size
    this.#dirty.clear()
    this.#lastSynced = unionOf(this.#lastSynced, this.#written)
    this.#written = undefined
    this.#bytes = undefined
  }

  /**
   * Returns byte ranges that are durable and were followed by a later sync, without all-zero
   * sectors. A log can distinguish corruption in these ranges from a torn final write.
   */
  sealedRanges(): readonly ByteRange[] {
    const latest = unionOf(this.#lastSynced, this.#written)
    if (latest === undefined) return []
    const ranges: ByteRange[] = []
    for (const [index, page] of this.#durable) {
      if (page === ZERO_PAGE) continue
      for (let offset = 0; offset < PAGE_BYTES; offset += SECTOR_BYTES) {
        if (isSameSector(page, ZERO_PAGE, offset)) continue
        const from = index * PAGE_BYTES + offset
        const to = Math.min(from + SECTOR_BYTES, this.#durableSize)
        ranges.push({ from, to: Math.min(to, latest.from) })
        ranges.push({ from: Math.max(from, latest.to), to })
      }
    }
    return ranges.filter(({ from, to }) => from < to)
  }

  /**
   * Flips a bit of a durable byte. Reads see the flipped bit too, unless the byte was since
   * overwritten.
   */
  flip(position: number, bit: number): void {
    const index = Math.floor(position / PAGE_BYTES)
    const offset = position % PAGE_BYTES
    const durable = this.#durable.get(index) ?? ZERO_PAGE
    const cached = this.#cache.get(index) ?? ZERO_PAGE
    const damaged = durable.slice()
    damaged[offset] = Number(durable[offset]) ^ (1 << bit)
    this.#durable.set(index, damaged)
    this.#bytes = undefined
    if (cached === durable) this.#cache.set(index, damaged)
    else if (cached[offset] === durable[offset]) {
      const cachedCopy = cached.slice()
      cachedCopy[offset] = Number(damaged[offset])
      this.#cache.set(index, cachedCopy)
    }
  }

  /** Ends the sync `last`, and all syncs that began before it. */
  #endSync(last: FileSync, fails: boolean): void {
    for (const { pages, size, written } of this.#syncs.splice(0, this.#syncs.indexOf(last) + 1)) {
      for (const [index, page] of pages) {
        if (!fails) setPage(this.#durable, index, page)
        else if (!this.#dirty.has(index)) this.#dropped.add(index)
      }
      this.#durableSize = size
      this.#lastSynced = fails ? unionOf(this.#lastSynced, written) : (written ?? this.#lastSynced)
      this.#bytes = undefined
    }
  }

  #writePage(index: number, offset: number, bytes: Uint8Array): void {
    const page = this.#cache.get(index)
    const isDirty = this.#dirty.has(index)
    this.#dirty.add(index)
    this.#dropped.delete(index)
    if (bytes.length === PAGE_BYTES && isZero(bytes)) this.#cache.set(index, ZERO_PAGE)
    else if (isDirty && page !== undefined && page !== ZERO_PAGE) page.set(bytes, offset)
    else {
      const copy = page?.slice() ?? new Uint8Array(PAGE_BYTES)
      copy.set(bytes, offset)
      this.#cache.set(index, copy)
    }
  }
}

function isZero(page: Uint8Array): boolean {
  return page[0] === 0 && Buffer.compare(page, ZERO_PAGE) === 0
}

function setPage(pages: Pages, index: number, page: Uint8Array | undefined): void {
  if (page === undefined) pages.delete(index)
  else pages.set(index, page)
}

function bytesOf(pages: Pages, from: number, to: number): Uint8Array {
  const bytes = new Uint8Array(Math.max(0, to - from))
  for (let at = from; at < to;) {
    const offset = at % PAGE_BYTES
    const end = Math.min(to, at - offset + PAGE_BYTES)
    const page = pages.get(Math.floor(at / PAGE_BYTES))
    if (page !== undefined) bytes.set(page.subarray(offset, offset + end - at), at - from)
    at = end
  }
  return bytes
}

/** Removes the bytes beyond `size`. */
function cutPages(pages: Pages, size: number): void {
  const end = Math.ceil(size / PAGE_BYTES)
  for (const [index, page] of pages) {
    if (index >= end) pages.delete(index)
    else if (index === end - 1 && size % PAGE_BYTES > 0)
      pages.set(index, page.slice().fill(0, size % PAGE_BYTES))
  }
}

function pageAfterPowerFailure(
  old: Uint8Array | undefined,
  latest: Uint8Array | undefined,
  fateOf: () => SectorFate,
  random: Random,
): Uint8Array | undefined {
  const [before, after] = [old ?? ZERO_PAGE, latest ?? ZERO_PAGE]
  let page: Uint8Array | undefined
  for (let offset = 0; offset < PAGE_BYTES; offset += SECTOR_BYTES) {
    if (isSameSector(before, after, offset)) continue
    const fate = fateOf()
    if (fate === 'lost') continue
    const end = fate === 'kept' ? SECTOR_BYTES : Math.floor(random() * SECTOR_BYTES)
    page ??= before.slice()
    page.set(after.subarray(offset, offset + end), offset)
  }
  return page ?? old
}

function isSameSector(a: Uint8Array, b: Uint8Array, offset: number): boolean {
  if (a === b) return true
  for (let at = offset; at < offset + SECTOR_BYTES; at++) if (a[at] !== b[at]) return false
  return true
}

/** Returns the smallest range that contains both ranges. */
function unionOf(a: ByteRange | undefined, b: ByteRange | undefined): ByteRange | undefined {
  if (a === undefined || b === undefined) return a ?? b
  return { from: Math.min(a.from, b.from), to: Math.max(a.to, b.to) }
}
