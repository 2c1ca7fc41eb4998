/** Reads the secret of a node or of its cluster from a file that no other user may read. */
import { messageOf } from '../base/thrown-text.ts'
import { isError, isUrl } from '../base/built-ins.ts'
import { ClusterError, type ErrorCode } from '../model/cluster-error.ts'
import { type FileHandle, open } from 'node:fs/promises'
import { constants } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { quotedPath } from '../runtime/shell-words.ts'
import { describeHidden, looksSecret } from '../base/secret-text.ts'
import { parseClusterSecrets } from './cluster-secret.ts'
import { clusterSecretProblem, secretKeyProblem } from './secret-problems.ts'
import { parseKey } from './key-text.ts'
import { decodeUtf8 } from '../base/decode-utf8.ts'

/**
 * The options that can supply a node's secret key or the cluster secret, each as a string or a
 * file.
 */
export interface SecretSources {
  readonly secretKey?: string | undefined
  readonly secretKeyFile?: string | URL | undefined
  readonly clusterSecret?: string | undefined
  readonly clusterSecretFile?: string | URL | undefined
}

/** The secret that was loaded. At most one of the two fields is set. */
export interface Secrets {
  readonly secretKey?: string | undefined
  readonly clusterSecret?: string | undefined
}

/** The environment variables that supply a secret if no option does. */
export const SECRET_VARIABLES = {
  clusterSecret: 'RX_CLUSTER_SECRET',
  secretKeyFile: 'RX_CLUSTER_KEY_FILE',
  clusterSecretFile: 'RX_CLUSTER_SECRET_FILE',
} as const

/** The most bytes to read from a secret file. Every valid secret is shorter. */
const FILE_BYTES_MAX = 1_024
/**
 * The permission bits that make a secret file unsafe: readable or writable by others, or writable
 * by the group.
 */
const EXPOSED_MODE = 0o026

/**
 * Loads the secret from the options or their files. If no option is set, it uses the environment
 * variables.
 *
 * @param variables the environment of the process
 * @param takesText whether to read `RX_CLUSTER_SECRET` instead of `RX_CLUSTER_KEY_FILE`
 * @returns rejects with a ClusterError: `KEYS_CONFLICT` for more than one source,
 *   `KEY_FILE_UNREADABLE`, `KEY_FILE_EXPOSED` if others may read or write the file or the group may
 *   write it, `KEY_INVALID`, `CLUSTER_SECRET_INVALID`
 */
export async function readSecrets(
  sources: SecretSources,
  variables: Readonly<Record<string, string | undefined>>,
  takesText = false,
): Promise<Secrets> {
  const given = givenSources(sources)
  if (given.length > 0) {
    requireOne(given)
    const { secretKey, secretKeyFile, clusterSecret, clusterSecretFile } = sources
    if (secretKeyFile !== undefined) return readSecretKey(secretKeyFile)
    if (clusterSecretFile !== undefined) return readClusterSecret(clusterSecretFile)
    return { secretKey: secretKey?.trim(), clusterSecret: clusterSecret?.trim() }
  }
  const other = SECRET_VARIABLES[takesText ? 'clusterSecret' : 'secretKeyFile']
  const value = variables[other] ?? ''
  const secretFile = variables[SECRET_VARIABLES.clusterSecretFile] ?? ''
  if (value === '') return secretFile === '' ? {} : readClusterSecret(secretFile)
  if (secretFile !== '') requireOne([other, SECRET_VARIABLES.clusterSecretFile])
  if (!takesText) return readSecretKey(value)
  const clusterSecret = value.trim()
  if (parseClusterSecrets(clusterSecret) !== undefined) return { clusterSecret }
  const causes = 'The usual causes are quotes from a .env file, and base64 encoding'
  const problem = clusterSecretProblem(other, clusterSecret)
  throw new ClusterError('CLUSTER_SECRET_INVALID', `${problem}. ${causes}`)
}

/** Returns the names of the secret options that are set. */
export function givenSources(sources: SecretSources): readonly string[] {
  return Object.entries(sources).flatMap(([name, value]) => (value === undefined ? [] : [name]))
}

/**
 * Checks that at most one source of a secret is given.
 * @throws ClusterError `KEYS_CONFLICT` otherwise
 */
export function requireOne(names: readonly string[]): void {
  if (names.length <= 1) return
  const message = `a node can have only one secret, but got ${names.join(' and ')}: keep only one`
  throw new ClusterError('KEYS_CONFLICT', message)
}

