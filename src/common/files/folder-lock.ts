/**
 * Locks a folder for one process on Linux and macOS, even across containers that share the folder.
 *
 * The lock is a Unix socket in the folder, on which the owner listens. The system closes the socket
 * when the process ends, even by SIGKILL. If another process can connect to it, the folder is in
 * use.
 *
 *     listen on .new-3f…                no process connects to it
 *     rename it to .lock-3f…            it accepts connections from the first moment on
 *     connect to every other .lock-…    accepted: in use; refused: of a dead process, removed
 *
 * A refused socket stays dead, because names are random and never used again. Each process connects
 * after it has renamed its own socket. So if two processes start together, at least one sees the
 * other. Both may fail to get the lock, but they can never both get it.
 *
 * Windows has a lock of its own, in `windows.ts`.
 */
import { connect, createServer } from 'node:net'
import { mkdtemp, open, readdir, rename, rm, symlink, unlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { getSystemErrorMap } from 'node:util'
import { once } from 'node:events'
import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { existsSync } from 'node:fs'
import { IS_WINDOWS } from '../runtime/platform.ts'
import { holdLockFile, isLockFileHeld } from './windows.ts'

/**
 * The name prefix of lock sockets. It begins with a dot, which the names of data files never do.
 */
const LOCK_PREFIX = '.lock-'
/** The longest path of a Unix socket: 103 bytes on macOS, and 107 on Linux. */
const SOCKET_PATH_BYTES_MAX = 103
const NAME_BYTES = 16
/**
 * Where Linux lists open descriptors. It gives a short path to any folder without a writable
 * temporary folder, which containers may lack.
 */
const DESCRIPTORS = '/proc/self/fd'
/** The error codes of `connect` that mean that no process is listening. */
const DEAD_CODES = new Set(['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'])

/** Releases a folder lock. */
export type Unlock = () => Promise<void>

/**
 * Locks a folder.
 *
 * @returns the function that unlocks it, or undefined if another process or another caller in this
 *   process holds the lock
 */
export function lockFolder(folder: string): Promise<Unlock | undefined> {
  if (IS_WINDOWS) return holdLockFile(folder)
  return withShortPath(folder, (path) => claim(folder, path))
}

/** Returns whether any process has locked a folder, without writing to the folder. */
export function isFolderLocked(folder: string): Promise<boolean> {
  if (IS_WINDOWS) return isLockFileHeld(folder)
  return withShortPath(resolve(folder), async (path) => {
    for (const name of await readdir(folder)) {
      if (name.startsWith(LOCK_PREFIX) && (await accepts(join(path, name), join(folder, name))))
        return true
    }
    return false
  })
}

async function withShortPath<T>(folder: string, use: (path: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(folder) + 1 + NAME_BYTES <= SOCKET_PATH_BYTES_MAX) {
    return use(folder)
  }
  // The path is too long for a socket, so reach the folder through a short alias. The sockets still
  // live in the folder.
  if (process.platform === 'linux' && existsSync(DESCRIPTORS)) {
    const handle = await open(folder, 'r')
    return use(`${DESCRIPTORS}/${handle.fd}`).finally(() => handle.close())
  }
  const place = await mkdtemp(join(tmpdir(), 'rx-')).catch((error: Error) => {
    error.message += '; to lock a folder with a long path, set TMPDIR to a writable folder'
    throw error
  })
  try {
    const link = join(place, 'f')
    await symlink(folder, link)
    return await use(link)
  } finally {
    await rm(place, { recursive: true })
  }
}

/**
 * Tries to take the lock, by the protocol at the top of this file.
 * @param path a path to the folder that is short enough for sockets
 */
async function claim(folder: string, path: string): Promise<Unlock | undefined> {
  const id = randomUUID().slice(0, 8)
  const own = `${LOCK_PREFIX}${id}`
  const server = createServer((socket) => socket.destroy())
  // Use `exclusive`, or the workers of `node:cluster` would share one socket. Use `writableAll`,
  // because connecting needs write permission, and the next process may run as another user.
  server.listen({ path: join(path, `.new-${id}`), exclusive: true, writableAll: true })
  await once(server, 'listening').catch((error: NodeJS.ErrnoException) => {
    // Rewrite Node's message, which confusingly mentions `listen`, and may show a path under /proc.
    const reason =
      getSystemErrorMap()
        .get(error.errno ?? 0)
        ?.join(': ') ?? error.message
    error.message = `cannot create a lock file in ${folder}: ${reason}`
    throw error
  })
  // Do not let the lock keep the process alive.
  server.unref()
  const unlock = async (): Promise<void> => {
    await removeSocket(join(folder, own))
    server.close()
  }
  try {
    await rename(join(folder, `.new-${id}`), join(folder, own))
    for (const name of await readdir(folder)) {
      if (!name.startsWith(LOCK_PREFIX) || name === own) continue
      if (await accepts(join(path, name), join(folder, name))) {
        await unlock()
        return undefined
      }
      await removeSocket(join(folder, name))
    }
    return unlock
  } catch (error) {
    await unlock()
    throw error
  }
}

/**
 * Removes a socket file if it exists. It avoids `rm`, which would `stat` the socket first. That
 * makes Node's `require` and `import` stop resolving symbolic links, so a pnpm project would load a
 * package twice, or not find it.
 */
async function removeSocket(path: string): Promise<void> {
  await unlink(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
}

/**
 * Returns whether a process is listening on a socket. If the answer is uncertain, it assumes so.
 */
async function accepts(path: string, shownPath: string): Promise<boolean> {
  const socket = connect(path)
  try {
    await once(socket, 'connect')
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EACCES') return !DEAD_CODES.has(String(code))
    const message =
      `another user's process holds the lock file ${shownPath} ` +
      '(which you can delete if that process has ended)'
    throw Object.assign(error as Error, { code: 'LOCKED', message })
  } finally {
    socket.destroy()
  }
}
