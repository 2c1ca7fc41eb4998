/** Snapshots on the disk, and the segments that they make unnecessary. */
import { TestLog, blockOf } from './test-log.ts'
import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryFolder } from './memory-folder.ts'
import type { SavedSnapshot } from '../../../src/raft/consensus/log/saved-state.ts'
import { SnapshotEncoder } from '../../../src/raft/consensus/log/snapshot-bytes.ts'
import { VirtualTimeScheduler } from 'rxjs'
import { crc32 } from 'node:zlib'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'

const SEGMENT = { segmentBytes: 1_024, memoryBytesMax: 0 }

let scheduler: VirtualTimeScheduler
let folder: MemoryFolder
beforeEach(() => {
  scheduler = new VirtualTimeScheduler()
  folder = new MemoryFolder(scheduler)
})

function start(): TestLog {
  folder.kill()
  return new TestLog(folder, scheduler, SEGMENT).run(10)
}

function append(log: TestLog, from: number, to: number): void {
  for (let index = from; index <= to; index++) {
    log.write({ blocks: [blockOf(index, `entry ${index}`)] })
    log.run(10)
  }
}

/** Writes a snapshot in pieces of 100 bytes. */
function save(log: TestLog, index: number, id = index): SavedSnapshot | undefined {
  const encoder = new SnapshotEncoder(crc32)
  const last = { index, term: 1 }
  const head = encoder.head({ id, last, membership: membershipOf([1, 2]) })
  const parts = [1, 2, 3].flatMap((byte) => encoder.part(new Uint8Array(200).fill(byte)))
  const bytes = Buffer.concat([head, ...parts, encoder.end()])
  for (let offset = 0; offset < bytes.length; offset += 100) {
    log.storage.writeSnapshot(offset, [bytes.subarray(offset, offset + 100)], () => undefined)
  }
  let saved: SavedSnapshot | undefined
  log.storage.finishSnapshot((snapshot) => (saved = snapshot))
  log.run(10)
  return saved
}

const segments = (): readonly string[] =>
  [...folder.contents.keys()].filter((name) => name.startsWith('log-')).sort()

describe('a snapshot', () => {
  it('is there after a restart, with the position and the membership that it has', () => {
    const log = start()
    append(log, 1, 5)
    const snapshot = save(log, 5)
    expect(snapshot).toMatchObject({ id: 5, last: { index: 5, term: 1 } })
    expect(snapshot?.bytes).toBe(folder.bytesOf('snapshot').length)
    const { saved } = start()
    expect(saved?.snapshot).toEqual(snapshot)
    expect(saved?.log.last.index).toBe(5)
  })

  it('is read in parts, until another one has replaced it', () => {
    const log = start()
    append(log, 1, 5)
    const { id = 0, bytes = 0 } = save(log, 5) ?? {}
    const read = (offset: number, count: number): Uint8Array => {
      let found = new Uint8Array()
      log.storage.readSnapshot(id, offset, count, (part) => (found = new Uint8Array(part)))
      log.run(10)
      return found
    }
    const whole = folder.bytesOf('snapshot')
    expect(read(0, bytes)).toEqual(whole)
    expect(read(bytes - 10, 100)).toEqual(whole.subarray(-10))
    save(log, 5, 6)
    expect(read(0, bytes)).toHaveLength(0)
  })

  it('that is kept can be read after its replacement, until it is let go', () => {
    const log = start()
    append(log, 1, 5)
    const { id = 0, bytes = 0 } = save(log, 5) ?? {}
    const read = () => {
      let found = new Uint8Array()
      log.storage.readSnapshot(id, 0, bytes, (part) => (found = new Uint8Array(part)))
      log.run(10)
      return found
    }
    const whole = read()
    log.storage.keepSnapshots([id])
    save(log, 5, 6)
    save(log, 5, 7)
    expect([whole.length, read()]).toEqual([bytes, whole])
    log.storage.keepSnapshots([])
    expect(read()).toHaveLength(0)
  })

  it('lets the log remove segments; the latest ones stay, and one is used again', () => {
    const log = start()
    append(log, 1, 40)
    const before = segments()
    save(log, 30)
    log.storage.compact(30)
    log.run(10)
    const after = segments()
    expect(after.length).toBeLessThan(before.length)
    expect(log.read(31)).toHaveLength(10)
    expect(log.read(1)).toEqual([])
    const { saved } = start()
    expect(saved?.recovering).toBeUndefined()
    expect(saved?.log.base.index).toBeLessThanOrEqual(30)
    expect(saved?.log.last.index).toBe(40)
    expect(saved?.log.membership.voters).toEqual([1, 2])
  })

  it('that is ahead of the log is where the log begins, until the next start as well', () => {
    append(start(), 1, 5)
    const log = start()
    save(log, 100)
    expect(start().saved?.log.last).toEqual({ index: 100, term: 1 })
    const next = start()
    next.write({ isRestart: true })
    append(next, 101, 102)
    const { saved } = start()
    expect(saved?.log.last.index).toBe(102)
    expect(saved?.recovering).toBeUndefined()
  })

  it('that is not complete changes nothing, and leaves nothing behind', () => {
    const log = start()
    append(log, 1, 5)
    save(log, 3)
    log.storage.writeSnapshot(0, [new Uint8Array(100)], () => undefined)
    log.run(10)
    expect(folder.contents.has('snapshot.new')).toBe(true)
    expect(start().saved?.snapshot?.last.index).toBe(3)
    expect(folder.contents.has('snapshot.new')).toBe(false)
  })

  it('whose bytes are no snapshot is refused, and the present one stays', () => {
    const log = start()
    append(log, 1, 5)
    save(log, 3)
    let outcome: unknown = 'none'
    log.storage.writeSnapshot(0, [new Uint8Array(100)], () => undefined)
    log.storage.finishSnapshot((snapshot) => (outcome = snapshot))
    log.run(10)
    expect(outcome).toBeUndefined()
    expect(start().saved?.snapshot?.last.index).toBe(3)
  })

  it('that the disk has no room for is refused, and the log goes on', () => {
    const log = start()
    append(log, 1, 5)
    const outcomes: boolean[] = []
    folder.fault = (call) => (call === 'write snapshot.new' ? 'ENOSPC' : undefined)
    log.storage.writeSnapshot(0, [new Uint8Array(100)], (isWritten) => outcomes.push(isWritten))
    log.storage.writeSnapshot(100, [new Uint8Array(9)], (isWritten) => outcomes.push(isWritten))
    append(log, 6, 7)
    expect(outcomes).toEqual([false, false])
    expect(log.written.at(-1)).toBe(7)
    expect(log.error).toBeUndefined()
  })

  it.each([
    ['is damaged', () => (folder.bytesOf('snapshot')[150] = 7)],
    ['is gone', () => folder.contents.delete('snapshot')],
  ])('that %s, with entries that only it has, makes the replica recovering', (_, damage) => {
    const log = start()
    append(log, 1, 40)
    save(log, 30)
    log.storage.compact(30)
    log.run(100)
    damage()
    const { saved } = start()
    expect(saved?.recovering).toEqual({ index: 40, term: 1 })
    expect(saved?.log.last.index).toBe(0)
    expect(start().saved?.recovering).toEqual({ index: 40, term: 1 })
  })
})