async function readSecretKey(path: string | URL): Promise<Secrets> {
  const secretKey = await readKeyFile(path, 'KEY_INVALID')
  if (parseKey(secretKey) !== undefined) return { secretKey }
  const problem = secretKeyProblem(`the file ${nameOf(path)}`, secretKey)
  throw new ClusterError('KEY_INVALID', problem)
}

async function readClusterSecret(path: string | URL): Promise<Secrets> {
  const clusterSecret = await readKeyFile(path, 'CLUSTER_SECRET_INVALID')
  if (parseClusterSecrets(clusterSecret) !== undefined) return { clusterSecret }
  const problem = clusterSecretProblem(`the file ${nameOf(path)}`, clusterSecret)
  throw new ClusterError('CLUSTER_SECRET_INVALID', problem)
}

/** Returns the text of a file, without the white space around it. */
export async function readKeyFile(
  path: string | URL,
  invalid: ErrorCode,
  { bytesMax = FILE_BYTES_MAX, isPublic = false } = {},
): Promise<string> {
  let file: FileHandle | undefined
  try {
    // Open without blocking, so that a FIFO with no writer cannot hang the startup. Symbolic links
    // are followed.
    file = await open(path, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0))
    // Stat the open file, not the path, so that the permissions checked are those of the file that
    // is read.
    const stats = await file.stat()
    if (!stats.isFile()) throw unreadable(path, 'it is not a regular file', isPublic)
    if (process.platform !== 'win32' && !isPublic) checkMode(path, stats.mode)
    const buffer = new Uint8Array(Math.min(bytesMax, Math.max(FILE_BYTES_MAX, stats.size)))
    const { bytesRead } = await file.read(buffer, 0, buffer.length, 0)
    const { text, problem } = decodeUtf8(buffer.subarray(0, bytesRead))
    if (text !== undefined) return text.trim()
    if (isPublic) {
      // Accept a PEM file that is not UTF-8, because OpenSSL ignores the text between the blocks.
      const pem = Buffer.from(buffer.subarray(0, bytesRead)).toString('latin1')
      if (pem.includes('-----BEGIN ')) return pem.trim()
      const advice = 'if it is DER or PKCS #12, convert it to PEM with openssl'
      const message = `the file ${nameOf(path)} is not PEM text in UTF-8: ${advice}`
      throw new ClusterError(invalid, message)
    }
    throw new ClusterError(
      invalid,
      `cannot read a secret from the file ${nameOf(path)}: ${problem}`,
    )
  } catch (error) {
    if (error instanceof ClusterError) throw error
    throw unreadable(path, error, isPublic)
  } finally {
    await file?.close()
  }
}

function checkMode(path: string | URL, mode: number): void {
  if ((mode & EXPOSED_MODE) === 0) return
  const permissions = (mode & 0o777).toString(8).padStart(4, '0')
  const readers = (mode & 0o004) === 0 ? 'change' : 'read'
  const name = nameOf(path)
  const file = isUrl(path) ? fileURLToPath(path) : path
  const command = `chmod 600 ${looksSecret(file) ? 'on it' : quotedPath(file)}`
  const message =
    `the file ${name} has mode ${permissions}, so other users can ${readers} it: ` +
    `run ${command}, or in Kubernetes set the Secret's defaultMode to 0440 and give ` +
    'the pod an fsGroup. If the file holds no secret, correct the path instead'
  throw new ClusterError('KEY_FILE_EXPOSED', message)
}

/**
 * Creates the error for an unreadable file. It hides a path that looks like a secret, and also the
 * file system's error, which repeats the path.
 */
function unreadable(path: string | URL, problem: unknown, isPublic: boolean): ClusterError {
  const isHidden = looksSecret(String(path))
  const reason = isHidden ? hiddenReasonOf(problem) : messageOf(problem)
  const advice = isHidden
    ? 'pass the path of a file, not the secret itself'
    : 'check its path, and that this process is allowed to read it (in Kubernetes, set fsGroup)'
  const kind = isPublic ? 'certificate' : 'key'
  const message = `cannot read the ${kind} file ${nameOf(path)}: ${reason}: ${advice}`
  const details = isError(problem) && !isHidden ? { cause: problem } : {}
  return new ClusterError('KEY_FILE_UNREADABLE', message, details)
}

/** Describes why a file could not be read, without mentioning its path. */
function hiddenReasonOf(problem: unknown): string {
  if (!isError(problem)) return String(problem)
  return `it cannot be opened (${(problem as NodeJS.ErrnoException).code})`
}

function nameOf(path: string | URL): string {
  const name = isUrl(path) ? path.href : path
  return looksSecret(name) ? `(${describeHidden(name)})` : name
}
