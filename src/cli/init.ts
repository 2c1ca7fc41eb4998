/** `rx-cluster init`: writes the config of a new cluster, and prints how to start its nodes. */
import { Command } from 'commander'
import { CommandError } from './errors.ts'
import { replaceFile } from './write-files.ts'
import {
  createKeyDirectory,
  createKeyFiles,
  ignoreSecrets,
  keyFileOf,
  writeSecret,
} from './key-files.ts'
import { integerParser } from './numbers.ts'
import { isIP, isIPv6 } from 'node:net'
import { isLoopback, parseHostEndpoint, PORT_MAX, transportOf } from '../common/model/endpoint.ts'
import { programName } from './invocation.ts'
import {
  portablePath,
  quoted,
  quotedPath,
  quotedRemotePath,
} from '../common/runtime/shell-words.ts'
import { EXIT_HELP } from './exit-codes.ts'
import type { ConfigInput, ListConfig, MemberConfig } from '../node/config/config-input.ts'
import type { Pid } from '../common/model/pid.ts'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join, relative } from 'node:path'
import { decodeConfig } from '../node/config/decode-config.ts'
import { readConfig, readConfigJson } from '../node/config/read-config.ts'
import { escapeText, jsonLine } from '../common/base/escape-text.ts'
import {
  certificateDirectory,
  certificateFilesIn,
  createCertificates,
  recordPids,
} from './certificate-files.ts'
import { exposedNodes } from './check/named-nodes.ts'
import { withPid } from '../common/keys/certificate-names.ts'
import { generateClusterSecret } from '../common/keys/cluster-secret.ts'
import { resolvePaths } from '../node/config/resolve-paths.ts'

const LOCAL_HOST = '127.0.0.1'
const NODES_MAX = 500
const NODES_DEFAULT = 3
const PORT_DEFAULT = 7001
/**
 * The pids that CLI commands connect as. There are two, so that one can run beside `store watch`.
 */
const CLIENT_PIDS = [1000, 1001]
/** The offset of the clients' ports from the first node's port. It leaves room for `--add`. */
const CLIENT_PORT_OFFSET = 100

const SECRET_FILE = 'cluster.secret'

const HELP = `
Examples:
  rx-cluster init
  rx-cluster init --nodes 5 --cluster orders --keys
  rx-cluster init cluster.json --hosts 10.0.0.1 10.0.0.2 10.0.0.3
  rx-cluster init cluster.json --hosts 10.0.0.1 10.0.0.2 10.0.0.3 --tls --shared
  rx-cluster init cluster.json --hosts 10.0.0.4 --add

Without --hosts, all nodes run on this machine, each on its own port. With --hosts, each host runs
one node; name a host twice to get two nodes on consecutive ports. A node with a host name binds
tcp://*, which is IPv4 only. For IPv6, change its "bind" to tcp://[::]:<port>.

If the cluster spans machines, every node gets a key, which encrypts its links. The public keys go
into the config, and the secret keys into --dir. With --shared, all nodes use one secret instead,
<dir>/${SECRET_FILE}. An existing key or secret is never overwritten, even with --force.

With --tls, nodes use TLS instead of ZeroMQ. Unless you add --shared, the openssl command writes a
CA and a one-year certificate per node into --dir (default: keys, beside the config). Keep ca.key on
this machine.

A new config also has two occasional clients on the first host, pids 1000 and 1001. Commands such as
"store status" join the cluster as one of them.

With --add, the hosts are added to an existing config. They get the next pids, and keys if the other
nodes have keys. A pid that has had a certificate from the CA is never given again. Nodes that run
with --watch connect to them immediately.

With --json, stdout is one JSON object with the fields config, cluster, nodes and next. The field
next lists the commands that start the nodes.
${EXIT_HELP}`

interface InitOptions {
  readonly nodes?: number
  readonly hosts?: readonly string[]
  readonly port?: number
  readonly cluster?: string
  readonly keys?: boolean
  readonly tls?: boolean
  readonly shared?: boolean
  readonly dir: string
  readonly force?: boolean
  readonly add?: boolean
  readonly clients: boolean
  readonly json?: boolean
}

