/** Checks the options of a replica, and derives its tuning from them. */
import { MEMBERS_MAX } from '../consensus/raft/packet.ts'
import { describeValue } from '../../common/base/describe-value.ts'
import {
  A_FUNCTION,
  A_PID,
  A_SCHEDULER,
  A_STRING,
  checkOptions,
  countFrom,
  invalidArgument,
  numberFrom,
  withMethods,
} from '../../common/model/check-arguments.ts'
import { BLOCK_FRAME, type MessageLimits, roomOf } from './members/message-budget.ts'
import { checkMachine } from './state/check-machine.ts'
import { RAFT_TUNING, type RaftTuning } from '../consensus/raft/tuning.ts'
import { type Pid, textPidAdvice } from '../../common/model/pid.ts'
import type { ReplicaOptions } from './replica.ts'

/**
 * The default number of heartbeats per election timeout. There are few, because each costs an idle
 * process a few milliseconds.
 */
const HEARTBEATS = 4
/**
 * Maximum number of full append requests in flight per follower. It is far below what the send
 * queue for that follower holds.
 */
const REQUESTS_IN_FLIGHT = 256

const OPTIONS = {
  required: {
    group: A_STRING,
    members: { expected: 'an array of pids', accepts: Array.isArray },
    storage: withMethods("a storage, such as fileStorage('data/1')", 'open', 'write', 'read'),
    machine: withMethods('a state machine { initial, apply }', 'initial', 'apply'),
  },
  optional: {
    electionTimeoutMs: numberFrom({ min: 1 }),
    heartbeatMs: numberFrom({ min: 1 }),
    diskStallMs: numberFrom({ min: 1 }),
    maxClockDrift: numberFrom({ min: 0, max: 0.5 }),
    maxPending: countFrom({ min: 1 }),
    snapshotBytes: countFrom({ min: 1 }),
    scheduler: A_SCHEDULER,
    random: A_FUNCTION,
  },
}

/** Throws `INVALID_ARGUMENT` unless the node `pid` can open a replica with these options. */
export function checkReplicaOptions<S, C, R>(
  call: string,
  options: ReplicaOptions<S, C, R>,
  pid: Pid,
): void {
  checkOptions(call, options, OPTIONS)
  const { heartbeatMs = 0, electionTimeoutMs = RAFT_TUNING.electionTimeoutMs } = options
  if (heartbeatMs >= electionTimeoutMs) {
    const issue = `heartbeatMs: expected less than electionTimeoutMs (${electionTimeoutMs})`
    throw invalidArgument(call, [`${issue}, got ${heartbeatMs}`])
  }
  checkMachine(call, options.machine)
  // Reject lone surrogates, because encoding would change the name that the other replicas see.
  if (/\p{Surrogate}/u.test(options.group)) {
    throw invalidArgument(call, ['group: expected well-formed Unicode'])
  }
  const problem = problemOfMembers(options.members, pid)
  if (problem !== undefined) throw invalidArgument(call, [`members: ${problem}`])
}

function problemOfMembers(members: readonly unknown[], pid: Pid): string | undefined {
  if (members.length > MEMBERS_MAX)
    return `expected up to ${MEMBERS_MAX} pids, got ${members.length}`
  const at = members.findIndex((member) => !A_PID.accepts(member))
  if (at >= 0)
    return `expected pids, got ${describeValue(members[at])}${textPidAdvice(members[at])}`
  const repeated = members.find((member, index) => members.indexOf(member) !== index)
  if (repeated !== undefined) return `pid ${String(repeated)} is listed twice`
  return members.includes(pid) ? undefined : `this node's pid, ${pid}, is missing`
}

/** Derives the Raft timeouts from the options, and the request sizes from the message limits. */
export function tuningOf<S, C, R>(
  options: ReplicaOptions<S, C, R>,
  limits: MessageLimits,
): RaftTuning {
  const { electionTimeoutMs = RAFT_TUNING.electionTimeoutMs } = options
  const room = roomOf(limits, options.group)
  // Use half of an append request for entries, and the other half for the overhead of their blocks.
  const half = Math.floor(room.maxMessageBytes / 2)
  const blocks = Math.min(half / BLOCK_FRAME.bytes, room.maxMessageValues / BLOCK_FRAME.values)
  return {
    ...RAFT_TUNING,
    electionTimeoutMs,
    heartbeatMs: options.heartbeatMs ?? electionTimeoutMs / HEARTBEATS,
    diskStallMs: options.diskStallMs ?? RAFT_TUNING.diskStallMs,
    leaseClockDrift: options.maxClockDrift,
    version: options.machine.version ?? 1,
    appendBytesMax: Math.min(RAFT_TUNING.appendBytesMax, half),
    appendBlocksMax: Math.min(RAFT_TUNING.appendBlocksMax, Math.floor(blocks)),
    inFlightBytesMax: Math.min(RAFT_TUNING.inFlightBytesMax, REQUESTS_IN_FLIGHT * half),
  }
}
