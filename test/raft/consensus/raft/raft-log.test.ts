/** The blocks that a log keeps in memory. */
import { expect, it } from 'vitest'
import { membershipOf } from '../../../../src/raft/consensus/raft/membership.ts'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'

const BYTES_MAX = 100_000

function logOf(count: number, bytes: number) {
  const log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))
  for (let first = 1; first <= count; first++) {
    log.append({ term: 1, first, count: 1, bytes: new Uint8Array(bytes) })
    log.release(first, BYTES_MAX)
  }
  return log
}
const keptOf = (log: RaftLog) => Array.from({ length: log.last.index }, (_, at) => log.blocksFrom(at + 1, 0)?.[0]?.first ?? []).flat()

it.each([[4, 384], [1_000, 79]])('counts the overhead of blocks of %i bytes, and keeps the last %i', (bytes, count) => {
  expect(keptOf(logOf(5_000, bytes))).toEqual(Array.from({ length: count }, (_, at) => 5_001 - count + at))
})

it('counts nothing once its blocks are truncated and compacted', () => {
  const log = logOf(5_000, 4)
  log.truncateFrom(4_901)
  log.compactTo(4_898)
  expect(keptOf(log)).toEqual([4_899, 4_900])
  log.compactTo(4_900)
  expect(log.bytesInMemory).toBe(0)
})
