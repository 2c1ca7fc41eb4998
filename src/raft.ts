/** `rx-cluster/raft`: a state machine that is replicated to the disks of several nodes. */
export { openReplica } from './replication/open-replica.ts'
export type {
  GroupMailbox,
  GroupMembers,
  MemberChange,
  MessageProblem,
  ReadOptions,
  Replica,
  ReplicaEvent,
  ReplicaOptions,
  SnapshotSummary,
} from './replication/replica.ts'
export type { Index, Term } from './consensus/raft/raft-log.ts'
export { fileStorage } from './storage/file-storage.ts'
export type { ReplicaStorage } from './consensus/log/storage.ts'
export type { IgnoreReason, ReplicaStatus, Role } from './consensus/raft/status.ts'
export type { Applied, CommandPosition, StateMachine } from './replication/state-machine.ts'
export { type LeadershipTerm, whileLeader } from './replication/while-leader.ts'
export { openStore } from './store/server/open-store.ts'
export {
  type ConnectOptions,
  type StoreMailbox,
  connectStore,
} from './store/client/connect-store.ts'
export type {
  ClientOptions,
  Condition,
  HeldLock,
  JobLock,
  Lease,
  RejectedEntry,
  ReplicatedStore,
  Store,
  StoreCalls,
  StoreOptions,
  StoreReadOptions,
  StoreUpdate,
  StoreView,
  Transaction,
  TransactionResult,
  TransactionWrite,
  Written,
} from './store/client/store.ts'
export type { LeaseId, Revision, StoreChange, StoreEntry } from './store/state/store-command.ts'
export { backupStore } from './backup/backup-store.ts'
export { type RestoreSummary, restoreStore } from './backup/restore-store.ts'
export type { BackupSummary } from './backup/backup-format.ts'
export type { BackupOptions, BackupProgress } from './backup/store-link.ts'
export { backupReplica, restoreReplica } from './backup/backup-replica.ts'
export type { NewGroupOptions } from './backup/found-group.ts'
export { type FolderReport, inspectReplica } from './backup/inspect-replica.ts'
export {
  type RecoverOptions,
  type RecoveryReport,
  recoverReplica,
} from './backup/recover-replica.ts'
