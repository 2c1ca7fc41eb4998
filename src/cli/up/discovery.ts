/** The `up` options that determine a node's pid and how it finds its peers. */
import { type Command, InvalidArgumentError } from 'commander'
import type { Observable, Subscription } from 'rxjs'
import type { Admit } from '../../common/model/admission.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { UsageError } from '../errors.ts'
import type { ConfigInput } from '../../node/config/config-input.ts'
import { PID_MAX, type Pid } from '../../common/model/pid.ts'
import type { Peers } from '../../common/model/peer.ts'
import { configFile } from '../../discovery/config-file.ts'
import { dns } from '../../discovery/dns.ts'
import { endpointError } from '../../common/model/endpoint.ts'
import { fixed } from '../../discovery/fixed.ts'
import { integerParser } from '../numbers.ts'
import { ipv4Pid } from '../../discovery/ipv4-pid.ts'
import { ordinalPid } from '../../discovery/ordinal-pid.ts'
import { seeds } from '../../discovery/seeds.ts'
import { union } from '../../discovery/union.ts'

/** The help text for the discovery options. */
export const DISCOVERY_HELP = `
With discovery, the config is optional and does not need to list peers:
  --discover dns:orders.internal:7000    every address the name resolves to; use --pid ipv4
  --discover seed:tcp://10.0.0.1:7000    the members known to a seed node; requires --secret.
                                         Use the first node as its own seed.
  --discover dns:_cluster._tcp.orders.default.svc.cluster.local
                                         the SRV records of a StatefulSet; use --pid ordinal
DNS names must be fully qualified, because the system's search domains are not applied.`

/** Creates a peer source for a node. */
type CreateSource = (node: ClusterNode) => Observable<Peers>

/** A parsed `--discover` value. */
interface Discovery {
  readonly isSeed: boolean
  readonly createSource: CreateSource
}

/** The discovery options from the command line. */
export interface DiscoveryOptions {
  readonly pid?: Pid
  readonly cluster?: string
  readonly endpoint?: string
  readonly bind?: string
  readonly discover?: readonly Discovery[]
  readonly watch?: boolean
  readonly key?: string
  readonly secret?: string
}

/** Adds the options to the command `up`. */
export function addDiscoveryOptions(command: Command): Command {
  return command
    .option('--pid <pid>', 'pid of this node: a number, "ordinal" or "ipv4"', parsePid)
    .option('--discover <source>', 'where to look for peers; may be repeated', collectSources)
    .option('--watch', 'reload the peer list when the config file changes')
    .option('--endpoint <endpoint>', 'address that peers connect to, if there is no config')
    .option('--bind <endpoint>', 'address to bind to (default: the endpoint)')
    .option('--cluster <name>', 'cluster name, if there is no config (default: "default")')
}

/**
 * Returns the config of the node, and its pid.
 * @throws UsageError if they are missing or conflicting
 */
export function nodeOf(
  config: string | undefined,
  pidArgument: Pid | undefined,
  { pid = pidArgument, cluster, endpoint, bind, watch }: DiscoveryOptions,
): { readonly config: string | ConfigInput; readonly pid: Pid } {
  if (pid === undefined) {
    throw new UsageError("the node's pid is missing: pass it after the config file, or with --pid")
  }
  if (pidArgument !== undefined && pid !== pidArgument) {
    throw new UsageError(`the pid was given twice, as ${pidArgument} and ${pid}: omit one of them`)
  }
  if (config !== undefined) {
    const extra = [endpoint, bind, cluster].some((option) => option !== undefined)
    if (!extra) return { config, pid }
    throw new UsageError('--endpoint, --bind and --cluster cannot be used with a config file')
  }
  if (watch === true) throw new UsageError('--watch needs a config file to watch')
  if (endpoint !== undefined) return { config: { cluster, endpoint, bind }, pid }
  throw new UsageError(
    'pass a config file, or pass --endpoint with the address that peers connect to',
  )
}

/** @throws UsageError if a node with its own key would use seeds, whose public keys it lacks */
export function checkSecrets(options: DiscoveryOptions, environment = process.env): void {
  if (!isFoundBySeeds(options) || options.secret !== undefined) return
  // As in `createNode`, use environment variables only if no option gives a secret, and ignore
  // empty ones.
  const { key = environment['RX_CLUSTER_KEY_FILE'] ?? '' } = options
  const secret = options.key === undefined ? (environment['RX_CLUSTER_SECRET_FILE'] ?? '') : ''
  if (key === '' || secret !== '') return
  throw new UsageError(
    '--discover seed:… needs a cluster secret rather than a key per node: pass --secret ' +
      '(rx-cluster keygen --shared creates one), or list the nodes in a config and pass ' +
      '--watch',
  )
}

/** Returns whether seed discovery is used, so that other nodes may ask this one for the members. */
export function isFoundBySeeds({ discover = [] }: DiscoveryOptions): boolean {
  return discover.some(({ isSeed }) => isSeed)
}

/**
 * Admits every process that has the cluster secret. A process with its own key must be listed in
 * the config instead, since anyone can create a key.
 */
export const admitHolders: Admit = ({ publicKey }) => (publicKey === undefined ? 'add' : 'refuse')

/** Feeds `node.peers` from the discovery sources, in addition to the peers in the config. */
export function followSources(
  node: ClusterNode,
  config: string | undefined,
  { discover = [], watch = false }: DiscoveryOptions,
): Subscription | undefined {
  const sources = discover.map(({ createSource }) => createSource(node))
  if (watch && config !== undefined) sources.unshift(configFile(config))
  else if (node.peers.value.size > 0) sources.unshift(fixed(node.peers.value))
  return discover.length > 0 || watch ? union(...sources).subscribe(node.peers) : undefined
}

function parsePid(text: string): Pid {
  if (text === 'ordinal') return ordinalPid()
  if (text === 'ipv4') return ipv4Pid()
  return integerParser(0, PID_MAX)(text)
}

function collectSources(text: string, former: readonly Discovery[] = []): readonly Discovery[] {
  return [...former, parseSource(text)]
}

function parseSource(text: string): Discovery {
  const [, kind, rest = ''] = /^(dns|seed):(.+)$/.exec(text) ?? []
  if (kind === 'seed') {
    const error = endpointError(rest, 'connect')
    if (error === undefined) return { isSeed: true, createSource: (node) => seeds(node, [rest]) }
    throw new InvalidArgumentError(`Expected ${error.expected}, got ${error.got}.`)
  }
  const [, host = '', port] = /^([^:/\s]+)(?::(\d+))?$/.exec(rest) ?? []
  const srv = /^_[^.]+\._[^.]+\./.test(host) ? '' : undefined
  if (kind === 'dns' && host !== '' && (srv !== undefined || port !== undefined)) {
    const options = { srv, port: port === undefined ? undefined : Number(port) }
    return { isSeed: false, createSource: () => dns(host, options) }
  }
  throw new InvalidArgumentError(
    'Expected dns:<name>:<port>, dns:_<service>._tcp.<name> or seed:<endpoint>.',
  )
}
