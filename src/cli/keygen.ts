/**
 * `rx-cluster keygen`: creates key pairs, certificates or a cluster secret. Secrets go only to
 * files.
 */
import { Command } from 'commander'
import { CommandError } from './errors.ts'
import { replaceFile } from './write-files.ts'
import { createKeyFiles, keyFileOf, writeSecret } from './key-files.ts'
import type { Config } from '../node/config/config.ts'
import { EXIT_HELP } from './exit-codes.ts'
import { formatKey } from '../common/keys/key-text.ts'
import { generateClusterSecret } from '../common/keys/cluster-secret.ts'
import { generateKeyPair } from '../common/keys/x25519.ts'
import { listsKeys } from '../node/config/node-keys.ts'
import { readConfig, readConfigJson } from '../node/config/read-config.ts'
import { existsSync } from 'node:fs'
import {
  certificateDirectory,
  certificateFilesIn,
  createCertificates,
  issuerIn,
  signerOf,
} from './certificate-files.ts'
import { addCa, dropOldCas } from './replace-ca.ts'
import { quoteName } from '../common/keys/chain-problems.ts'
import { namedNodes } from './check/named-nodes.ts'
import { transportOf } from '../common/model/endpoint.ts'
import { withPid } from '../common/keys/certificate-names.ts'

const HELP = `
Examples:
  rx-cluster keygen --out node-1.key
  rx-cluster keygen --cluster cluster.json --dir keys --write
  rx-cluster keygen --shared --out orders.secret

By default, keygen creates one key pair, prints the public key and writes the secret key to a file.
With --cluster, it creates a key pair for every pid and prints the config with the public keys.
With --shared, it creates one secret from which the keys of all pids are derived.

If the config has tls:// endpoints, --cluster creates any missing certificates. To replace the CA,
run with --new-ca, renew the certificates, and then run with --drop-old-ca.

With --json, stdout is one JSON object. Its fields are keyFile and publicKey by default, secretFile
with --shared, and nodes (pid, keyFile, publicKey) and config with --cluster.

Secret files are created with mode 0600 and are never overwritten. Secrets are never printed.
${EXIT_HELP}`

interface KeygenOptions {
  readonly out?: string
  readonly cluster?: string
  readonly dir?: string
  readonly write?: boolean
  readonly shared?: boolean
  readonly newCa?: boolean
  readonly dropOldCa?: boolean
  readonly json?: boolean
}

/** Creates the command `keygen`. */
export function keygenCommand(): Command {
  return new Command('keygen')
    .description('create keys; print the public ones and write the secret ones to files')
    .option('--out <file>', 'output file (default: node.key, or cluster.secret with --shared)')
    .option('--cluster <config>', 'create a key pair for every pid in a config')
    .option('--dir <dir>', 'with --cluster: directory for the secret keys (default: keys)')
    .option('--write', 'with --cluster: write the public keys into the config')
    .option('--new-ca', 'with --cluster: add a new CA to sign future certificates')
    .option('--drop-old-ca', 'with --cluster: remove all CAs except the current one')
    .option('--shared', 'create one secret for a whole cluster')
    .option('--json', 'print the result as one JSON object')
    .addHelpText('after', HELP)
    .action(async (options: KeygenOptions, command: Command) => {
      const problem = conflictOf(options)
      if (problem !== undefined) command.error(`error: ${problem}`)
      const { cluster, shared, out, json } = options
      const { result, text, note } =
        cluster !== undefined
          ? await createAll(cluster, options)
          : shared === true
            ? await createShared(out ?? 'cluster.secret')
            : await createPair(out ?? 'node.key')
      process.stdout.write(json === true ? `${JSON.stringify(result)}\n` : text)
      console.error(note)
    })
}

function conflictOf(options: KeygenOptions): string | undefined {
  const { out, cluster, dir, write, shared, newCa, dropOldCa } = options
  if (newCa && dropOldCa) return '--new-ca and --drop-old-ca cannot be used together'
  if (cluster === undefined) {
    if (newCa ?? dropOldCa) return '--new-ca and --drop-old-ca need --cluster'
    if (dir !== undefined || write === true) return '--dir and --write need --cluster'
    return undefined
  }
  if (shared === true) return '--cluster and --shared cannot be used together'
  return out === undefined ? undefined : '--out cannot be used with --cluster: use --dir'
}

/** What was created, without the secrets. */
interface Created {
  /** What `--json` prints. */
  readonly result: object
  /** What is written to stdout without `--json`. */
  readonly text: string
  /** A note for stderr, such as where the new files are. */
  readonly note: string
}

async function createPair(path: string): Promise<Created> {
  const pair = generateKeyPair()
  await writeSecret(path, formatKey(pair.secretKey))
  const publicKey = formatKey(pair.publicKey)
  const note = `the secret key is in ${path}`
  return { result: { keyFile: path, publicKey }, text: `${publicKey}\n`, note }
}

