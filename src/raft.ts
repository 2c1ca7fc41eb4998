/**
 * A state machine that is replicated to the disks of several nodes.
 * @module rx-cluster/raft
 */
export { openReplica } from './raft/replication/open-replica.ts'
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
} from './raft/replication/replica.ts'
export type { Index, Term } from './raft/consensus/raft/raft-log.ts'
export { fileStorage } from './raft/storage/file-storage.ts'
export type { ReplicaStorage } from './raft/consensus/log/storage.ts'
export type { IgnoreReason, ReplicaStatus, Role } from './raft/consensus/raft/status.ts'
export type {
  Applied,
  CommandPosition,
  StateMachine,
} from './raft/replication/state/state-machine.ts'
export { type LeadershipTerm, whileLeader } from './raft/replication/while-leader.ts'
export { openStore } from './raft/store/server/open-store.ts'
export {
  type ConnectOptions,
  type StoreMailbox,
  connectStore,
} from './raft/store/client/connect-store.ts'
export { type UpdateOnceOptions, updateOnce } from './raft/store/client/update-once.ts'
export type { UpdateOnceResult } from './raft/store/client/update-once/update-batch.ts'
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
} from './raft/store/client/store.ts'
export type {
  LeaseId,
  Revision,
  StoreChange,
  StoreEntry,
} from './raft/store/state/store-command.ts'
export { backupStore } from './raft/backup/backup-store.ts'
export { type RestoreSummary, restoreStore } from './raft/backup/restore-store.ts'
export type { BackupSummary } from './raft/backup/backup-format.ts'
export type { BackupOptions, BackupProgress } from './raft/backup/store-link.ts'
export { backupReplica } from './raft/backup/backup-replica.ts'
export { restoreReplica } from './raft/backup/restore-replica.ts'
export type { NewGroupOptions } from './raft/backup/found-group.ts'
export { type FolderReport, inspectReplica } from './raft/backup/inspect-replica.ts'
export {
  type RecoverOptions,
  type RecoveryReport,
  recoverReplica,
} from './raft/backup/recover-replica.ts'