/** Creates the command `init`. */
export function initCommand(): Command {
  return new Command('init')
    .description('write the config of a new cluster')
    .argument('[config]', 'path of the new file', 'cluster.json')
    .option(
      '--nodes <count>',
      `number of nodes (default: ${NODES_DEFAULT})`,
      integerParser(1, NODES_MAX),
    )
    .option('--hosts <hosts...>', 'host names or addresses of the machines that run the nodes')
    .option(
      '--port <port>',
      `port of the first node (default: ${PORT_DEFAULT}; with --add, taken from the config)`,
      integerParser(1, PORT_MAX),
    )
    .option('--cluster <name>', 'name of the cluster; nodes with different names refuse each other')
    .option('--keys', 'generate keys even for a local cluster')
    .option('--tls', 'use tls:// endpoints, with a new CA and certificates unless --shared is set')
    .option('--shared', 'generate one secret for all nodes instead of keys or certificates')
    .option('--dir <dir>', 'directory for the secret keys', 'keys')
    .option('--force', 'replace an existing config')
    .option('--add', 'add the hosts to an existing config')
    .option('--no-clients', 'omit the occasional clients, which CLI commands use to join')
    .option('--json', 'print the result as one JSON object')
    .addHelpText('after', HELP)
    .action(async (path: string, options: InitOptions, command: Command) => {
      if (options.nodes !== undefined && options.hosts !== undefined) {
        command.error('error: --nodes cannot be used with --hosts: each host has one node')
      }
      if (options.add === true && options.hosts === undefined) {
        command.error('error: --add needs --hosts to list the machines for the new nodes')
      }
      if (options.add === true && options.cluster !== undefined) {
        command.error(
          'error: --add cannot be used with --cluster: the config already names the cluster',
        )
      }
      if (options.tls === true && options.keys === true) {
        command.error(
          'error: --tls cannot be used with --keys: ' +
            'TLS uses certificates, or one secret with --shared',
        )
      }
      if (options.shared === true && options.keys === true) {
        command.error('error: --shared cannot be used with --keys: choose one kind of key')
      }
      for (const host of options.hosts ?? []) {
        if (host.includes('@')) command.error(`error: --hosts takes no user name, but got ${host}`)
        if (/\.json$/i.test(host)) {
          command.error(`error: ${host} is not a host: put the config's path before --hosts`)
        }
      }
      const isBesideConfig =
        options.tls === true &&
        options.shared !== true &&
        command.getOptionValueSource('dir') === 'default'
      await init(
        portablePath(path),
        isBesideConfig ? { ...options, dir: join(dirname(path), options.dir) } : options,
      )
    })
}

/** A node of the new cluster. */
interface NewNode {
  readonly pid: Pid
  readonly endpoint: string
  readonly host: string
  readonly keyFile?: string
  readonly certFile?: string
  readonly secretFile?: string
}

