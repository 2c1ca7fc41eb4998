/** The source `dns`: the peers that a name stands for. */
import { type Observable, catchError, defer, from, map, throwError } from 'rxjs'
import type { SchedulerLike } from 'rxjs'
import {
  A_FUNCTION,
  A_SCHEDULER,
  type Rule,
  anyOf,
  checkArgument,
  checkOptions,
  integerFrom,
  invalidArgument,
  numberFrom,
  oneOf,
  withMethods,
} from '../model/check-arguments.ts'
import { type DnsResolver, systemResolver } from './dns-resolver.ts'
import type { Peer, Peers } from '../model/peer.ts'
import { type Pid, isPid } from '../model/pid.ts'
import { STEADY_OPTIONS, type SteadyOptions, steady } from './steady.ts'
import { defaultScheduler, systemRandom } from '../ports/system.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { PeerSource } from './peer-source.ts'
import { PORT_MAX } from '../model/endpoint.ts'
import type { Random } from '../base/seeded-random.ts'
import { SourceReports } from './source-reports.ts'
import { describeValue } from '../base/describe-value.ts'
import { isIPv6 } from 'node:net'
import { mergerOf } from './merge-peers.ts'
import { pidOfAddress } from './ipv4-pid.ts'
import { pidOfHost } from './ordinal-pid.ts'
import { poll } from './poll.ts'

/** What a record says about one member. */
export interface DnsRecord {
  /** The target of an SRV record, or an address. */
  readonly host: string
  readonly port: number
}

/** Options of `dns`. */
export interface DnsOptions extends SteadyOptions {
  /**
   * The service of the SRV records, such as `_orders._tcp`, or '' where the name has it already.
   * Their targets become the hosts of the peers. Default: the addresses of the name are the peers.
   */
  readonly srv?: string | undefined
  /** The scheme of the peers. Default: that of the node whose `peers` subscribe, or `tcp`. */
  readonly scheme?: 'tcp' | 'tls' | undefined
  /** The port of all peers. Default: the one of each SRV record. */
  readonly port?: number | undefined
  /**
   * The pid of a record: `ordinal` takes it from a name such as `orders-0`, as `ordinalPid` does,
   * and `ipv4` from an address, as `ipv4Pid` does. A function may return undefined for a record
   * that is no member. Default: `ordinal` with `srv`, otherwise `ipv4`.
   */
  readonly pid?: 'ordinal' | 'ipv4' | ((record: DnsRecord) => Pid | undefined) | undefined
  /**
   * How long a peer is kept after the last answer with it, in milliseconds. It should exceed the
   * time of DNS caches plus a restart. Default: 90,000, or 15,000 where pids are IPv4 addresses.
   */
  readonly graceMs?: number | undefined
  /** When to ask again, in milliseconds, give or take a fifth. Default: 5,000. */
  readonly everyMs?: number | undefined
  /** Looks the name up. Default: by the DNS servers of the system, without /etc/hosts. */
  readonly resolver?: DnsResolver | undefined
  /** Returns a number in [0, 1), one per wait. Default: `Math.random`. */
  readonly random?: Random | undefined
  /** Schedules the look-ups. Default: `asyncScheduler`. */
  readonly scheduler?: SchedulerLike | undefined
}

/** CoreDNS caches for 30 s, so a short absence can last that long, or twice behind a second cache. */
const GRACE_MS = 90_000

/** Accepts resolvers. */
export const A_RESOLVER: Rule = withMethods('an object with srv and addresses', 'srv', 'addresses')
/** Accepts names to look up. */
export const A_NAME: Rule = {
  expected: 'a host name',
  accepts: (value) => typeof value === 'string' && /^[^\s:/]+$/.test(value),
}
const A_SERVICE: Rule = {
  expected: 'a service such as "_orders._tcp", or ""',
  accepts: (value) => typeof value === 'string' && /^(_[^.\s]+\._[^.\s]+)?$/.test(value),
}
const OPTIONS = {
  optional: {
    ...STEADY_OPTIONS,
    srv: A_SERVICE,
    scheme: oneOf('tcp', 'tls'),
    port: integerFrom({ min: 1, max: PORT_MAX }),
    pid: anyOf(oneOf('ordinal', 'ipv4'), A_FUNCTION),
    everyMs: numberFrom({ min: 1 }),
    resolver: A_RESOLVER,
    random: A_FUNCTION,
    scheduler: A_SCHEDULER,
  },
}

