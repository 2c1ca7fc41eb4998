/** Lets a simulation check every step of every replica. */
import type { Raft, RaftEffect, RaftEvent } from '../consensus/raft/raft-state.ts'
import type { CommandHeader } from '../consensus/log/command.ts'
import type { Index } from '../consensus/raft/raft-log.ts'
import type { Pid } from '../../common/model/pid.ts'

/** Called by all replicas of the process. */
export interface ReplicaObserver {
  /** A replica has read its disk. */
  started(raft: Raft, group: string): void
  /** A step has broken a rule of the algorithm, and the replica has failed. */
  violated(pid: Pid, group: string, rule: string): void
  /** Called before the effects are performed. */
  stepped(
    raft: Raft,
    group: string,
    event: RaftEvent,
    effects: readonly RaftEffect[],
    nowMs: number,
  ): void
  /**
   * A command has been applied to the state machine. `outcome` has its result or error, and the
   * hash of the state.
   */
  applied(pid: Pid, group: string, header: CommandHeader, index: Index, outcome: unknown): void
}

/**
 * The process-wide observer. Without one, a replica pays for only one comparison per step and
 * command.
 */
export const observation: { observer: ReplicaObserver | undefined } = { observer: undefined }