async function init(path: string, options: InitOptions): Promise<void> {
  const { nodes: count = NODES_DEFAULT, port, dir, json = false } = options
  const hosts =
    options.hosts?.flatMap((list) => list.split(',')) ??
    Array.from({ length: count }, () => LOCAL_HOST)
  const former = await formerConfig(path, options)
  if (transportOf(former.peers[0]?.endpoint ?? '') === 'nats') {
    throw new CommandError(
      `${path} uses NATS, so --add cannot extend it: add the peer to the file by hand, and ` +
        'create a user for that peer on the NATS server',
    )
  }
  const isTls = options.tls === true || transportOf(former.peers[0]?.endpoint ?? '') === 'tls'
  const scheme = isTls ? 'tls' : 'tcp'
  const peers = peersOn(scheme, hosts, port, former.peers, options.add ? await usedPids(path) : [])
  const hasClients = options.clients && options.add !== true
  const joining = [
    ...peers,
    ...(hasClients ? clientsOn(scheme, hosts[0] ?? LOCAL_HOST, peers) : []),
  ]
  // Validate the config first, to report its mistakes before any key or config is written.
  const decoded = decodeConfig({
    ...former,
    peers: [...former.peers, ...joining].map(withoutKey),
  })
  const { cluster } = decoded
  // The directory of the cluster's own CA. Undefined if there are no certificates, or if an
  // external CA issues them.
  const certificates = certificateDirectory(resolvePaths(decoded, path).tls)
  const tlsDir = certificates && (relative('', certificates) || '.')
  if (tlsDir !== undefined && options.add === true && !existsSync(join(tlsDir, 'ca.crt'))) {
    throw new CommandError(
      `the directory "${tlsDir}" has no ca.crt: run this command on the machine that has the CA`,
    )
  }
  const secretFile = secretFileOf(path, former, options)
  const isLocal = peers.every(({ endpoint }) => isLoopback(endpoint))
  const hasKeys =
    former.peers.length > 0
      ? former.peers.some(({ publicKey }) => publicKey !== undefined)
      : !isTls && secretFile === undefined && (options.keys === true || !isLocal)
  if (options.keys === true && !hasKeys) {
    const advice = `leave out --keys, or first run keygen --cluster ${quotedPath(path)} --write`
    throw new CommandError(`${path} lists no public keys, so new nodes cannot have any: ${advice}`)
  }
  const write = (publicKeys?: ReadonlyMap<Pid, string>): Promise<void> => {
    const added = joining.map((peer) => ({ ...peer, publicKey: publicKeys?.get(peer.pid) }))
    const config = { ...former, cluster, peers: [...former.peers, ...added] }
    return replaceFile(path, `${JSON.stringify(config, undefined, 2)}\n`)
  }
  const pids = joining.map(({ pid }) => pid)
  if (tlsDir !== undefined) await createCertificates(cluster, pids, tlsDir, write)
  else if (secretFile !== undefined && options.add !== true) await createSecret(secretFile, write)
  else await (hasKeys ? createKeyFiles(pids, dir, write) : write())
  const nodes = peers.map(({ pid, endpoint }, index): NewNode => {
    const node = { pid, endpoint, host: hosts[index] ?? LOCAL_HOST }
    if (tlsDir !== undefined) return { ...node, ...certificateOf(tlsDir, pid) }
    if (secretFile !== undefined) return { ...node, secretFile }
    return hasKeys ? { ...node, keyFile: keyFileOf(dir, pid) } : node
  })
  const start = nodes.flatMap((node) =>
    isLocal
      ? [upCommand(path, node)]
      : isTls && secretFile === undefined
        ? remoteWithTls(path, node, former)
        : remote(path, node),
  )
  const next = [...copies(path, former.peers, hosts), ...start]
  const isPlain = !hasKeys && !isTls && secretFile === undefined
  if (json) console.log(jsonLine({ config: path, cluster, nodes, next }))
  else
    for (const line of summary(path, nodes, next, isLocal, isPlain)) console.log(escapeText(line))
  if (isPlain && !decoded.insecure && exposedNodes(decoded).length > 0) {
    const advice = `give them all a cluster secret, or run keygen --cluster ${quotedPath(path)} --write`
    console.error(escapeText(`Warning: the nodes cannot start without keys: ${advice}`))
  }
  if (!json && isPlain && options.hosts !== undefined && options.add !== true) {
    console.log('\nAll hosts are local, so the nodes have no keys. For keys, add --keys --force.')
  }
  if (json || isLocal || !hasClients) return
  if (secretFile !== undefined) {
    console.log(`\n${escapeText(`Run the store commands on ${hosts[0]}, with the same --secret.`)}`)
    return
  }
  const keys = CLIENT_PIDS.map((pid) =>
    isTls ? portablePath(join(dir, `node-${pid}.*`)) : keyFileOf(dir, pid),
  ).join(' and ')
  console.log(
    `\n${escapeText(`To run the store commands on ${hosts[0]}, copy ${keys} there too.`)}`,
  )
}

/** Returns the existing config for `--add`, and otherwise a new one without peers. */
async function formerConfig(
  path: string,
  { cluster, tls, shared, dir, add = false, force = false }: InitOptions,
): Promise<ListConfig> {
  if (add) {
    await readConfig(path)
    const config = (await readConfigJson(path)) as ConfigInput
    if ('peers' in config) return config
    throw new CommandError(
      `--add is not needed: ${path} has no peer list, so just start the new node`,
    )
  }
  if (!force && existsSync(path)) {
    const advice = 'pass --add with --hosts to extend it, --force to replace it, or a new path'
    throw new CommandError(`${path} exists: ${advice}`)
  }
  const files = certificateFilesIn(
    isAbsolute(dir) && !isAbsolute(path) ? dir : relative(dirname(path), dir),
  )
  return {
    ...(cluster !== undefined && { cluster }),
    ...(tls && !shared && { tls: files }),
    peers: [],
  }
}

