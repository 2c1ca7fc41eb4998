/** Writes what happens to a node to the logger of an application. */
import { type Observable, type SchedulerLike, Subscription } from 'rxjs'
import type { NodeEvent } from '../common/model/node-event.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import {
  A_SCHEDULER,
  checkArgument,
  checkOptions,
  numberFrom,
  withMethods,
} from '../common/model/check-arguments.ts'
import { TIMER_MS_MAX } from '../common/ports/long-timer.ts'
import { defaultScheduler, systemEnvironment } from '../common/runtime/system.ts'
import {
  ALL_ARRIVED,
  KEPT_ARRIVED,
  type LogRecord,
  recordOfCall,
  recordOfDeadLetter,
  recordOfEvent,
  recordOfReplica,
  recordOfTally,
} from './log-records.ts'
import { findFlow } from '../services/flow/flow.ts'
import { servicesBehind, servicesOf } from '../common/ports/node-services.ts'
import { textProperty } from '../common/base/thrown-text.ts'
import { storeMetersOf } from '../raft/replication/admin/store-meters.ts'
import { RepeatLimit } from './repeat-limit.ts'
import { replicasOfNode } from '../raft/replication/admin/node-replicas.ts'

const A_NODE = withMethods('a node', 'close')
const A_LOGGER = withMethods('a logger with info, warn and error methods', 'info', 'warn', 'error')
const OPTIONS = {
  optional: { repeatMs: numberFrom({ min: 0, max: TIMER_MS_MAX }), scheduler: A_SCHEDULER },
}

/** A logger that takes the fields first and the message second, such as `console` or pino. */
export interface Logger {
  debug?(fields: object, text: string): void
  info(fields: object, text: string): void
  warn(fields: object, text: string): void
  error(fields: object, text: string): void
}

/** Options for `logTo`. */
export interface LogOptions {
  /**
   * How long repeats of a log record are suppressed and only counted, in milliseconds. Default:
   * 10,000.
   */
  readonly repeatMs?: number | undefined
  /** The scheduler that times `repeatMs`. Default: real time. */
  readonly scheduler?: SchedulerLike | undefined
}

/**
 * Logs a node's events, its dead letters, changes in its replicas, and failed calls and jobs.
 *
 * ```ts no-run
 * import { createNode, logTo } from 'rx-cluster'
 *
 * const node = await createNode('cluster.json', 1)
 * logTo(node, console)
 * ```
 *
 * Each record's fields include the cluster name, this node's pid as `node`, the other node's pid as
 * `peer`, and any error as `err`. Message contents are never logged, unless an error quotes them.
 * If a record repeats, the first occurrence is written immediately, and the latest is written after
 * `repeatMs` with the count in `repeated`.
 *
 * If the logger throws, the node is unaffected and the process emits one warning.
 *
 * @param node the node to log. Logging stops when it has closed
 * @param logger receives the fields first and the message second
 * @returns a subscription; unsubscribe to stop logging
 */
export function logTo(
  node: Pick<ClusterNode, 'cluster' | 'pid' | 'events' | 'deadLetters' | 'close'>,
  logger: Logger,
  options: LogOptions = {},
): Subscription {
  checkArgument('logTo', 'node', node, A_NODE)
  checkArgument('logTo', 'logger', logger, A_LOGGER)
  checkOptions('logTo', options, OPTIONS)
  const { cluster, pid } = node
  const write = ({ level, text, fields }: LogRecord): void =>
    logger[level]?.({ cluster, node: pid, ...fields }, text)
  return logRecords(node, node.events, write, options)
}

/** Passes a node's log records to `write`, with repeats rate-limited, until the node has closed. */
export function logRecords(
  node: Pick<ClusterNode, 'pid' | 'deadLetters'>,
  events: Observable<NodeEvent>,
  write: (record: LogRecord) => void,
  { repeatMs = 10_000, scheduler = defaultScheduler }: LogOptions = {},
): Subscription {
  let hasFailed = false
  const tryWrite = (record: LogRecord): void => {
    try {
      write(record)
    } catch (error) {
      if (!hasFailed) systemEnvironment.warn?.(loggerFailed(node.pid, error))
      hasFailed = true
    }
  }
  const limit = new RepeatLimit(tryWrite, repeatMs, scheduler)
  const log = new Subscription(() => limit.end())
  log.add(events.subscribe((event) => limit.add(recordOfEvent(event))))
  log.add(replicasOfNode(node).logEvents.subscribe((event) => limit.add(recordOfReplica(event))))
  const flow = findFlow(node)
  log.add(
    flow?.offlineQueues?.replays.complete.subscribe((peer) =>
      limit.add({
        level: 'info',
        text: flow.hasBusTopics ? KEPT_ARRIVED : ALL_ARRIVED,
        fields: { peer },
      }),
    ),
  )
  for (const meters of [flow?.meters, storeMetersOf(node)]) {
    log.add(
      meters?.failures.subscribe(({ meter, code, error }) =>
        limit.add(recordOfCall(meter, code, error)),
      ),
    )
  }
  log.add(
    servicesBehind(node)?.errors.unmetered.subscribe(({ name, error }) =>
      limit.add(
        recordOfCall(
          { side: 'provider', kind: 'request', name },
          textProperty(error, 'code') ?? 'HANDLER_FAILED',
          error,
        ),
      ),
    ),
  )
  log.add(
    servicesOf(node)?.tallies?.added.subscribe(({ type, name }) => {
      const record = recordOfTally(type, name)
      if (record !== undefined) limit.add(record)
    }),
  )
  log.add(
    node.deadLetters.subscribe({
      next: (deadLetter) => limit.add(recordOfDeadLetter(deadLetter)),
      // Stop logging here, because `deadLetters` is the last stream to complete.
      complete: () => log.unsubscribe(),
    }),
  )
  return log
}

function loggerFailed(pid: number, error: unknown): string {
  return `the logger of node ${pid} threw an error, so its log has gaps: ${String(error)}`
}
