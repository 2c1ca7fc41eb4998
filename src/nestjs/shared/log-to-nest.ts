/**
 * Writes the warnings and errors of a node to Nest's logger.
 *
 * Every `ClusterWarning` of the process goes there too, although Node.js also prints it.
 */
import { Logger } from '@nestjs/common'
import { filter, fromEvent, share, tap } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { ALL_ARRIVED, KEPT_ARRIVED, type LogRecord } from '../../observability/log-records.ts'
import { logRecords } from '../../observability/log-to.ts'
import { simulation } from '../../common/ports/stand-ins.ts'
import { watchEvents } from '../../common/runtime/watch-events.ts'
import { describeThrown, throwSiteOf } from '../../common/ports/facilities/error-reports.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'

/** Matches warnings about a replica, which the node's log records already cover. */
const OF_REPLICA = /^node \d+: the replica of /

const PID_ADVICE =
  'give each instance its own pid, or use the join option to assign pids automatically'

const logger = new Logger('ClusterNode')
const logged = new WeakSet<object>()
/** Logs process warnings. They do not identify a node object, so all nodes share one listener. */
const processWarnings = fromEvent<Error>(process, 'warning').pipe(
  filter(({ name, message }) => name === 'ClusterWarning' && !OF_REPLICA.test(message)),
  tap(({ message }) => logger.warn(message)),
  share(),
)

/** Logs until the node has closed. Further calls for the same node have no effect. */
export function logToNest(node: ClusterNode): void {
  // Skip a simulated node: it may never close, so the process listener would leak the whole run.
  if (logged.has(node) || simulation.standIns !== undefined) return
  logged.add(node)
  const write = (record: LogRecord): void => {
    const { level, text, fields } = record
    if (text === ALL_ARRIVED || text === KEPT_ARRIVED)
      logger.log(`node ${node.pid}: ${lineOf(record)}`)
    if (level !== 'warn' && level !== 'error') return
    const advice = fields.reason === 'superseded' ? `: ${PID_ADVICE}` : ''
    logger[level](`node ${node.pid}: ${lineOf(record)}${advice}${stackOf(fields['err'])}`)
  }
  logRecords(node, watchEvents(node), write).add(processWarnings.subscribe())
}

function lineOf({ text, fields }: LogRecord): string {
  const details = Object.entries(fields)
    // Omit `state`: the text already includes the link state.
    .filter(([name, value]) => value !== undefined && name !== 'state')
    .map(
      ([name, value]) =>
        `${name}: ${typeof value === 'number' ? Math.round(value) : messageOf(value)}`,
    )
  return details.length === 0 ? text : `${text} (${details.join(', ')})`
}

/**
 * Returns the stack trace to log, if any. It is omitted for a `ClusterError` whose message is
 * enough, since that stack only leads into the library.
 */
function stackOf(error: unknown): string {
  return saysAll(error) || throwSiteOf(error) === '' ? '' : `\n${describeThrown(error)}`
}

function saysAll(error: unknown): boolean {
  if (!isClusterError(error)) return false
  const { cause, message } = error
  return cause === undefined || (saysAll(cause) && message.includes(messageOf(cause)))
}