/**
 * Returns the pids that ever had a certificate from the cluster's own CA. They are not reused,
 * since a stolen certificate would still be valid.
 */
async function usedPids(path: string): Promise<readonly Pid[]> {
  const { tls, members } = await readConfig(path)
  const directory = certificateDirectory(tls)
  return directory && existsSync(directory) ? recordPids(directory, members.keys()) : []
}

/** Returns the file of the cluster secret, if the new nodes use one. */
function secretFileOf(
  path: string,
  { tls, peers }: ListConfig,
  { shared = false, add = false, dir }: InitOptions,
): string | undefined {
  const file = portablePath(join(dir, SECRET_FILE))
  if (!add) return shared ? file : undefined
  const hasOwnKeys = tls !== undefined || peers.some(({ publicKey }) => publicKey !== undefined)
  if (!hasOwnKeys && existsSync(file)) return file
  if (!shared) return undefined
  throw new CommandError(
    hasOwnKeys
      ? `${path} uses a key or certificate per node: leave out --shared`
      : `${file} does not exist: pass the directory of the cluster's secret with --dir`,
  )
}

/** Writes a new cluster secret, and calls `use`. Removes the secret if `use` fails. */
async function createSecret(file: string, use: () => Promise<void>): Promise<void> {
  await createKeyDirectory(dirname(file))
  await writeSecret(file, generateClusterSecret())
  try {
    await use()
  } catch (error) {
    await rm(file, { force: true })
    throw error
  }
  await ignoreSecrets(dirname(file))
}

function certificateOf(directory: string, pid: Pid): Pick<NewNode, 'certFile' | 'keyFile'> {
  const { certFile, keyFile } = certificateFilesIn(directory)
  return { certFile: withPid(certFile, pid), keyFile: withPid(keyFile, pid) }
}

/** Removes a peer's key for validation, because keys are created only afterwards. */
function withoutKey(peer: MemberConfig): MemberConfig {
  return { ...peer, publicKey: undefined }
}

/** Creates one new peer per host, at `port` or the next port that the config does not use there. */
function peersOn(
  scheme: string,
  hosts: readonly string[],
  port: number | undefined,
  former: readonly MemberConfig[],
  used: readonly Pid[] = [],
): readonly MemberConfig[] {
  const taken = new Set(former.map(({ endpoint }) => endpoint))
  const pids = new Set([...former.map((peer) => peer.pid), ...used])
  const nodes = former.filter(({ occasional }) => !occasional)
  let pid = Math.max(0, ...nodes.map((node) => node.pid))
  return hosts.map((host) => {
    do pid++
    while (pids.has(pid))
    let own = port ?? firstPort(host, nodes)
    const endpointAt = (): string => `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${own}`
    while (taken.has(endpointAt())) own++
    const endpoint = endpointAt()
    taken.add(endpoint)
    // Bind to all interfaces for a host name, because a socket cannot bind to a name.
    const bind = isIP(host) === 0 && !isLoopback(endpoint) ? { bind: `${scheme}://*:${own}` } : {}
    return { pid, endpoint, ...bind }
  })
}

function clientsOn(
  scheme: string,
  host: string,
  nodes: readonly MemberConfig[],
): readonly MemberConfig[] {
  const first = firstPort(host, nodes)
  const fits = first + CLIENT_PORT_OFFSET + nodes.length < PORT_MAX
  const port = first + (fits ? CLIENT_PORT_OFFSET : -CLIENT_PORT_OFFSET)
  const peers = peersOn(scheme, [host, host], port, nodes)
  return peers.map((peer, index) => ({ ...peer, pid: CLIENT_PIDS[index] as Pid, occasional: true }))
}

