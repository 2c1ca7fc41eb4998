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
