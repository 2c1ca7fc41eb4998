/** Creates a CA and node certificates with the `openssl` command. */
import { execFile } from 'node:child_process'
import { X509Certificate, createPrivateKey, generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, normalize, resolve } from 'node:path'
import { isDeepStrictEqual, promisify } from 'node:util'
import { whenReleased } from '../common/files/windows.ts'
import { nameOfNode, withPid } from '../common/keys/certificate-names.ts'
import { timeProblem } from '../common/keys/chain-problems.ts'
import { readCertificates } from '../common/keys/read-credentials.ts'
import type { Pid } from '../common/model/pid.ts'
import type { TLS_FILES, TlsConfig } from '../common/model/tls.ts'
import { decodeUtf8 } from '../common/base/decode-utf8.ts'
import { CommandError } from './errors.ts'
import { replaceFile } from './write-files.ts'
import { portablePath } from '../common/runtime/shell-words.ts'
import { createKeyDirectory, ignoreSecrets, writeSecret } from './key-files.ts'

/**
 * The file that lists issued pids, one per line. Its name must not match `node-*`, which a renewal
 * deletes.
 */
const ISSUED_FILE = 'issued-pids'
const CA_DAYS = 3_650
/** How long a node certificate is valid. */
const NODE_DAYS = 365
const DAY_MS = 24 * 60 * 60 * 1_000
/** How far certificates are backdated, because a node's clock may be behind. */
const BACKDATED_MS = 60 * 60 * 1_000
const CA_EXTENSIONS = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign,cRLSign']
const NODE_EXTENSIONS = [
  'basicConstraints=critical,CA:FALSE',
  'keyUsage=critical,digitalSignature',
  'extendedKeyUsage=serverAuth,clientAuth',
  'authorityKeyIdentifier=keyid',
]

/** File paths, with `{pid}` as a placeholder for each node's pid. */
export type CertificateFiles = Readonly<Record<(typeof TLS_FILES)[number], string>>

/** A certificate to create. Without an issuer, it is self-signed. */
export interface CertificateOrder {
  readonly certFile: string
  readonly keyFile: string
  readonly commonName: string
  readonly days: number
  /** Lines of an OpenSSL extension file. */
  readonly extensions: readonly string[]
  readonly issuer?: Issuer
}

/** The files of a CA. `certFile` may contain other CAs too. */
export interface Issuer {
  readonly certFile: string
  readonly keyFile: string
}

/** Returns the paths of the CA's files in a certificate directory. */
export function issuerIn(directory: string): Issuer {
  return { certFile: certificateFilesIn(directory).caFile, keyFile: join(directory, 'ca.key') }
}

/** Describes the certificate of a new CA, with a unique name. */
export function orderOfCa(files: Issuer): CertificateOrder {
  const commonName = `rx-cluster CA ${randomBytes(4).toString('hex')}`
  return { ...files, commonName, days: CA_DAYS, extensions: CA_EXTENSIONS }
}

/**
 * Returns the valid CA certificate that matches the CA's key. Of several, it picks the last to
 * expire.
 */
export async function signerOf({ certFile, keyFile }: Issuer): Promise<X509Certificate> {
  if (!existsSync(keyFile)) {
    throw new CommandError(`${keyFile} is missing: the CA's key is needed to sign new certificates`)
  }
  const key = await readFile(keyFile)
    .then(createPrivateKey)
    .catch((cause: NodeJS.ErrnoException) => {
      if (cause.syscall !== undefined)
        throw new CommandError(`cannot read ${keyFile}: ${cause.message}`, { cause })
      throw new CommandError(`${keyFile} does not contain a readable, unencrypted private key`, {
        cause,
      })
    })
  const own = (await readCertificates(certFile, true))
    .map((block) => new X509Certificate(block))
    .filter((ca) => ca.checkPrivateKey(key))
    .sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))
  const signer = own.find((ca) => timeProblem(ca, Date.now()) === undefined)
  if (signer !== undefined) return signer
  const [lapsed] = own
  if (lapsed === undefined) {
    throw new CommandError(
      `no CA certificate in ${certFile} matches the key ${keyFile}: append the matching ` +
        `certificate to ${certFile}`,
    )
  }
  const found =
    `the CA certificate for the key ${keyFile} is only valid from ${lapsed.validFrom} to ` +
    lapsed.validTo
  throw new CommandError(`${found}: check the clock, or replace the CA with keygen --new-ca`)
}

/** Returns the `tls` config for a certificate directory, with paths that work on any OS. */
export function certificateFilesIn(directory: string): CertificateFiles {
  return {
    caFile: portablePath(join(directory, 'ca.crt')),
    certFile: portablePath(join(directory, 'node-{pid}.crt')),
    keyFile: portablePath(join(directory, 'node-{pid}.key')),
  }
}

/** Returns the directory of a `tls` config, if its files are named as by `init --tls`. */
export function certificateDirectory(tls: TlsConfig | undefined): string | undefined {
  if (tls?.caFile === undefined || tls.identity !== undefined) return undefined
  const directory = dirname(tls.caFile)
  const files = Object.entries(certificateFilesIn(directory))
  const resolved = Object.fromEntries(files.map(([field, path]) => [field, normalize(path)]))
  return isDeepStrictEqual(tls, resolved) ? directory : undefined
}

/**
 * Adds `pids`, and the pids in the directory's file names, to the list of issued pids. Returns the
 * list.
 */