async function createShared(path: string): Promise<Created> {
  await writeSecret(path, generateClusterSecret())
  const note = `the cluster secret is in ${path}`
  return { result: { secretFile: path }, text: '', note }
}

/** Creates a key pair per pid. For a TLS config, it updates the certificates or the CA instead. */
async function createAll(configPath: string, options: KeygenOptions): Promise<Created> {
  const { dir = 'keys', write = false } = options
  const config = await readConfig(configPath)
  if (namedNodes(config).some(({ bind }) => transportOf(bind) === 'tls')) {
    if (options.dir === undefined) return updateCertificates(configPath, config, options)
    throw new CommandError(`${configPath} already specifies the certificate directory: omit --dir`)
  }
  if (options.newCa ?? options.dropOldCa) {
    throw new CommandError(`${configPath} has no tls:// endpoints, so it has no CA`)
  }
  if (namedNodes(config).some(({ bind }) => transportOf(bind) === 'nats')) {
    throw new CommandError(
      `${configPath} uses NATS, so its nodes do not need keys: add users to the NATS server ` +
        'instead',
    )
  }
  requireList(configPath, config)
  let text = ''
  let nodes: readonly object[] = []
  await createKeyFiles(config.members.keys(), dir, async (publicKeys) => {
    text = withPublicKeys(await readConfigJson(configPath), publicKeys)
    nodes = [...publicKeys].map(([pid, publicKey]) => {
      return { pid, keyFile: keyFileOf(dir, pid), publicKey }
    })
    if (write) await replaceFile(configPath, text)
  })
  const note = `the nodes' secret keys are in the directory "${dir}"`
  return { result: { nodes, config: JSON.parse(text) }, text: write ? '' : text, note }
}

async function updateCertificates(
  path: string,
  config: Config,
  options: KeygenOptions,
): Promise<Created> {
  const directory = certificateDirectory(config.tls)
  if (directory === undefined || config.self !== undefined) {
    const tls = JSON.stringify(certificateFilesIn('keys'))
    throw new CommandError(
      `${path} must list its members and its TLS files, for example "tls": ${tls}`,
    )
  }
  const { caFile, certFile, keyFile } = certificateFilesIn(directory)
  const all = [...config.members.keys()].map((pid) => {
    return { pid, certFile: withPid(certFile, pid), keyFile: withPid(keyFile, pid) }
  })
  const signerName = async (): Promise<string> =>
    quoteName((await signerOf(issuerIn(directory))).subject)
  if (options.newCa ?? options.dropOldCa) {
    if (options.newCa) await addCa(directory)
    else await dropOldCas(directory, all)
    const found = `${caFile} now has ${options.newCa ? 'the new' : 'only the'} CA ${await signerName()}`
    const next = options.newCa ? ', and then renew the certificates' : ''
    return { result: { caFile }, text: '', note: `${found}: copy this file to every node${next}` }
  }
  const nodes = all.filter((node) => !existsSync(node.certFile))
  if (nodes.length === 0) {
    throw new CommandError(
      `every node already has a certificate in the directory "${directory}": to renew a ` +
        'certificate, first remove it and its key',
    )
  }
  const pids = nodes.map(({ pid }) => pid)
  const isNewCa = !existsSync(caFile)
  await createCertificates(config.cluster, pids, directory)
  return {
    result: { nodes },
    text: '',
    note:
      `created ${pids.length === 1 ? 'a certificate for node' : 'certificates for nodes'} ` +
      `${pids.join(', ')} in the directory "${directory}", signed by the CA ${await signerName()}` +
      (isNewCa
        ? `. This CA is new, because ${caFile} was missing: no running node trusts it yet`
        : ''),
  }
}

function requireList(path: string, config: Config): void {
  if (config.addressing !== undefined) {
    throw new CommandError(
      `${path} uses computed addresses, so it cannot list a key per node: use keygen --shared`,
    )
  }
  if (config.self !== undefined) {
    const advice = 'use keygen --out FILE to create its key'
    throw new CommandError(`${path} describes a single node and has no peer list: ${advice}`)
  }
  if (!listsKeys(config)) return
  const advice = 'to replace the key of one pid, use keygen --out FILE'
  throw new CommandError(`${path} already has public keys: ${advice}`)
}

function withPublicKeys(config: unknown, publicKeys: ReadonlyMap<number, string>): string {
  const json = config as { peers: readonly { readonly pid: number }[] }
  const peers = json.peers.map((peer) => ({ ...peer, publicKey: publicKeys.get(peer.pid) }))
  return `${JSON.stringify({ ...json, peers }, undefined, 2)}\n`
}
