/** A storage in memory, which a test can give to a next process. */
import type { EntryBlock } from '../../../src/raft/consensus/raft/raft-log.ts'
import type { LogWrite, SavedSnapshot } from '../../../src/raft/consensus/log/saved-state.ts'
import type { Storage, StorageHandler } from '../../../src/raft/consensus/log/storage.ts'
import { ClusterError } from '../../../src/index.ts'
import { RaftLog, lastIndexOf } from '../../../src/raft/consensus/raft/raft-log.ts'
import { SnapshotDecoder } from '../../../src/raft/consensus/log/snapshot-bytes.ts'
import { asapScheduler } from 'rxjs'
import { crc32 } from 'node:zlib'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'

/** What survives a process. */
export interface MemoryDisk {
  replicaId: number
  incarnations: number[]
  writes: LogWrite[]
  snapshot: Uint8Array
  /** Whether writes never become durable. */
  isStalled: boolean
  /** Ends the storage, as a failed sync does. */
  fail: () => void
}

export function newDisk(replicaId: number): MemoryDisk {
  const snapshot = new Uint8Array()
  return {
    replicaId,
    incarnations: [],
    writes: [],
    snapshot,
    isStalled: false,
    fail: () => undefined,
  }
}

export function memoryStorage(disk: MemoryDisk): Storage {
  let handler: StorageHandler | undefined
  let blocks: EntryBlock[] = []
  let written = new Uint8Array()
  const later = (work: () => void): void => void asapScheduler.schedule(work)
  return {
    checksum: crc32,
    open: (_, __, owner) => {
      handler = owner
      disk.fail = () => owner.failed(new ClusterError('STORAGE_FAILED', 'a sync failed'))
      disk.incarnations.push(disk.incarnations.length + 1)
      const log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))
      for (const write of disk.writes) {
        const { truncateFrom = Infinity } = write
        if (truncateFrom !== Infinity) log.truncateFrom(truncateFrom)
        blocks = [...blocks.filter(({ first }) => first < truncateFrom), ...write.blocks]
        for (const block of write.blocks) log.append(block)
      }
      const { term = 0, votedFor } = disk.writes.at(-1) ?? {}
      const { replicaId, incarnations } = disk
      const identity = { replicaId, incarnations }
      const snapshot = savedSnapshot(disk.snapshot)
      later(() => owner.opened({ identity, term, votedFor, log, snapshot, recovering: undefined }))
    },
    write: (write) => {
      if (disk.isStalled) return
      later(() => {
        disk.writes.push(write)
        const { truncateFrom = Infinity } = write
        blocks = [...blocks.filter(({ first }) => first < truncateFrom), ...write.blocks]
        handler?.written(write.number)
      })
    },
    read: (from, _, done) => {
      const found = blocks.filter((block) => lastIndexOf(block) >= from)
      later(() => done(found))
    },
    // All entries stay.
    compact: () => undefined,
    plan: () => undefined,
    shrink: later,
    leaveSegment: later,
    measure: (done) => later(() => done({ folderBytes: 0, freeBytes: Infinity, smallLogBytes: 0 })),
    writeSnapshot: (offset, parts, done) => {
      written = new Uint8Array(Buffer.concat([written.subarray(0, offset), ...parts]))
      later(() => done(true))
    },
    finishSnapshot: (done) => {
      disk.snapshot = written
      later(() => done(savedSnapshot(written)))
    },
    keepSnapshots: () => undefined,
    readSnapshot: (_, offset, bytes, done) => {
      later(() => done(disk.snapshot.slice(offset, offset + bytes)))
    },
    close: (done) => {
      handler = undefined
      later(done)
    },
  }
}

function savedSnapshot(bytes: Uint8Array): SavedSnapshot | undefined {
  const decoder = new SnapshotDecoder(crc32)
  decoder.push(bytes)
  return decoder.head === undefined ? undefined : { ...decoder.head, bytes: bytes.length }
}
