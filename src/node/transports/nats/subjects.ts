/**
 * Builds and parses NATS subjects of the form `rxc.<cluster>.<from>.<to>.<rest>`. NATS does not
 * identify a message's publisher, so pids are authenticated by the server's permissions on `from`
 * and `to`.
 */
import { type Pid, isPid } from '../../../common/model/pid.ts'
import { tokenOf } from '../../../common/ports/bus.ts'
import type { TransportOptions } from '../../../common/ports/transport.ts'
import { parseAddress } from '../net/address.ts'
import { systemError } from '../../../common/base/system-error.ts'

/** Identifies the local node by its cluster and pid. */
export type Self = NonNullable<TransportOptions['self']>

/** The receiver in a subject: one pid, or `all`, which every node may read. */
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

/**
 * Returns the `from` pid of a subject, or undefined if that token is not a pid in canonical decimal
 * form.
 */
export function senderOf(subject: string): Pid | undefined {
  const start = subject.indexOf('.', 'rxc.'.length) + 1
  const token = subject.slice(start, subject.indexOf('.', start))
  const pid = Number(token)
  return isPid(pid) && String(pid) === token ? pid : undefined
}

/**
 * Extracts a connection's address from a reply subject. The other tokens are ignored, because the
 * server does not check permissions on a reply subject.
 */
export function addressIn(reply: string | undefined): string | undefined {
  return /\.(c\.\w{1,32}\.\w{1,16})$/.exec(reply ?? '')?.[1]
}

/**
 * Returns the subject suffix on which an endpoint listens.
 *
 * @throws Error with the code `EINVAL` for an invalid endpoint, or if ZeroMQ keys are given, which
 *   NATS would ignore
 */
export function listenerOf(endpoint: string, security: unknown): string {
  parseAddress(endpoint, 'connect', 'nats')
  if (security !== undefined)
    throw systemError('EINVAL', `${endpoint}: NATS cannot use ZeroMQ keys`)
  return `b.${tokenOf(endpoint.slice('nats://'.length))}`
}
