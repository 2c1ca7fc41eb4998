/** Opens the node with which a command joins a running cluster. */
import { dirname, join } from 'node:path'
import { existsSync } from 'node:fs'
import { ClusterError, type ErrorCode } from '../common/model/cluster-error.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import type { Peer } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import { UsageError } from './errors.ts'
import { createNode } from '../node/create-node.ts'
import { type ClientIdentity, isJoinTarget, openJoinedClient } from './join-target.ts'
import { keyFileOf } from './key-files.ts'
import { readConfig } from '../node/config/read-config.ts'
import { hostname } from 'node:os'
import { createServer } from 'node:net'
import { once } from 'node:events'
import { parseEndpoint } from '../common/model/endpoint.ts'

/** The identity with which a command connects. */
export interface ClientOptions extends ClientIdentity {
  /**
   * Whether to try the config's last client first, so that a long-running command leaves the first
   * one free.
   */
  readonly prefersLast?: boolean
}

/**
 * The errors after which another client pid may work, with advice. The most informative comes
 * first.
 */
const UNAVAILABLE: ReadonlyMap<ErrorCode, string> = new Map([
  ['ADDRESS_IN_USE', 'Each running command needs its own occasional client.'],
  ['BIND_FAILED', 'Run the command on the host of an occasional client, or add one for this host.'],
  ['KEY_MISMATCH', 'Pass the key of an occasional client with --key.'],
  ['KEYS_MISSING', 'Pass the key of an occasional client with --key, or the secret with --secret.'],
])

/**
 * Opens the node with the pid from `--as`, or else as an occasional client that is free on this
 * host. If `config` is a `join:` target, joins that cluster instead.
 *
 * @throws UsageError if neither `--as` nor the config gives a pid; ClusterError as `createNode`
 *   does
 */
export async function openClient(config: string, options: ClientOptions): Promise<ClusterNode> {
  if (isJoinTarget(config)) return openJoinedClient(config, options)
  const clients = [...(await readConfig(config)).members.values()].filter((one) => one.occasional)
  const open = async (pid: Pid): Promise<ClusterNode> => {
    const { insecure, key, secret } = options
    const client = clients.find((one) => one.pid === pid)
    const node = await createNode(config, pid, {
      ...(insecure === undefined ? {} : { insecure }),
      secretKeyFile: key ?? (secret === undefined ? client && findKey(config, client) : undefined),
      clusterSecretFile: secret,
      // Connect eagerly, because commands report which nodes they can reach.
      connect: 'eager',
    })
    // Discards the application's broadcasts, which would otherwise back up at their senders.
    node.inbox.subscribe()
    return node
  }
  if (options.as !== undefined) return open(options.as)
  if (options.prefersLast === true) clients.reverse()
  const failures: ClusterError[] = []
  for (const { pid, bind } of clients.toSorted((a, b) => +namesThisHost(b) - +namesThisHost(a))) {
    try {
      await requireFree(bind)
      return await open(pid)
    } catch (error) {
      if (!(error instanceof ClusterError && UNAVAILABLE.has(error.code))) throw error
      failures.push(error)
    }
  }
  for (const [code, advice] of UNAVAILABLE) {
    const cause = failures.find((failure) => failure.code === code)
    if (cause !== undefined) throw new ClusterError(code, `${cause.message}\n${advice}`, { cause })
  }
  const advice = 'add a peer with "occasional": true, or pass an unused pid with --as <pid>'
  throw new UsageError(`${config} has no occasional client for this command: ${advice}`)
}

/** Throws at once if a TCP address is in use. A node would first wait a second for it. */
async function requireFree(bind: string): Promise<void> {
  const address = parseEndpoint(bind)
  if (address === undefined || 'name' in address) return
  const host = address.host === '*' ? '0.0.0.0' : address.host.replace(/^\[|\]$/g, '')
  const server = createServer((socket) => socket.destroy())
  try {
    await once(server.listen(Number(address.port), host), 'listening')
    await once(server.close(), 'close')
  } catch (cause) {
    // Ignore other errors, which the node reports when it binds.
    if ((cause as NodeJS.ErrnoException).code !== 'EADDRINUSE') return
    throw new ClusterError('ADDRESS_IN_USE', `${bind} is in use`, { cause })
  }
}

/**
 * Returns whether a client's endpoint has this machine's host name. Such clients are tried first: a
 * client that binds to all interfaces can start on any machine, but replies go to the machine in
 * its endpoint.
 */
function namesThisHost({ endpoint }: Peer): boolean {
  return /\/\/([^.:]+)/.exec(endpoint)?.[1] === hostname().split('.')[0]
}

/** Finds a client's key file where `init` writes it, or where its `scp` commands copy it. */
function findKey(config: string, { pid, publicKey }: Peer): string | undefined {
  if (publicKey === undefined) return undefined
  const folders = [join(dirname(config), 'keys'), dirname(config), 'keys']
  return folders.map((folder) => keyFileOf(folder, pid)).find((file) => existsSync(file))
}