/**
 * Emits the peers that a name stands for, and looks it up again and again.
 *
 * ```ts usage
 * dns('orders.default.svc.cluster.local', { srv: '_cluster._tcp' }).subscribe(node.peers)
 * dns('orders.internal', { port: 7000 }).subscribe(node.peers)
 * ```
 *
 * An answer that fails, or that is empty, changes nothing: `events` emits `discovery-failed` once,
 * until the name can be looked up again. Peers leave as `steady` says. Records without a pid are
 * left out, and reported. The records hold no public keys, so beyond one machine the cluster needs
 * a `clusterSecret` or TLS.
 *
 * The source is RFC 2782 for SRV records, and the DNS specification of Kubernetes for those of a
 * headless Service.
 *
 * @param name the host name; with `srv` the name that follows the service
 * @returns an Observable that never ends; a subscription costs a look-up every `everyMs`
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid, and where neither
 *   `srv` nor `port` is given
 * @see {@link ordinalPid} and {@link ipv4Pid} give this process its own pid.
 */
export function dns(name: string, options: DnsOptions): Observable<Peers> {
  checkArgument('dns', 'name', name, A_NAME)
  checkOptions('dns', options, OPTIONS)
  const { srv, port, missing, resolver = systemResolver } = options
  const { everyMs = 5_000, random = systemRandom, scheduler = defaultScheduler } = options
  if (srv === undefined && port === undefined) {
    throw invalidArgument('dns', ['port: expected a number, since there is no srv, got nothing'])
  }
  const rule = pidRule(options)
  const { graceMs = rule.graceMs } = options
  const query = srv === undefined || srv === '' ? name : `${srv}.${name}`
  const records = (): Observable<readonly DnsRecord[]> =>
    srv === undefined
      ? from(resolver.addresses(name)).pipe(
          map((hosts) => hosts.map((host) => ({ host, port: port as number }))),
        )
      : from(resolver.srv(query)).pipe(
          // The target "." means that there is no such service. Node.js reports it as "".
          map((found) => found.filter((one) => one.name !== '' && one.name !== '.')),
          map((found) => found.map((one) => ({ host: one.name, port: port ?? one.port }))),
        )
  const answers = new PeerSource((node) => {
    const reports = new SourceReports(node)
    const recordReports = new SourceReports(node)
    const scheme = options.scheme ?? node?.scheme ?? 'tcp'
    const merge = mergerOf(recordReports)
    const ask = (): Observable<Peers> =>
      defer(records).pipe(
        map((found) => merge(peersOf(query, scheme, found, rule, recordReports))),
        // The option `pid` may throw, too.
        catchError((cause: unknown) => throwError(() => failure(query, cause))),
      )
    return poll(ask, reports, { everyMs, scheduler, random })
  })
  return answers.pipe(steady({ missing, graceMs, scheduler }))
}

/** Chooses the pid of a record. */
interface PidRule {
  readonly of: (record: DnsRecord) => Pid | undefined
  /** What a record without a pid lacks; undefined where it may have none. */
  readonly lack: string | undefined
  /** Absent where a replaced member gets a new pid: waiting would only inflate the majority. */
  readonly graceMs?: number
}

function pidRule({ srv, pid = srv === undefined ? 'ipv4' : 'ordinal' }: DnsOptions): PidRule {
  if (typeof pid === 'function') return { of: pid, lack: undefined, graceMs: GRACE_MS }
  return pid === 'ordinal'
    ? { of: ({ host }) => pidOfHost(host), lack: 'no ordinal', graceMs: GRACE_MS }
    : { of: ({ host }) => pidOfAddress(host), lack: 'no IPv4 address' }
}

/** Returns the peers of the records that have a pid, and reports the others. */
function peersOf(
  name: string,
  scheme: string,
  records: readonly DnsRecord[],
  rule: PidRule,
  reports: SourceReports,
): readonly Peer[] {
  const issues: string[] = []
  const peers = records.flatMap((record) => {
    const { host, port } = record
    const pid: unknown = rule.of(record)
    if (isPid(pid))
      return [{ pid, endpoint: `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}` }]
    if (pid !== undefined) issues.push(`${host}: expected a pid, got ${describeValue(pid)}`)
    else if (rule.lack !== undefined) issues.push(`${host}: ${rule.lack}`)
    return []
  })
  if (issues.length === 0) reports.works()
  else reports.failed(failure(name, `${issues.join(', ')}; the option pid can name them`, issues))
  // Servers rotate their records. Of two that claim a pid, always the same one has to count.
  return peers.sort((a, b) => (a.endpoint < b.endpoint ? -1 : 1))
}

function failure(name: string, cause: unknown, issues?: readonly string[]): ClusterError {
  const reason = cause instanceof Error ? cause.message : String(cause)
  return new ClusterError('DISCOVERY_FAILED', `the members of ${name} are unclear: ${reason}`, {
    cause,
    issues,
  })
}
