/** The log of a replica: what it keeps over restarts, and when it writes. */
import { TestLog, blockOf } from './test-log.ts'
import { beforeEach, describe, expect, it } from 'vitest'
import type { EntryBlock } from '../../../src/raft/consensus/raft/raft-log.ts'
import { MemoryFolder } from './memory-folder.ts'
import { VirtualTimeScheduler } from 'rxjs'

let scheduler: VirtualTimeScheduler
let folder: MemoryFolder
beforeEach(() => {
  scheduler = new VirtualTimeScheduler()
  folder = new MemoryFolder(scheduler)
})

/** Starts a process on the folder, after the end of the former one. */
function start(options?: ConstructorParameters<typeof TestLog>[2]): TestLog {
  folder.kill()
  return new TestLog(folder, scheduler, options).run(10)
}

const textsOf = (blocks: readonly EntryBlock[]): readonly string[] =>
  blocks.map(
    ({ term, first, bytes }) => `${term}/${first} ${new TextDecoder().decode(bytes.subarray(5))}`,
  )

const callsOf = (call: string): number => folder.calls.filter((one) => one.startsWith(call)).length

describe('a log', () => {
  it('is empty at first', () => {
    const { saved, error } = start()
    expect(error).toBeUndefined()
    expect(saved).toMatchObject({ term: 0, votedFor: undefined, recovering: undefined })
    expect(saved?.log.last).toEqual({ index: 0, term: 0 })
    expect(saved?.identity.incarnations).toHaveLength(1)
  })

  it('has after a restart what was written: entries, truncations, the term and the vote', () => {
    const log = start()
    log.write({ blocks: [blockOf(1, 'a'), blockOf(2, 'b'), blockOf(3, 'c')] })
    log.write({ term: 2, votedFor: 3, truncateFrom: 2, blocks: [blockOf(2, 'B', 1, 2)] })
    log.run(10)
    expect(log.written.at(-1)).toBe(2)
    const { saved } = start()
    expect(saved).toMatchObject({ term: 2, votedFor: 3, recovering: undefined })
    expect(saved?.log.last).toEqual({ index: 2, term: 2 })
    expect(textsOf(saved?.log.blocksFrom(1, 1_000) ?? [])).toEqual(['1/1 a', '2/2 B'])
  })

  it('writes what waits in one record with one sync, and reports the last number', () => {
    const log = start()
    const before = callsOf('sync log-')
    for (let index = 1; index <= 50; index++) log.write({ blocks: [blockOf(index, 'x')] })
    log.run(10)
    expect(log.written).toEqual([1, 50])
    expect(callsOf('sync log-') - before).toBe(2)
  })

  it('has the same entries where writes are merged, and where they are not', () => {
    for (const isMerged of [true, false]) {
      folder = new MemoryFolder(scheduler)
      const log = start()
      const changes = [
        { blocks: [blockOf(1, 'a'), blockOf(2, 'b')] },
        { blocks: [blockOf(3, 'c'), blockOf(4, 'd')] },
        { truncateFrom: 4, blocks: [blockOf(4, 'D', 1, 2)] },
        { blocks: [blockOf(5, 'E', 1, 2)] },
        { truncateFrom: 2, blocks: [blockOf(2, 'F', 1, 3)] },
        { blocks: [blockOf(3, 'G', 1, 3)] },
        { truncateFrom: 3, blocks: [blockOf(3, 'H', 1, 4)] },
      ]
      for (const change of changes) {
        log.write({ ...change, term: change.blocks[0]?.term ?? 1 })
        if (!isMerged) log.run(10)
      }
      log.run(10)
      expect(textsOf(log.read(1))).toEqual(['1/1 a', '3/2 F', '4/3 H'])
      const { saved } = start()
      expect(textsOf(saved?.log.blocksFrom(1, 1_000) ?? [])).toEqual(['1/1 a', '3/2 F', '4/3 H'])
    }
  })

  it('is sealed once after 50 ms without a write', () => {
    const log = start()
    log.write({ blocks: [blockOf(1, 'a')] })
    log.run(10)
    const written = callsOf('write log-')
    log.run()
    expect(callsOf('write log-') - written).toBe(1)
    expect(log.written).toEqual([1])
    // A restart writes the seal once more, and seals nothing again.
    const again = start()
    again.run()
    expect(callsOf('write log-') - written).toBe(2)
    expect(again.saved?.log.last.index).toBe(1)
  })

  it('writes a last record again that may not be on the disk', () => {
    start().write({ blocks: [blockOf(1, 'a')] })
    scheduler.maxFrames += 10
    scheduler.flush()
    folder.calls.length = 0
    start()
    const calls = folder.calls.filter((call) => /^(write|sync|rename)/.test(call))
    expect(calls).toEqual([
      'write log-00000001',
      'sync log-00000001',
      'write identity.new',
      'sync identity.new',
      'rename identity.new identity',
      'sync-folder',
    ])
  })

  it('keeps the latest blocks in memory, and reads all others from any index', () => {
    const count = 300
    const log = start({ memoryBytesMax: 200 })
    for (let index = 1; index <= count; index += 3) {
      log.write({ blocks: [blockOf(index, `entry ${index}`, 3)] })
      if (index % 5 === 0) log.run(10)
    }
    log.run(10)
    for (const next of [() => log, () => start({ memoryBytesMax: 200 })]) {
      const storage = next()
      for (let from = 1; from <= count; from += 7) {
        const blocks = storage.read(from, 200)
        const first = blocks[0]?.first ?? 0
        expect(first <= from && from < first + 3).toBe(true)
        expect(blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)).toBeLessThanOrEqual(200)
        expect(blocks.map((block) => block.first)).toEqual(blocks.map((_, at) => first + at * 3))
      }
      expect(storage.read(count + 1)).toEqual([])
      expect(storage.read(1)).toHaveLength(count / 3)
      expect(storage.read(100, 1)).toHaveLength(1)
    }
    const { saved } = start({ memoryBytesMax: 200 })
    expect(saved?.log.last.index).toBe(count)
    expect(saved?.log.bytesInMemory).toBeLessThanOrEqual(200)
    expect(saved?.log.blocksFrom(1, 10)).toBeUndefined()
    expect(folder.contents.size).toBeGreaterThan(4)
  })

  it('takes a record that is larger than a segment', () => {
    const log = start({ segmentBytes: 1_024 })
    log.write({ blocks: [blockOf(1, 'a')] })
    log.run(10)
    log.write({ blocks: [blockOf(2, 'b'.repeat(5_000))] })
    log.run(10)
    log.write({ blocks: [blockOf(3, 'c')] })
    log.run(10)
    const { saved } = start({ segmentBytes: 1_024 })
    expect(saved?.log.last.index).toBe(3)
  })

  it('finishes its writes before it is closed, and releases the folder', () => {
    const log = start()
    log.write({ blocks: [blockOf(1, 'a')] })
    log.write({ blocks: [blockOf(2, 'b')] })
    log.close()
    expect(log.written).toEqual([1, 2])
    const next = new TestLog(folder, scheduler).run()
    expect(next.saved?.log.last.index).toBe(2)
  })
})
