/** Notices when a node sends the envelopes of several senders on under their own `msgId`s. */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Environment } from '../../common/ports/environment.ts'

/** @returns a function to call with the first sender of each forwarded envelope */
export function watchForwardedIds(
  pid: Pid,
  environment: Environment,
): (origin: Incarnation) => void {
  let first: Incarnation | undefined
  let hasWarned = false
  return (origin) => {
    if (hasWarned || origin === (first ??= origin)) return
    hasWarned = true
    environment.warn?.(
      `node ${pid} has forwarded envelopes of two senders, or of one that has restarted, ` +
        'with their msgIds, which may be equal, so dedupe may drop distinct messages and replies ' +
        'may be mixed up: forward { pid, msg: envelope.msg } instead of { ...envelope, pid }',
    )
  }
}
