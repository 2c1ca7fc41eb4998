/** Converts a node's events and dead letters to log records. */
import { isBug } from '../common/handlers/failure-reports.ts'
import type { DeadLetter } from '../common/model/dead-letter.ts'
import type { CallMeter } from '../services/flow/call-meters.ts'
import type { TallyType } from '../common/ports/facilities/tallies.ts'
import type { NodeEvent } from '../common/model/node-event.ts'
import { GROUP_CHANNELS, channelField } from '../common/model/channel.ts'
import type { ReplicaLogEvent } from '../raft/replication/admin/node-replicas.ts'
import type { ReplicaState } from '../raft/replication/admin/report.ts'

/** The levels that `logTo` uses. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** One log line. `RepeatLimit` defines which records count as repeats. */
export interface LogRecord {
  readonly level: LogLevel
  /** The message, which is constant for each kind of record. */
  readonly text: string
  readonly fields: LogFields
}

/** The structured fields of a log record. */
export interface LogFields {
  /** The other node's pid. Not named `pid`, which loggers often use for the process id. */
  readonly peer?: number | undefined
  readonly reason?: string | undefined
  readonly [name: string]: unknown
}

/** Returns the log record for an event. */
export function recordOfEvent(event: NodeEvent): LogRecord {
  const [level, text] = levelAndText(event)
  const { type: _, ...rest } = event as { readonly type: string; readonly pid?: number }
  const { pid: peer, error: err, ...others } = rest as Readonly<Record<string, unknown>>
  const fields = {
    ...(peer === undefined ? {} : { peer: peer as number }),
    ...others,
    ...(err === undefined ? {} : { err }),
  }
  return { level, text, fields }
}

const ROUTINE = new Set<DeadLetter['reason']>(['closed', 'expired', 'peer-restarted'])

/** Returns the log record for a dead letter. It omits the message, which may be confidential. */
export function recordOfDeadLetter(deadLetter: DeadLetter): LogRecord {
  const { envelope, reason, outcome, detail } = deadLetter
  // An invalid envelope can be any value.
  const { pid: peer, msgId } = (envelope ?? {}) as Partial<DeadLetter['envelope']>
  const fields = { peer, msgId, reason, outcome, ...(detail === undefined ? {} : { detail }) }
  // Log routine losses of Raft and store messages as debug: they are resent, and some are lost at
  // every member restart.
  const isRoutine = GROUP_CHANNELS.includes(deadLetter.channel ?? '') && ROUTINE.has(reason)
  return {
    level: isRoutine ? 'debug' : 'warn',
    text: 'dead letter',
    fields: { ...fields, ...channelField(deadLetter.channel) },
  }
}

/**
 * Returns the log record for a failed call. The error is omitted, since it may quote a payload. The
 * exception is a bug in a handler, whose stack appears nowhere else.
 */
export function recordOfCall(
  { side, kind, name }: Pick<CallMeter, 'side' | 'kind' | 'name'>,
  code: string,
  err?: unknown,
): LogRecord {
  const hasStack = side === 'provider' && err !== undefined && isBug(err)
  const fields = { side, kind, name, reason: code, ...(hasStack && { err }) }
  return { level: 'warn', text: 'call failed', fields }
}

/** The log message that resolves earlier warnings about a lost peer. */
export const ALL_ARRIVED = 'peer is back, and all topic messages and broadcasts have arrived'
/** Replaces `ALL_ARRIVED` on a node with bus topics, whose losses are not tracked. */
export const KEPT_ARRIVED =
  "peer is back, and the kept messages have arrived: topics with via: 'bus' may have a gap"

const TALLY_TEXTS: Partial<Record<TallyType, string>> = {
  rejected: 'a value does not match its schema',
  'job-failed': 'job failed',
  'lock-lost': 'lock lost',
  'lease-lost': 'lease lost',
}

/**
 * Returns the log record for a counted event, or undefined if it is logged elsewhere or not at all.
 */
export function recordOfTally(type: TallyType, name: string): LogRecord | undefined {
  const text = TALLY_TEXTS[type]
  return text === undefined ? undefined : { level: 'warn', text, fields: { name } }
}

const STATE_LEVELS: Partial<Record<ReplicaState, LogLevel>> = {
  current: 'info',
  starting: 'info',
  joining: 'info',
  stalled: 'error',
  diverged: 'error',
  'disk-full': 'error',
  excluded: 'error',
  failed: 'error',
}

/** Returns the log record for a replica event. */
export function recordOfReplica(event: ReplicaLogEvent): LogRecord {
  const record = (level: LogLevel, text: string, fields: LogFields): LogRecord => {
    return { level, text, fields: { group: event.group, ...fields } }
  }
  switch (event.type) {
    case 'state': {
      const { state, problem } = event.report
      return record(STATE_LEVELS[state] ?? 'warn', `replica ${state}`, { detail: problem })
    }
    case 'leader': {
      const { leader, role, term } = event.report
      return record('info', leader === undefined ? 'leader lost' : 'leader elected', {
        leader,
        role,
        term,
      })
    }
    case 'members':
      return record('info', 'group members', { voters: event.report.voters })
    case 'warning':
      return record('warn', 'replica warning', { reason: event.text })
    case 'message-ignored':
      return record('warn', 'replica ignores a peer', { peer: event.pid, reason: event.reason })
    case 'snapshot-failed':
      return record('error', 'snapshot failed', { err: event.error })
    case 'state-mismatch':
      return record('error', 'replica states differ', { peer: event.pid, index: event.index })
    case 'state-repaired':
      return record('warn', 'replica state repaired', { peer: event.pid, index: event.index })
  }
}

function levelAndText(event: NodeEvent): readonly [LogLevel, string] {
  switch (event.type) {
    case 'link':
      if (event.state === 'connecting' || event.state === 'idle')
        return ['debug', `link ${event.state}`]
      if (event.occasional) return ['debug', `link ${event.state}`]
      return [event.state === 'up' || event.goodbye ? 'info' : 'warn', `link ${event.state}`]
    case 'bound':
      return ['info', 'node listening']
    case 'closed':
      return ['info', 'node closed']
    case 'accepted-by-peer':
      return ['debug', 'accepted by peer']
    case 'peer-restarted':
      return ['info', 'peer restarted']
    case 'bind-failed':
      return ['error', 'node cannot listen']
    case 'link-failed':
      return ['error', 'cannot open a link: out of file descriptors']
    case 'refused-by-peer':
      return [event.reason === 'superseded' ? 'error' : 'warn', 'refused by peer']
    case 'refused-peer':
      return ['warn', 'refused a peer']
    case 'bad-frame':
      return ['warn', 'dropped an invalid frame']
    case 'admit-failed':
      return ['error', 'admit callback failed']
    case 'peers-refused':
      return ['error', 'peer change refused']
    case 'discovery-failed':
      return ['warn', 'discovery failed']
    case 'pid-taken':
      return ['error', 'several members claim the same pid']
    case 'outbox-error':
      return ['error', 'a stream that feeds the outbox has failed']
    case 'inbox-unobserved':
      return ['warn', 'the inbox has no subscriber']
    case 'event-loop-lag':
      return ['warn', 'this process stalled']
  }
}
