/** What Raft writes to its storage, and what it loads from there at startup. */
import type { EntryBlock, Index, LogPosition, RaftLog, Term } from '../raft/raft-log.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReplicaIdentity } from '../raft/identity.ts'
import type { SnapshotHead } from './snapshot-bytes.ts'

/** One write to the storage: the current term and vote, and the changes to the log. */
export interface LogWrite {
  readonly number: number
  readonly term: Term
  readonly votedFor: Pid | undefined
  /** Whether to discard the whole log and restart it after an installed snapshot. */
  readonly isRestart: boolean
  /** The first entry to delete, along with all later ones, before `blocks` are appended. */
  readonly truncateFrom: Index | undefined
  /** The term of the entry before the first block; 0 without blocks. */
  readonly previousTerm: Term
  /** See `Raft.recovering`. */
  readonly recovering: LogPosition | undefined
  readonly blocks: readonly EntryBlock[]
  /** The last entry of the log after this write. */
  readonly last: LogPosition
}

/** A snapshot on the disk of a replica. */
export interface SavedSnapshot extends SnapshotHead {
  /** The size of its file. */
  readonly bytes: number
}

/** What a replica has on its disk when it starts. */
export interface SavedState {
  readonly identity: ReplicaIdentity
  readonly term: Term
  readonly votedFor: Pid | undefined
  /** The loaded log, which the replica keeps using. It begins at or before the snapshot. */
  readonly log: RaftLog
  /** The commit index that an earlier run has saved. */
  readonly commitIndex?: Index | undefined
  /** Whether the last run closed its storage, and marked `commitIndex` as valid for local reads. */
  readonly wasClosed?: boolean
  /** See `Raft.isDisputed`. */
  readonly isDisputed?: boolean
  readonly snapshot?: SavedSnapshot | undefined
  readonly recovering: LogPosition | undefined
  /** A file that is missing from the folder, and that may hold the lost entries. */
  readonly missingFile?: string | undefined
}
