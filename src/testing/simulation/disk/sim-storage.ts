/** The storage of a replica on a simulated disk. */
import { AN_OBJECT, type Rule, checkArgument } from '../../../common/model/check-arguments.ts'
import type { Local } from '../world.ts'
import type { ReplicaStorage } from '../../../raft/consensus/log/storage.ts'
import { crc32 } from 'node:zlib'
import { logStorage } from '../../../raft/storage/log-storage.ts'

const A_LOCAL: Rule = {
  expected: "the protocol's second argument",
  accepts: (value) => AN_OBJECT.accepts(value) && 'disk' in (value as object),
}
/**
 * A small log segment size, so that a run, which writes a few hundred kilobytes, needs several
 * segments.
 */
const SEGMENT_BYTES = 65_536

/**
 * The simulated equivalent of `fileStorage`. It keeps the same log format on a process's simulated
 * disk, with 64 KiB segments.
 *
 *     openReplica(node, { group: 'counter', members, storage: simStorage(local), machine })
 */
export function simStorage(local: Pick<Local, 'disk' | 'scheduler' | 'random'>): ReplicaStorage {
  checkArgument('simStorage', 'local', local, A_LOCAL)
  const { disk, scheduler, random } = local
  return logStorage(disk, { scheduler, random }, crc32, { segmentBytes: SEGMENT_BYTES })
}
