/** `createNode`: opens a node from a config file or object, and waits until it is listening. */
import { isUrl } from '../common/base/built-ins.ts'
import type { Config, NodeConfig } from './config/config.ts'
import type { ConfigInput } from './config/config-input.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Transport } from '../common/ports/transport.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import { checkAdmit, checkNodeOptions } from './check-node-options.ts'
import { firstValueFrom } from 'rxjs'
import { decodeConfig } from './config/decode-config.ts'
import { nodeConfig } from './config/node-config.ts'
import type { NodeOptions } from './node-options.ts'
import { openConfigured } from './open-configured.ts'
import { messageOf } from '../common/base/thrown-text.ts'
import { requireDescriptors } from '../common/runtime/free-descriptors.ts'
import { standInFor } from '../common/ports/stand-ins.ts'
import { systemEnvironment } from '../common/runtime/system.ts'
import { readSecrets } from '../common/keys/read-secrets.ts'
import { ignoredVariables, needsVariable } from './key-variables.ts'
import { checkTransport } from './check-transport.ts'
import { credentialSourceOf, refuseCertificates } from './config/tls-settings.ts'
import { natsAccessOf, requireServers } from './config/nats-settings.ts'
import { type OnDemand, isInproc, zmqOnDemand } from './transports/net/on-demand.ts'
import { memoryTransport } from './transports/memory/memory-transport.ts'
import { runtime } from '../common/runtime/runtime.ts'
import { transportOf } from '../common/model/endpoint.ts'
import { warnOfLoopbackName } from './loopback-name.ts'
import {
  loadConfigReader,
  loadNatsConnections,
  loadTlsTransport,
  loadZmqTransport,
} from './lazy-modules.ts'

/**
 * The free file descriptors required before importing a transport. Node.js opens all of the
 * module's files at once, and never retries a file that it failed to open.
 */
const DESCRIPTORS_TO_LOAD = 32

/** A transport for a node, with an optional callback to release it. */
export interface Lease {
  readonly transport: Transport
  /** Called when the node no longer needs the transport. */
  readonly release?: () => void
}

let zeromq: OnDemand | undefined

/**
 * Opens one node of a cluster, and resolves once it is listening. Its peers need not be running
 * yet.
 *
 * ```ts no-run
 * import { createNode } from 'rx-cluster'
 *
 * const node = await createNode('cluster.json', 1)
 * node.inbox.subscribe(({ pid, msg }) => console.log(pid, msg))
 * ```
 *
 * Host names are resolved for each connection, so a silent name server can delay the process's
 * exit.
 *
 * @param config the path or `file:` URL of a JSON file, or an object with the same content
 * @param pid this node's pid in the config
 * @param options the node's secret, and settings that override the config
 * @returns the node. The promise rejects with a `ClusterError`, whose code identifies the cause:
 * - `CONFIG_…`, `PID_NOT_IN_CONFIG` or `INVALID_ARGUMENT` if the config or an argument is invalid.
 * - `INSECURE_…` if the node would accept or open connections to other machines without keys.
 * - `KEY_…`, `KEYS_…`, `CLUSTER_SECRET_INVALID` or `CERTIFICATE_INVALID` for unusable credentials.
 * - `ADDRESS_IN_USE` or `BIND_FAILED` if the node cannot listen on its address.
 * - `TRANSPORT_UNAVAILABLE` if ZeroMQ cannot be loaded or NATS cannot be reached.
 * - `NOT_ADMITTED` if NATS refuses the credentials.
 * - `DESCRIPTORS_EXHAUSTED` if the process cannot open enough sockets for its peers.
 */
