/** The log of a replica where the disk fails, is full, is damaged, or belongs to another one. */
import { TestLog, blockOf } from './test-log.ts'
import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryFolder } from './memory-folder.ts'
import { VirtualTimeScheduler } from 'rxjs'
import type { EntryBlock } from '../../../src/raft/consensus/raft/raft-log.ts'
import { continues, recordOf } from '../../../src/raft/consensus/raft/identity.ts'
import { crc32 } from 'node:zlib'
import { membershipBlock } from '../../../src/raft/consensus/log/block.ts'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'

let scheduler: VirtualTimeScheduler
let folder: MemoryFolder
beforeEach(() => {
  scheduler = new VirtualTimeScheduler()
  folder = new MemoryFolder(scheduler)
})

const SEGMENT = { segmentBytes: 1_024 }

/** Starts a process on the folder, after the end of the former one. */
function start(options: ConstructorParameters<typeof TestLog>[2] = SEGMENT): TestLog {
  folder.kill()
  return new TestLog(folder, scheduler, options).run(10)
}

/** Appends one entry per write, each durable before the next one. */
function append(log: TestLog, from: number, to: number, term = 1): void {
  for (let index = from; index <= to; index++) {
    log.write({ term, votedFor: 2, blocks: [blockOf(index, `entry ${index}`, 1, term)] })
    log.run(10)
  }
}

/** Changes a byte of the record that has an entry. */
function damage(index: number): void {
  const text = new TextEncoder().encode(`entry ${index}`)
  for (const name of folder.contents.keys()) {
    const bytes = folder.bytesOf(name)
    const at = Buffer.from(bytes.buffer).indexOf(text)
    if (at < 0) continue
    bytes[at] = 0
    return
  }
  throw new Error(`there is no entry ${index}`)
}

describe('a disk that fails', () => {
  it.each(['write log-00000001', 'sync log-00000001'])(
    'ends the storage for good at the first failed "%s"',
    (failing) => {
      const log = start()
      folder.fault = (call) => (call === failing ? 'EIO' : undefined)
      log.write({ blocks: [blockOf(1, 'a')] })
      log.run(10)
      expect(log.error).toMatchObject({ code: 'STORAGE_FAILED', cause: { code: 'EIO' } })
      folder.fault = () => undefined
      folder.calls.length = 0
      log.write({ blocks: [blockOf(2, 'b')] })
      log.run()
      expect(log.written).toEqual([])
      expect(folder.calls).toEqual([])
      log.close()
      expect(start().error).toBeUndefined()
    },
  )

  it('ends the storage where an entry cannot be read any more, and the replica is recovering', () => {
    const log = start({ segmentBytes: 1_024, memoryBytesMax: 0 })
    append(log, 1, 20)
    damage(3)
    expect(log.read(3, 1)).toEqual([])
    expect(log.error).toMatchObject({ code: 'STORAGE_FAILED' })
    expect(log.error?.message).toContain('entry 3 ')
    expect(start().saved?.recovering).toEqual({ index: 20, term: 1 })
  })
})

describe('a full disk', () => {
  it('lets writes wait, and takes them by itself once it has room', () => {
    const log = start()
    folder.bytesMax = [...folder.contents.values()].reduce(
      (sum, { bytes }) => sum + bytes.length,
      0,
    )
    append(log, 1, 20)
    const durable = log.written.length
    expect(durable).toBeGreaterThan(3)
    expect(durable).toBeLessThan(20)
    expect(log.full).toEqual([true])
    log.run(5_000)
    expect(log.written).toHaveLength(durable)
    folder.bytesMax = Infinity
    log.run(1_100)
    expect(log.full).toEqual([true, false])
    expect(log.written.at(-1)).toBe(20)
    expect(log.error).toBeUndefined()
    expect(start().saved?.log.last.index).toBe(20)
  })

  it('may refuse a write that has its space, as some file systems do', () => {
    const log = start()
    folder.fault = (call) => (call.startsWith('write log-') ? 'ENOSPC' : undefined)
    append(log, 1, 2)
    expect([log.full, log.written]).toEqual([[true], []])
    folder.fault = () => undefined
    log.run(1_100)
    expect([log.full, log.written]).toEqual([
      [true, false],
      [1, 2],
    ])
  })

  it('does not keep a storage from closing', () => {
    const log = start()
    folder.bytesMax = 0
    append(log, 1, 20)
    log.close()
    folder.bytesMax = Infinity
    const next = new TestLog(folder, scheduler, SEGMENT).run()
    expect(next.error).toBeUndefined()
    expect(next.saved?.log.last.index).toBe(log.written.at(-1))
  })
})

