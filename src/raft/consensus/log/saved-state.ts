/** What the algorithm gives to its storage, and gets back at a start. */
import type { EntryBlock, Index, LogPosition, RaftLog, Term } from '../raft/raft-log.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReplicaIdentity } from '../raft/identity.ts'
import type { SnapshotHead } from './snapshot-bytes.ts'

/** What the disk gets in one piece: the present term and vote, and changes of the log. */
export interface LogWrite {
  readonly number: number
  readonly term: Term
  readonly votedFor: Pid | undefined
  /** Whether the log begins anew behind a snapshot, without anything that was written before. */
  readonly isRestart: boolean
  /** Removes this entry and all behind it, before `blocks` are appended. */
  readonly truncateFrom: Index | undefined
  /** The term of the entry before the first block; 0 without blocks. */
  readonly previousTerm: Term
  /** See `Raft.recovering`. */
  readonly recovering: LogPosition | undefined
  readonly blocks: readonly EntryBlock[]
  /** The last entry of the log afterwards. */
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
  /** The replica goes on with this object. It begins at the snapshot, or before it. */
  readonly log: RaftLog
  /** What an earlier run has noted as committed. */
  readonly commitIndex?: Index | undefined
  /** Whether the last run has closed with the state at `commitIndex`. */
  readonly wasClosed?: boolean
  /** See `Raft.isDisputed`. */
  readonly isDisputed?: boolean
  readonly snapshot?: SavedSnapshot | undefined
  readonly recovering: LogPosition | undefined
  /** A file that the folder lacks, and that may have the lost entries. */
  readonly missingFile?: string | undefined
}
