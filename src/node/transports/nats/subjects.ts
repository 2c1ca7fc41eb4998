/**
 * Subjects have the form `rxc.<cluster>.<from>.<to>.<rest>`. NATS does not name a publisher, so the
 * server's permissions on `from` and `to` are what proves a pid.
 */
import { type Pid, isPid } from '../../../common/model/pid.ts'
import { tokenOf } from '../../../common/ports/bus.ts'
import type { TransportOptions } from '../../../common/ports/transport.ts'
import { parseAddress } from '../net/address.ts'
import { systemError } from '../../../common/base/system-error.ts'

/** A node of a cluster. */
export type Self = NonNullable<TransportOptions['self']>

/** Every node may read what is sent to `all`. */
export type Addressee = Pid | 'all'

/** Returns a subject, or a pattern. */
export function subjectOf(
  cluster: string,
  from: Addressee | '*',
  to: Addressee,
  rest: string,
): string {
  return ['rxc', tokenOf(cluster), from, to, rest].join('.')
}

/** Returns undefined where `from` is not a pid in its only decimal form. */
export function senderOf(subject: string): Pid | undefined {
  const start = subject.indexOf('.', 'rxc.'.length) + 1
  const token = subject.slice(start, subject.indexOf('.', start))
  const pid = Number(token)
  return isPid(pid) && String(pid) === token ? pid : undefined
}

/** Returns the `rest` of a connection's subject. The other tokens of a reply subject are unproven. */
export function addressIn(reply: string | undefined): string | undefined {
  return /\.(c\.\w{1,32}\.\w{1,16})$/.exec(reply ?? '')?.[1]
}

/**
 * Returns the `rest` of the subject at which an endpoint listens.
 *
 * @throws Error with the code `EINVAL`, also for keys, which NATS would ignore
 */
export function listenerOf(endpoint: string, security: unknown): string {
  parseAddress(endpoint, 'connect', 'nats')
  if (security !== undefined)
    throw systemError('EINVAL', `${endpoint}: NATS cannot use ZeroMQ keys`)
  return `b.${tokenOf(endpoint.slice('nats://'.length))}`
}
