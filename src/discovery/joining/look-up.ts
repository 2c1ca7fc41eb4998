/** Turns the option `dns` into endpoints. */
import { isIPv6 } from 'node:net'
import { type Observable, type SchedulerLike, catchError, defer, first, map, timeout } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { HostEndpoint } from '../../common/model/endpoint.ts'
import type { JoinSettings } from './join-options.ts'

/** How long a look-up may take, unless the one before it has timed out. */
export const LOOK_UP_MS = 3_000

/** How to look a name up. */
export interface LookUpOptions {
  readonly scheduler: SchedulerLike
  readonly timeoutMs?: number
  /** The family in which the node listens. */
  readonly family?: 4 | 6
}

/** Returns whether a look-up has failed without saying that the name has no records. */
export function isUnanswered({ cause }: { readonly cause?: unknown }): boolean {
  const text = `${(cause as { readonly code?: unknown } | undefined)?.code} ${messageOf(cause)}`
  return !/ENOTFOUND|ENODATA|EBADNAME|NXDOMAIN|it has no records/.test(text)
}

/** What `dns` must name. An ordinary Service has one address, which is that of no member. */
export const LISTING_ADVICE =
  'the name must list every member, even before it is ready, as a headless Service of Kubernetes ' +
  'does with publishNotReadyAddresses'

/** Returns what to do about a failed look-up. */
export function adviceFor(error: { readonly cause?: unknown }): string {
  const suspect = isUnanswered(error) ? 'the name servers of this machine' : 'the spelling'
  return `check ${suspect}; ${LISTING_ADVICE}`
}

/** Returns whether a name has SRV records, which name a process instead of a host. */
export function isService(name: string): boolean {
  return name.startsWith('_')
}

/** Returns an IP address or a name as it stands in an endpoint. */
export function hostOf(address: string): string {
  return isIPv6(address) && !address.includes('%') ? new URL(`tcp://[${address}]`).host : address
}

/** Emits the endpoints that a name lists, at least one. Errors with `DISCOVERY_FAILED`. */
export function lookUp(
  name: string,
  { resolver, scheme, port }: JoinSettings,
  { scheduler, timeoutMs = LOOK_UP_MS, family = 4 }: LookUpOptions,
): Observable<readonly HostEndpoint[]> {
  const records = isService(name)
    ? defer(() => resolver.srv(name))
    : defer(() => (family === 6 ? resolver.addresses(name, 6) : resolver.addresses(name))).pipe(
        map((addresses) => addresses.map((address) => ({ name: address, port }))),
      )
  return records.pipe(
    first(),
    timeout({ first: timeoutMs, scheduler, with: () => fail('no name server answered') }),
    // The target "." means that there is no such service. Node.js reports it as "".
    map((found) => found.filter((one) => one.name !== '' && one.name !== '.')),
    map((found) => (found.length > 0 ? found : fail('it has no records'))),
    map((found) =>
      found.map((one): HostEndpoint => ({ scheme, host: hostOf(one.name), port: one.port })),
    ),
    catchError((cause: unknown) => {
      const advice = adviceFor({ cause })
      const message = `cannot look up the members at "${name}" (${messageOf(cause)}): ${advice}`
      throw new ClusterError('DISCOVERY_FAILED', message, { cause })
    }),
  )
}

function fail(reason: string): never {
  throw new ClusterError('DISCOVERY_FAILED', reason)
}
