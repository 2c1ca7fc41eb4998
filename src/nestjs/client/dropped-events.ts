/** Logs the events that are lost after their `emit` has completed. */
import { Logger } from '@nestjs/common'
import type { Flow } from '../../services/flow/flow.ts'
import { FailureLog } from '../shared/failure-log.ts'

/** Drops within this time share one log line. */
const REPORT_MS = 1_000

/**
 * Returns the log of one service's dropped events.
 * @param receiver the text after "dropped 2 events for" in the log line
 */
export function droppedEventsOf(flow: Flow, receiver: string): FailureLog {
  const write = (count: number, reason: string): void => {
    const events = count === 1 ? '1 event' : `${count} events`
    new Logger('ClusterClient').error(`dropped ${events} for ${receiver}: ${reason}`)
  }
  const { environment } = flow.mesh
  // Log without delay once the node has closed, because the process may exit.
  return new FailureLog(write, (report) =>
    flow.isEnded
      ? environment.microtask(report)
      : environment.scheduler.schedule(report, REPORT_MS),
  )
}