export async function recordPids(directory: string, pids: Iterable<Pid> = []): Promise<Pid[]> {
  const listed = await listedPids(directory)
  const found = (await readdir(directory)).flatMap((name) => /^node-(\d+)\./.exec(name)?.[1] ?? [])
  const all = [...new Set([...listed, ...found, ...pids].map(Number))].sort((a, b) => a - b)
  await replaceFile(join(directory, ISSUED_FILE), `${all.join('\n')}\n`)
  return all
}

async function listedPids(directory: string): Promise<readonly string[]> {
  const file = join(directory, ISSUED_FILE)
  if (!existsSync(file)) return []
  const { text, problem } = decodeUtf8(await readFile(file))
  if (text === undefined) throw new CommandError(`cannot read ${file}: ${problem}`)
  return text.match(/\d+/g) ?? []
}

/**
 * Writes a certificate and a key per pid, and then calls `use`. The directory's CA signs them, and
 * is created if missing. Overwrites nothing, and leaves no file behind if signing or `use` fails.
 */
export async function createCertificates(
  cluster: string,
  pids: Iterable<Pid>,
  directory: string,
  use?: () => Promise<void>,
): Promise<void> {
  const files = certificateFilesIn(directory)
  const issuer = issuerIn(directory)
  const orders = Array.from(pids, (pid): CertificateOrder => ({
    certFile: withPid(files.certFile, pid),
    keyFile: withPid(files.keyFile, pid),
    commonName: `node ${pid}`,
    days: NODE_DAYS,
    extensions: [...NODE_EXTENSIONS, `subjectAltName=URI:${nameOfNode(cluster, pid)}`],
    issuer,
  }))
  if (!existsSync(issuer.certFile)) {
    orders.unshift(orderOfCa(issuer))
  } else await signerOf(issuer)
  const paths = orders.flatMap(({ certFile, keyFile }) => [certFile, keyFile])
  const taken = paths.find((path) => existsSync(path))
  if (taken !== undefined) {
    throw new CommandError(
      `${taken} already exists and will not be overwritten: ` +
        'remove it, or use a different directory',
    )
  }
  // Read the list of issued pids first, so that an unreadable one fails before any file is written.
  await listedPids(directory)
  await createKeyDirectory(directory)
  try {
    for (const order of orders) await createCertificate(order)
    await use?.()
  } catch (error) {
    for (const path of paths) await rm(path, { force: true })
    throw error
  }
  await ignoreSecrets(directory)
  await recordPids(directory)
}

/** Writes a new P-256 key and its certificate. */
export async function createCertificate(order: CertificateOrder): Promise<void> {
  const { issuer, commonName, days, extensions } = order
  const keyFile = resolve(order.keyFile)
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  await writeSecret(keyFile, String(privateKey.export({ type: 'pkcs8', format: 'pem' })).trim())
  // Use a private OpenSSL config, because the system's may add extensions or be missing.
  const config = [
    `[req]\nprompt=no\ndistinguished_name=name\n[name]\nCN=${commonName}`,
    '[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\nnew_certs_dir=.\npolicy=any',
    '[any]\nCN=supplied\n[extensions]\nsubjectKeyIdentifier=hash',
    ...extensions,
  ]
  const scratch = await mkdtemp(join(tmpdir(), 'rx-cluster-'))
  try {
    const files = {
      config: `${config.join('\n')}\n`,
      index: '',
      serial: `7f${randomBytes(15).toString('hex')}\n`,
      issuer: issuer === undefined ? '' : String(await signerOf(issuer)),
    }
    for (const [name, text] of Object.entries(files)) await writeFile(join(scratch, name), text)
    await openssl(scratch, 'req -new -config config -out request -key', keyFile)
    // Sign with `openssl ca`: before OpenSSL 3.4, no other command can set the start date.
    const sign = 'ca -batch -notext -md sha256 -config config -extensions extensions -in request'
    const dates = `-startdate ${stampOf(-BACKDATED_MS)} -enddate ${stampOf(days * DAY_MS)}`
    const signer = issuer === undefined ? '-selfsign' : '-cert issuer'
    const paths = [resolve(issuer?.keyFile ?? keyFile), '-out', resolve(order.certFile)]
    await openssl(scratch, `${sign} ${dates} ${signer} -keyfile`, ...paths)
  } finally {
    await whenReleased(() => rm(scratch, { recursive: true, force: true }))
  }
}

/** Formats now plus an offset as an RFC 5280 time, which has a two-digit year before 2050. */
function stampOf(offsetMs: number): string {
  const stamp = new Date(Date.now() + offsetMs).toISOString().replace(/[-:T]|\.\d+/g, '')
  return stamp < '2050' ? stamp.slice(2) : stamp
}

async function openssl(cwd: string, words: string, ...more: readonly string[]): Promise<void> {
  try {
    await promisify(execFile)('openssl', [...words.split(' '), ...more], { cwd })
  } catch (cause) {
    const { code, stderr } = cause as { readonly code?: unknown; readonly stderr?: string }
    const missing =
      'the openssl command was not found; install it, add it to PATH, or use ' +
      'init --tls --shared, which needs no certificates'
    const problem = code === 'ENOENT' ? missing : stderr?.trim()
    throw new CommandError(`cannot create a certificate with openssl: ${problem}`, { cause })
  }
}