describe('a process without a free descriptor', () => {
  const opens = (call: string) => (call.startsWith('open ') ? 'EMFILE' : undefined)

  it('lets writes wait where they need a new segment, and takes them once it has one', () => {
    const log = start()
    folder.fault = opens
    append(log, 1, 20)
    expect(log.full).toEqual([true])
    expect(log.written.length).toBeLessThan(20)
    folder.fault = () => undefined
    log.run(1_100)
    expect([log.full, log.written.at(-1), log.error]).toEqual([[true, false], 20, undefined])
  })

  it('lets reads wait, also those that a closing storage has begun', () => {
    const log = start({ segmentBytes: 1_024, memoryBytesMax: 0 })
    append(log, 1, 20)
    folder.fault = opens
    let read: readonly EntryBlock[] | undefined
    log.storage.read(3, 1, (blocks) => (read = blocks))
    log.run(2_000)
    expect([read, log.error]).toEqual([undefined, undefined])
    folder.fault = () => undefined
    log.run(1_100)
    expect(read?.[0]?.first).toBe(3)

    folder.fault = opens
    log.storage.read(9, 1, () => undefined)
    log.run(10)
    let isClosed = false
    log.storage.close(() => (isClosed = true))
    log.run(1_100)
    expect([isClosed, log.error]).toEqual([true, undefined])
  })

  it('says so where a storage cannot start', () => {
    folder.fault = opens
    expect(start().error?.message).toMatch(/^out of file descriptors .*ulimit -n/)
  })
})

describe('a damaged log', () => {
  it('is recovering over restarts, and keeps its term and vote, until a write says otherwise', () => {
    append(start(), 1, 20, 4)
    damage(8)
    for (let restart = 0; restart < 3; restart++) {
      const { saved } = start()
      expect(saved?.log.last).toEqual({ index: 7, term: 4 })
      expect(saved).toMatchObject({ term: 4, votedFor: 2, recovering: { index: 20, term: 4 } })
    }
    const recovering = { index: 20, term: 4 }
    const log = start()
    log.write({ term: 5, recovering, blocks: [blockOf(8, 'new', 1, 4)] })
    log.run()
    expect(start().saved).toMatchObject({ term: 5, votedFor: undefined, recovering })
    const cured = start()
    cured.write({ term: 5, blocks: [blockOf(9, 'x'.repeat(50), 12, 4)] })
    cured.run()
    const { saved } = start()
    expect(saved?.recovering).toBeUndefined()
    expect(saved?.log.last).toEqual({ index: 20, term: 4 })
  })

  it('does not forget its promises where a torn write has overwritten the records behind', () => {
    append(start(), 1, 20, 4)
    damage(18)
    const log = start()
    expect(log.saved?.log.last.index).toBe(17)
    // A power failure during the first write, which has reached all old records and not its head.
    folder.calls.length = 0
    log.write({ term: 4, votedFor: 2, blocks: [blockOf(18, 'z'.repeat(600), 1, 4)] })
    const before = new Map([...folder.contents].map(([name, { bytes }]) => [name, bytes.slice()]))
    log.run(10)
    for (const [name, { bytes }] of folder.contents) {
      const old = before.get(name) ?? new Uint8Array(bytes.length)
      const start = bytes.findIndex((byte, at) => byte !== old[at])
      if (start >= 0 && name.startsWith('log-')) bytes.fill(0, start, start + 80)
      // And what a longer write would have reached.
      if (start >= 0 && name.startsWith('log-')) bytes.fill(0, start)
    }
    const { saved } = start()
    expect(saved).toMatchObject({ term: 4, votedFor: 2, recovering: { index: 20, term: 4 } })
  })

  it('is not misled by the old records behind its end', () => {
    append(start(), 1, 20)
    damage(3)
    const log = start()
    const recovering = { index: 20, term: 1 }
    for (let index = 3; index <= 6; index++) {
      log.write({ term: 2, recovering, blocks: [blockOf(index, `other ${index}`, 1, 2)] })
      log.run(10)
    }
    log.run()
    const { saved } = start()
    expect(saved?.log.last).toEqual({ index: 6, term: 2 })
    expect(saved).toMatchObject({ term: 2, votedFor: undefined, recovering })
  })
})

