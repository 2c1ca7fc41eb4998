/** The secret files that `keygen` and `init` write. */
import { mkdir, open, rm, stat } from 'node:fs/promises'
import { CommandError } from './errors.ts'
import type { Pid } from '../common/model/pid.ts'
import { formatKey } from '../common/keys/key-text.ts'
import { generateKeyPair } from '../common/keys/x25519.ts'
import { join } from 'node:path'
import { portablePath } from '../common/runtime/shell-words.ts'

const SECRET_MODE = 0o600
const DIRECTORY_MODE = 0o700
/**
 * Lists only the secrets, not `*`: the directory may have other files, and certificates are public.
 */
const GITIGNORE = '/node-*.key\n/ca.key\n/ca.old.key\n/cluster.secret\n'

/** Returns the path of the secret key of a node in a directory. */
export function keyFileOf(directory: string, pid: Pid): string {
  return portablePath(join(directory, `node-${pid}.key`))
}

/** Creates a directory for secrets that only its owner can open, unless the directory exists. */
export async function createKeyDirectory(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: DIRECTORY_MODE }).catch((cause: Error) => {
    throw new CommandError(`cannot create the directory ${directory}: ${cause.message}`, { cause })
  })
}

/** Writes a secret that only its owner can read. Never overwrites a file. */
export async function writeSecret(path: string, secret: string): Promise<void> {
  try {
    await createFile(path, `${secret}\n`, SECRET_MODE)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') {
      const reason = (error as Error).message
      throw new CommandError(`cannot write ${path}: ${reason}`, { cause: error })
    }
    // `stat` fails for a dangling symbolic link, which counts as a file.
    const found = await stat(path).catch(() => undefined)
    const kind = found?.isDirectory() ? 'a directory' : 'a file'
    const advice = 'choose a different path'
    const message = `${path} already exists as ${kind} and will not be overwritten: ${advice}`
    throw new CommandError(message, { cause: error })
  }
}

/** Keeps the secrets in a directory out of Git, unless it has a `.gitignore` already. */
export async function ignoreSecrets(directory: string): Promise<void> {
  const path = join(directory, '.gitignore')
  await createFile(path, GITIGNORE).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') console.error(`Warning: cannot write ${path}: ${error.message}`)
  })
}

/**
 * Creates a key pair per pid, writes the secret keys into a directory, and calls `use` with the
 * public keys. Leaves no file behind if a write or `use` fails.
 */
export async function createKeyFiles(
  pids: Iterable<Pid>,
  directory: string,
  use: (publicKeys: ReadonlyMap<Pid, string>) => Promise<void>,
): Promise<void> {
  await createKeyDirectory(directory)
  const publicKeys = new Map<Pid, string>()
  const written: string[] = []
  try {
    for (const pid of pids) {
      const { publicKey, secretKey } = generateKeyPair()
      const path = keyFileOf(directory, pid)
      await writeSecret(path, formatKey(secretKey))
      written.push(path)
      publicKeys.set(pid, formatKey(publicKey))
    }
    await use(publicKeys)
  } catch (error) {
    for (const path of written) await rm(path, { force: true })
    throw error
  }
  await ignoreSecrets(directory)
}

/**
 * Creates a file, and fails with `EEXIST` if there is one. If the write fails, as on a full disk,
 * it removes the new file, which would otherwise block the next attempt.
 */
async function createFile(path: string, text: string, mode?: number): Promise<void> {
  const file = await open(path, 'wx', mode)
  try {
    await file.writeFile(text).finally(() => file.close())
  } catch (error) {
    await rm(path, { force: true })
    throw error
  }
}