describe('a start with a gap between the segments', () => {
  /** Takes a file out of the folder. @returns puts it back */
  function takeOut(name: string) {
    const content = folder.contents.get(name)!
    folder.contents.delete(name)
    return () => folder.contents.set(name, content)
  }

  it.each([
    ['without a snapshot', 0],
    ['behind a snapshot', 10],
  ])('keeps them all %s, so the lost one can be put back', (_, snapshotIndex) => {
    const log = start()
    append(log, 1, 60)
    if (snapshotIndex > 0) save(log, snapshotIndex)
    folder.kill()
    const all = segments()
    const whole = structuredClone(folder.contents)
    for (const name of all.slice(2, -1)) {
      folder.contents.clear()
      for (const [one, content] of structuredClone(whole)) folder.contents.set(one, content)
      const putBack = takeOut(name)
      for (const _ of [1, 2]) expect(start().run(1_000).saved?.missingFile).toBe(name)
      expect(segments()).toEqual(expect.arrayContaining(all.filter((one) => one !== name)))
      putBack()
      const { saved } = start()
      expect([saved?.log.last.index, saved?.recovering]).toEqual([60, undefined])
    }
  })

  it('takes the log for damaged if only a spare follows, even without a note of its end', () => {
    const log = start()
    append(log, 1, 60)
    save(log, 10)
    const all = segments()
    const last = all.at(-1)!
    const spare = `log-${`${all.length + 1}`.padStart(8, '0')}`
    folder.contents.set(spare, { bytes: new Uint8Array(SEGMENT.segmentBytes) })
    const putBack = takeOut(last)
    expect(start().saved).toMatchObject({ recovering: { index: 11 }, missingFile: last })
    putBack()
    expect(start().saved?.log.last.index).toBe(60)
  })

  it('keeps those that a snapshot covers while the log is damaged', () => {
    const log = start()
    append(log, 1, 60)
    save(log, 40)
    const [oldest, second] = segments()
    takeOut(second!)
    folder.bytesOf(segments().at(-3)!).fill(1, 0, 8)
    expect(start().saved?.recovering).toBeDefined()
    expect(segments()).toContain(oldest)
  })

  it('keeps those that the identity does not know as needless, although the log is whole', () => {
    const log = start()
    append(log, 1, 60)
    const identity = structuredClone(folder.contents.get('identity')!)
    save(log, 40)
    folder.contents.set('identity', identity)
    const [oldest, second] = segments()
    takeOut(second!)
    expect(start().saved).toMatchObject({ recovering: undefined, missingFile: undefined })
    expect(segments()).toContain(oldest)
  })

  it.each(['a compaction', 'a full disk'])('lets %s remove them once the log goes on', (cause) => {
    append(start(), 1, 60)
    const [oldest, second] = segments()
    takeOut(second!)
    const log = start()
    log.storage.compact(0)
    log.run(10)
    append(log, 1, 1)
    expect(segments()).toContain(oldest)
    if (cause === 'a full disk')
      folder.fault = (call) =>
        call === 'write segment.new' && folder.contents.has(oldest!) ? 'ENOSPC' : undefined
    append(log, 2, 60)
    if (cause === 'a compaction') {
      save(log, 40)
      log.storage.compact(40)
      log.run(10)
    }
    expect([segments().includes(oldest!), log.written.length]).toEqual([false, 60])
  })

  it('gives their room to the snapshot of a leader', () => {
    append(start(), 1, 60)
    const [oldest, second] = segments()
    takeOut(second!)
    const log = start()
    folder.fault = (call) =>
      call === 'write snapshot.new' && folder.contents.has(oldest!) ? 'ENOSPC' : undefined
    expect(save(log, 60)?.last.index).toBe(60)
  })

  it('removes those that a compaction has left, whose removals a power failure has reordered', () => {
    const log = start()
    append(log, 1, 60)
    save(log, 40)
    const [oldest, second, ...rest] = segments()
    takeOut(second!)
    const { saved } = start()
    expect(saved).toMatchObject({ recovering: undefined, missingFile: undefined })
    expect(saved?.log.last.index).toBe(60)
    expect(segments()).not.toContain(oldest)
    expect(segments()).toEqual(expect.arrayContaining(rest))
  })
})