describe('a folder', () => {
  const identity = (): string => new TextDecoder().decode(folder.bytesOf('identity'))

  it('is of one process at a time', () => {
    start()
    const second = new TestLog(folder, scheduler).run(10)
    expect(second.error).toMatchObject({ code: 'STORAGE_LOCKED' })
    second.close()
    expect(new TestLog(folder, scheduler).run(10).error?.code).toBe('STORAGE_LOCKED')
  })

  it('is of one replica', () => {
    append(start(), 1, 3)
    const before = identity()
    expect(start({ pid: 2 }).error).toMatchObject({ code: 'STORAGE_FOREIGN' })
    expect(start({ group: 'other' }).error?.message).toContain('replica 1 of "g"')
    expect(identity()).toBe(before)
    expect(start().saved?.log.last.index).toBe(3)
  })

  it('of a later format is refused, and not changed', () => {
    append(start(), 1, 3)
    const [line = ''] = identity().split('\n')
    const later = line.replace('"format":1', '"format":3')
    const checksum = crc32(later).toString(16).padStart(8, '0')
    folder.contents.set('identity', { bytes: new TextEncoder().encode(`${later}\n${checksum}\n`) })
    expect(start().error).toMatchObject({ code: 'STORAGE_VERSION' })
    expect(identity()).toContain('"format":3')
  })

  it.each([
    ['identity is damaged', () => (folder.bytesOf('identity')[20] = 0)],
    ['identity is empty', () => folder.contents.set('identity', { bytes: new Uint8Array(0) })],
    ['identity is missing', () => folder.contents.delete('identity')],
    ['log is missing', () => folder.contents.delete('log-00000001')],
  ])('whose %s is refused', (_, change) => {
    append(start(), 1, 3)
    change()
    expect(start().error).toMatchObject({ code: 'STORAGE_CORRUPT' })
    // The refusal has released it, and a second start is refused as well.
    expect(new TestLog(folder, scheduler).run(10).error).toMatchObject({ code: 'STORAGE_CORRUPT' })
  })

  it('gets a new incarnation at each start, which continues the recorded one', () => {
    const first = start().saved?.identity
    const recorded = { replicaId: first?.replicaId ?? 0, incarnation: first?.incarnations[0] ?? 0 }
    const membership = { ...membershipOf([1]), identities: new Map([[1, recorded]]) }
    const log = start()
    log.write({ blocks: [membershipBlock(1, 1, membership)] })
    log.run(10)
    for (let restart = 0; restart < 30; restart++) start()
    const last = start().saved
    expect(last?.identity.incarnations).toHaveLength(33)
    expect(continues(last?.identity ?? { replicaId: 0, incarnations: [] }, recorded)).toBe(true)
    expect(new Set(last?.identity.incarnations).size).toBe(33)
    // Once a later one is recorded, the list is short again.
    const latest = recordOf(last?.identity ?? { replicaId: 0, incarnations: [] })
    const next = start()
    next.write({
      blocks: [membershipBlock(1, 2, { ...membership, identities: new Map([[1, latest]]) })],
    })
    next.run(10)
    const { saved } = start()
    expect(saved?.identity.incarnations.length).toBeLessThan(12)
    expect(saved !== undefined && continues(saved.identity, latest)).toBe(true)
  })

  it('that was copied does not continue the incarnations of the original', () => {
    start()
    const copy = new Map([...folder.contents].map(([name, { bytes }]) => [name, bytes.slice()]))
    const original = start().saved?.identity
    for (const [name, bytes] of copy) folder.contents.set(name, { bytes })
    const restored = start().saved?.identity
    expect(restored?.replicaId).toBe(original?.replicaId)
    expect(restored?.incarnations[0]).toBe(original?.incarnations[0])
    expect(restored?.incarnations[1]).not.toBe(original?.incarnations[1])
  })
})