/** The lowest port that the config uses on this host, or else on any host. */
function firstPort(host: string, former: readonly MemberConfig[]): number {
  const all = former.flatMap(({ endpoint }) => {
    const parsed = parseHostEndpoint(endpoint)
    return parsed !== undefined ? [parsed] : []
  })
  const here = all.filter((one) => one.host === host || one.host === `[${host}]`)
  const ports = (here.length > 0 ? here : all).map(({ port }) => Number(port))
  return ports.length > 0 ? Math.min(...ports) : PORT_DEFAULT
}

/** The command that starts a node in the current directory. */
function upCommand(path: string, node: NewNode): string {
  const [option, file] = keyOption(node)
  const key = file === undefined ? [] : [option, quotedPath(file)]
  return [programName(), 'up', quotedPath(path), node.pid, ...key].join(' ')
}

/** Returns the `up` arguments that pass the node's secret file. Certificates need none. */
function keyOption({
  keyFile,
  certFile,
  secretFile,
}: NewNode): readonly [option?: string, file?: string] {
  if (secretFile !== undefined) return ['--secret', secretFile]
  return keyFile === undefined || certFile !== undefined ? [] : ['--key', keyFile]
}

/** The commands that copy the updated config to the remote machines that get no new node. */
function copies(
  path: string,
  former: readonly MemberConfig[],
  hosts: readonly string[],
): readonly string[] {
  const others = former.flatMap(({ endpoint }) => {
    const parsed = isLoopback(endpoint) ? undefined : parseHostEndpoint(endpoint)
    return parsed !== undefined && !hosts.includes(parsed.host) ? [parsed.host] : []
  })
  return [...new Set(others)].map((host) => `scp ${quotedPath(path)} ${quoted(host)}:`)
}

/** The commands that copy a node's files to its machine, and start it there. */
function remote(path: string, node: NewNode): readonly string[] {
  const { pid, host } = node
  const [option, file] = keyOption(node)
  const target = isIPv6(host) ? `[${host}]` : host
  const files = file === undefined ? [path] : [path, file]
  const key = file === undefined ? [] : [option, quotedRemotePath(basename(file))]
  const up = [quotedRemotePath(basename(path)), pid, ...key]
  return [
    `scp ${files.map(quotedPath).join(' ')} ${quoted(`${target}:`)}`,
    `ssh -t ${quoted(host)} npx rx-cluster up ${up.join(' ')}`,
  ]
}

/**
 * The commands that copy a node's config and any generated TLS files to its machine, and start it
 * there.
 */
function remoteWithTls(path: string, node: NewNode, { tls }: ListConfig): readonly string[] {
  const { pid, host, certFile, keyFile = '' } = node
  const target = isIPv6(host) ? `[${host}]` : host
  const start = [
    `scp ${quotedPath(path)} ${quoted(`${target}:`)}`,
    `ssh -t ${quoted(host)} npx rx-cluster up ${quotedRemotePath(basename(path))} ${pid}`,
  ]
  if (certFile === undefined) return start
  const folder = dirname(tls?.caFile ?? '')
  const files = [certificateFilesIn(dirname(certFile)).caFile, certFile, keyFile].map(quotedPath)
  return [
    `ssh ${quoted(host)} mkdir -p ${quotedRemotePath(folder)}`,
    `scp ${files.join(' ')} ${quoted(`${target}:${folder}/`)}`,
    ...start,
  ]
}

function summary(
  path: string,
  nodes: readonly NewNode[],
  next: readonly string[],
  isLocal: boolean,
  isPlain: boolean,
): readonly string[] {
  const { keyFile, certFile, secretFile } = nodes[0] ?? {}
  const secrets = certFile === undefined ? 'secret keys' : 'certificates and keys'
  const give = `give each new node ${secretFile === undefined ? 'its key' : 'the secret'}, `
  const count = `${nodes.length} new ${nodes.length === 1 ? 'node' : 'nodes'}`
  return [
    `${path} has ${count}.`,
    ...(keyFile === undefined
      ? []
      : [`The ${secrets} are in the directory "${dirname(keyFile)}".`]),
    ...(secretFile === undefined ? [] : [`The cluster secret is in ${secretFile}.`]),
    '',
    isLocal
      ? 'Start each node in its own terminal, and type a line into one of them:'
      : `Copy the config to every machine, ${isPlain ? '' : give}and start the new nodes:`,
    '',
    ...next.map((command) => `  ${command}`),
  ]
}
