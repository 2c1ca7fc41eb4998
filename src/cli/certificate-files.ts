/** Creates a CA and the certificates of nodes, with the `openssl` command. */
import { execFile } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { isDeepStrictEqual, promisify } from 'node:util'
import { nameOfNode, withPid } from '../keys/certificate-names.ts'
import type { Pid } from '../model/pid.ts'
import type { TLS_FILES, TlsConfig } from '../model/tls.ts'
import { CommandError } from './errors.ts'
import { writeSecret } from './key-files.ts'

const CA_DAYS = 3_650
/** How long the certificate of a node is valid. */
const NODE_DAYS = 365
const CA_EXTENSIONS = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign,cRLSign']
const NODE_EXTENSIONS = [
  'basicConstraints=critical,CA:FALSE',
  'keyUsage=critical,digitalSignature',
  'extendedKeyUsage=serverAuth,clientAuth',
  'authorityKeyIdentifier=keyid',
]

/** Paths, in which `{pid}` stands for each node. */
export type CertificateFiles = Readonly<Record<(typeof TLS_FILES)[number], string>>

/** A certificate to create. Without an issuer it signs itself. */
export interface CertificateOrder {
  readonly certFile: string
  readonly keyFile: string
  readonly commonName: string
  readonly days: number
  /** Lines of an OpenSSL extension file. */
  readonly extensions: readonly string[]
  readonly issuer?: Pick<CertificateOrder, 'certFile' | 'keyFile'>
}

/** Returns the setting `tls` for a directory of `createCertificates`. */
export function certificateFilesIn(directory: string): CertificateFiles {
  return {
    caFile: join(directory, 'ca.crt'),
    certFile: join(directory, 'node-{pid}.crt'),
    keyFile: join(directory, 'node-{pid}.key'),
  }
}

/** Returns the directory of a decoded setting `tls`, if its files are as `init --tls` names them. */
export function certificateDirectory(tls: TlsConfig | undefined): string | undefined {
  if (tls?.caFile === undefined || tls.identity !== undefined) return undefined
  const directory = dirname(tls.caFile)
  return isDeepStrictEqual(tls, certificateFilesIn(directory)) ? directory : undefined
}

/**
 * Writes a certificate and a key per pid, signed by the directory's CA, which is created if there
 * is none. Then calls `use`. Overwrites nothing, and leaves no file behind if anything fails.
 */
export async function createCertificates(
  cluster: string,
  pids: Iterable<Pid>,
  directory: string,
  use?: () => Promise<void>,
): Promise<void> {
  const files = certificateFilesIn(directory)
  const issuer = { certFile: files.caFile, keyFile: join(directory, 'ca.key') }
  const orders = Array.from(pids, (pid): CertificateOrder => ({
    certFile: withPid(files.certFile, pid),
    keyFile: withPid(files.keyFile, pid),
    commonName: `node ${pid}`,
    days: NODE_DAYS,
    extensions: [...NODE_EXTENSIONS, `subjectAltName=URI:${nameOfNode(cluster, pid)}`],
    issuer,
  }))
  if (!existsSync(issuer.certFile)) {
    const commonName = `rx-cluster CA ${randomBytes(4).toString('hex')}`
    orders.unshift({ ...issuer, commonName, days: CA_DAYS, extensions: CA_EXTENSIONS })
  } else if (!existsSync(issuer.keyFile)) {
    throw new CommandError(`${issuer.keyFile} is missing: the CA's key signs new certificates`)
  }
  const paths = orders.flatMap(({ certFile, keyFile }) => [certFile, keyFile])
  const taken = paths.find((path) => existsSync(path))
  if (taken !== undefined) {
    throw new CommandError(
      `${taken} exists, and is not overwritten: remove it, or use another directory`,
    )
  }
  await mkdir(directory, { recursive: true, mode: 0o700 })
  try {
    for (const order of orders) await createCertificate(order)
    await use?.()
  } catch (error) {
    for (const path of paths) await rm(path, { force: true })
    throw error
  }
}

/** Writes a new P-256 key and its certificate. */
export async function createCertificate(order: CertificateOrder): Promise<void> {
  const { issuer, commonName, days, extensions } = order
  const keyFile = resolve(order.keyFile)
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  await writeSecret(keyFile, String(privateKey.export({ type: 'pkcs8', format: 'pem' })).trim())
  const signer =
    issuer === undefined
      ? ['-signkey', keyFile]
      : ['-CA', resolve(issuer.certFile), '-CAkey', resolve(issuer.keyFile)]
  // A config of its own, because the system's may add extensions or be missing.
  const config = [
    `[req]\nprompt=no\ndistinguished_name=name\n[name]\nCN=${commonName}`,
    '[extensions]\nsubjectKeyIdentifier=hash',
    ...extensions,
  ]
  const scratch = await mkdtemp(join(tmpdir(), 'rx-cluster-'))
  try {
    await writeFile(join(scratch, 'config'), `${config.join('\n')}\n`)
    await openssl(scratch, 'req -new -config config -out request -key', keyFile)
    const sign = 'x509 -req -sha256 -in request -extfile config -extensions extensions'
    const fields = `-days ${days} -set_serial 0x${randomBytes(16).toString('hex')}`
    await openssl(scratch, `${sign} ${fields} -out`, resolve(order.certFile), ...signer)
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

async function openssl(cwd: string, words: string, ...more: readonly string[]): Promise<void> {
  try {
    await promisify(execFile)('openssl', [...words.split(' '), ...more], { cwd })
  } catch (cause) {
    const { code, stderr } = cause as { readonly code?: unknown; readonly stderr?: string }
    const problem = code === 'ENOENT' ? 'install it, or add it to PATH' : stderr?.trim()
    throw new CommandError(`cannot create a certificate with openssl: ${problem}`, { cause })
  }
}
