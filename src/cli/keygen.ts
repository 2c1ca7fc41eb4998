/** `rx-cluster keygen`: creates keys, the public ones for the config, the secret ones in files. */
import { Command } from 'commander'
import { CommandError, replaceFile } from './errors.ts'
import { createKeyFiles, keyFileOf, writeSecret } from './key-files.ts'
import type { Config } from '../config/config.ts'
import { EXIT_HELP } from './exit-codes.ts'
import { formatKey } from '../keys/key-text.ts'
import { generateClusterSecret } from '../keys/cluster-secret.ts'
import { generateKeyPair } from '../keys/x25519.ts'
import { listsKeys } from '../config/node-keys.ts'
import { readConfig, readConfigJson } from '../config/read-config.ts'
import { existsSync } from 'node:fs'
import {
  certificateDirectory,
  certificateFilesIn,
  createCertificates,
  issuerIn,
  signerOf,
} from './certificate-files.ts'
import { addCa, dropOldCas } from './replace-ca.ts'
import { quoteName } from '../keys/chain-problems.ts'
import { namedNodes } from './check/named-nodes.ts'
import { transportOf } from '../model/endpoint.ts'
import { withPid } from '../keys/certificate-names.ts'

const HELP = `
Examples:
  rx-cluster keygen --out node-1.key
  rx-cluster keygen --cluster cluster.json --dir keys --write
  rx-cluster keygen --shared --out orders.secret

Without --cluster and --shared, it creates one pair: the public key goes to stdout, the secret key
into a file. With --cluster, it creates a pair for every pid, and prints the config with the public
keys. With --shared, it creates one secret, from which the keys of all pids follow. For a
config with tls:// endpoints, --cluster creates the certificates that are missing. To replace its
CA, use --new-ca, then renew the certificates, and then use --drop-old-ca.

With --json, stdout is one JSON object: with keyFile and publicKey of the pair; with secretFile,
where --shared is given; or with nodes (pid, keyFile, publicKey) and the config with their keys.

Files of secrets have the mode 0600. No file of a secret is overwritten, and no secret is printed.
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
    .description('create keys: public ones are printed, secret ones are written to files')
    .option('--out <file>', 'file of the secret (node.key, or cluster.secret with --shared)')
    .option('--cluster <config>', 'create a pair for every pid of a config')
    .option('--dir <dir>', 'directory of the secret keys, with --cluster (keys)')
    .option('--write', 'write the public keys into the config, with --cluster')
    .option('--new-ca', 'add a CA that signs from now on, with --cluster')
    .option('--drop-old-ca', 'keep only the CA that signs, with --cluster')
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
  if (newCa && dropOldCa) return '--new-ca and --drop-old-ca exclude each other'
  if (cluster === undefined) {
    if (newCa ?? dropOldCa) return '--new-ca and --drop-old-ca need --cluster'
    if (dir !== undefined || write === true) return '--dir and --write need --cluster'
    return undefined
  }
  if (shared === true) return '--cluster and --shared exclude each other'
  return out === undefined ? undefined : '--cluster takes --dir instead of --out'
}

/** What was created, without the secrets. */
interface Created {
  /** What `--json` prints. */
  readonly result: object
  /** What is printed otherwise. */
  readonly text: string
  /** Where the secrets are, for stderr. */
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
  const note = `the secret of the cluster is in ${path}`
  return { result: { secretFile: path }, text: '', note }
}

/** Creates a pair per pid. */
async function createAll(configPath: string, options: KeygenOptions): Promise<Created> {
  const { dir = 'keys', write = false } = options
  const config = await readConfig(configPath)
  if (namedNodes(config).some(({ bind }) => transportOf(bind) === 'tls')) {
    if (options.dir === undefined) return updateCertificates(configPath, config, options)
    throw new CommandError(`${configPath} names the directory of its certificates: leave out --dir`)
  }
  if (options.newCa ?? options.dropOldCa) {
    throw new CommandError(`${configPath} has no tls:// endpoints, and so no CA`)
  }
  if (namedNodes(config).some(({ bind }) => transportOf(bind) === 'nats')) {
    throw new CommandError(`${configPath} uses NATS, which takes no keys: add users to the server`)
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
  const note = `the secret keys of ${config.members.size} nodes are in ${dir}`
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
    throw new CommandError(`${path} must name its members, and files such as "tls": ${tls}`)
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
    const found = `${caFile} has ${options.newCa ? 'the new' : 'only the'} CA ${await signerName()}`
    const next = options.newCa ? ', and then renew the certificates' : ''
    return { result: { caFile }, text: '', note: `${found}: copy it to every node${next}` }
  }
  const nodes = all.filter((node) => !existsSync(node.certFile))
  if (nodes.length === 0) {
    throw new CommandError(
      `every node has a certificate in ${directory}: to renew one, remove it and its key`,
    )
  }
  const pids = nodes.map(({ pid }) => pid)
  await createCertificates(config.cluster, pids, directory)
  return {
    result: { nodes },
    text: '',
    note: `${directory} has new certificates for: ${pids.join(', ')}, from the CA ${await signerName()}`,
  }
}

function requireList(path: string, config: Config): void {
  if (config.addressing !== undefined) {
    throw new CommandError(`${path} has computed addresses: use keygen --shared`)
  }
  if (config.self !== undefined) {
    const advice = 'use keygen --out FILE for its key'
    throw new CommandError(`${path} names one node alone, and no list of peers: ${advice}`)
  }
  if (!listsKeys(config)) return
  const advice = 'to replace the key of one pid, use keygen --out FILE'
  throw new CommandError(`${path} has public keys already: ${advice}`)
}

function withPublicKeys(config: unknown, publicKeys: ReadonlyMap<number, string>): string {
  const json = config as { peers: readonly { readonly pid: number }[] }
  const peers = json.peers.map((peer) => ({ ...peer, publicKey: publicKeys.get(peer.pid) }))
  return `${JSON.stringify({ ...json, peers }, undefined, 2)}\n`
}
