/**
 * Warns when a node forwards envelopes from several senders with their original `msgId`s, which may
 * collide.
 */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { ErrorReports } from '../../common/ports/facilities/error-reports.ts'

/** @returns a function to call with the original sender of each forwarded envelope */
export function watchForwardedIds(
  pid: Pid,
  environment: Environment,
): (origin: Incarnation) => void {
  let first: Incarnation | undefined
  const reports = new ErrorReports(environment)
  return (origin) => {
    if (origin === (first ??= origin)) return
    reports.warnOnce(
      'two senders',
      `node ${pid} has forwarded envelopes of two senders, or of one that has restarted, ` +
        'with their msgIds, which may be equal, so dedupe may drop distinct messages and replies ' +
        'may be mixed up: forward { pid, msg: envelope.msg } instead of { ...envelope, pid }',
    )
  }
}