export async function createNode(
  config: string | URL | ConfigInput,
  pid: Pid,
  options: NodeOptions = {},
): Promise<ClusterNode> {
  checkNodeOptions('createNode', options)
  const simulated = standInFor<(...args: unknown[]) => Promise<ClusterNode>>('createNode')
  if (simulated !== undefined) return simulated(config, options)
  const { transport, environment = systemEnvironment, admit, tls, ...overrides } = options
  const { secretKey, secretKeyFile, clusterSecret, clusterSecretFile, ...settings } = overrides
  const sources = { secretKey, secretKeyFile, clusterSecret, clusterSecretFile }
  const clusterConfig: Config =
    typeof config === 'string' || isUrl(config)
      ? await (await loadConfigReader()).readConfig(config)
      : decodeConfig(config)
  // Validate the config and secrets before loading the transport, so that their errors are reported
  // even if ZeroMQ cannot be loaded.
  const secrets = await readSecrets(
    sources,
    process.env,
    needsVariable(clusterConfig, pid, options),
  )
  const ownConfig = nodeConfig(clusterConfig, pid, { ...settings, ...secrets })
  checkAdmit(ownConfig, admit)
  if (tls !== undefined && (transport !== undefined || transportOf(ownConfig.bind) !== 'tls')) {
    const advice = 'it applies only with tls:// endpoints and without the transport option'
    throw new ClusterError('KEYS_CONFLICT', `node ${pid} cannot use the tls option: ${advice}`)
  }
  const { transport: chosen, release }: Lease = transport
    ? { transport }
    : await loadTransport(ownConfig, options)
  let node: ClusterNode | undefined
  try {
    checkTransport(ownConfig, chosen)
    node = openConfigured(ownConfig, environment, chosen, { admit, bindsFirst: true })
    const bound = await firstValueFrom(node.bound())
    warnOfLoopbackName(node, ownConfig.bind, bound, (message) => environment.warn?.(message))
  } catch (error) {
    await node?.close()
    release?.()
    throw error
  }
  const warning = ownConfig.keys === undefined && ignoredVariables(pid, ownConfig.bind)
  if (warning) environment.warn?.(warning)
  if (release !== undefined) node.closed.subscribe(release)
  return node
}

/** Lazily loads the transport that matches the URL scheme of the node's bind address. */
export async function loadTransport(config: NodeConfig, options: NodeOptions): Promise<Lease> {
  const { tls, environment = systemEnvironment } = options
  const warn = (message: string): void => environment.warn?.(message)
  switch (transportOf(config.bind)) {
    case 'zmq': {
      const endpoints = [config.bind, ...[...config.peers.values()].map(({ endpoint }) => endpoint)]
      zeromq ??= zmqOnDemand(
        memoryTransport({ microtask: (task) => void runtime.setImmediate(task) }),
        importZeromq,
      )
      if (!endpoints.every(isInproc)) await zeromq.load()
      return { transport: zeromq.transport }
    }
    case 'tls': {
      const { preSharedKeyOf, pid } = config
      if (preSharedKeyOf !== undefined) {
        refuseCertificates(config, tls, process.env)
        return { transport: (await importTls()).tlsSecretTransport(preSharedKeyOf, pid) }
      }
      const source = credentialSourceOf(config, tls, process.env)
      return { transport: await (await importTls()).tlsTransport(source, warn) }
    }
    case 'nats': {
      const access = natsAccessOf(config, process.env)
      requireServers(access)
      const { leaseNats } = await loadNatsConnections()
      return leaseNats(access, warn)
    }
  }
}

function requireDescriptorsToLoad(): void {
  try {
    requireDescriptors(DESCRIPTORS_TO_LOAD)
  } catch (cause) {
    throw new ClusterError('DESCRIPTORS_EXHAUSTED', (cause as Error).message, { cause })
  }
}

function importTls(): ReturnType<typeof loadTlsTransport> {
  requireDescriptorsToLoad()
  return loadTlsTransport()
}

async function importZeromq(): Promise<Transport> {
  const other = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions)
  if (other !== undefined) {
    const found = `tcp:// and ipc:// do not work on ${other}, because ZeroMQ's addon crashes it`
    const schemes = `${other === 'Deno' ? 'tls://, ' : ''}nats:// or inproc://`
    const advice = `use Node.js, or createNode with ${schemes}`
    throw new ClusterError('TRANSPORT_UNAVAILABLE', `${found}: ${advice}`)
  }
  requireDescriptorsToLoad()
  try {
    return await loadZmqTransport()
  } catch (cause) {
    const { platform, arch } = process
    const bundled =
      'if this program is bundled, mark zeromq as external, and ship its folder zeromq/build'
    const flags = '--allow-addons and --allow-fs-read=/etc/alpine-release'
    const permitted = 'permission' in process ? `under --permission, pass ${flags}; ` : ''
    const advice =
      `${permitted}${bundled}; with pnpm, add zeromq as a direct dependency; ` +
      `otherwise install zeromq again on this platform`
    const [reason] = messageOf(cause).split('\n')
    const message = `ZeroMQ cannot be loaded on ${platform} ${arch} (${reason}): ${advice}`
    throw new ClusterError('TRANSPORT_UNAVAILABLE', message, { cause })
  }
}
