/**
 * Reserves a folder for one process, on Linux and macOS, also between containers that share it.
 *
 * The process listens on a local socket in the folder. The system closes the socket when the
 * process ends, also after SIGKILL. Another process connects to it, and finds the folder in use.
 *
 *     listen on .new-3f…                no process connects to it
 *     rename it to .lock-3f…            it accepts connections from the first moment on
 *     connect to every other .lock-…    accepted: in use; refused: of a dead process, removed
 *
 * A refused socket stays dead, because names are random and never used again. Each process connects
 * after it has renamed its own socket. So of two that start together, one at least sees the other:
 * both may be refused, and never both get the folder.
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
import { IS_WINDOWS, holdLockFile, isLockFileHeld } from './windows.ts'

/** Names that begin with a dot belong to the lock; the files of the log have none. */
const LOCK_PREFIX = '.lock-'
/** The path of a local socket has at most 103 bytes on macOS, and 107 on Linux. */
const SOCKET_PATH_BYTES_MAX = 103
const NAME_BYTES = 16
/** Gives short paths without a writable temporary folder, which containers may lack. */
const DESCRIPTORS = '/proc/self/fd'
/** What `connect` reports where no process listens. */
const DEAD_CODES = new Set(['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'])

/** Ends a reservation. */
export type Unlock = () => Promise<void>

/**
 * Reserves a folder.
 *
 * @returns undefined where another process has it, or another caller in this one
 */
export function lockFolder(folder: string): Promise<Unlock | undefined> {
  if (IS_WINDOWS) return holdLockFile(folder)
  return withShortPath(folder, (path) => claim(folder, path))
}

/** Returns whether a process has reserved a folder, without writing to it. */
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
  // A short path that leads there: the sockets themselves are in the folder.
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

/** @param path leads to the folder, and is short enough for sockets */
async function claim(folder: string, path: string): Promise<Unlock | undefined> {
  const id = randomUUID().slice(0, 8)
  const own = `${LOCK_PREFIX}${id}`
  const server = createServer((socket) => socket.destroy())
  // A worker of `node:cluster` would share the socket of its siblings otherwise.
  // Connecting needs write permission, and the next process may run as another user.
  server.listen({ path: join(path, `.new-${id}`), exclusive: true, writableAll: true })
  await once(server, 'listening').catch((error: NodeJS.ErrnoException) => {
    // The message of Node.js speaks of `listen`, and its path may be that of a descriptor.
    const reason =
      getSystemErrorMap()
        .get(error.errno ?? 0)
        ?.join(': ') ?? error.message
    error.message = `cannot create a lock file in ${folder}: ${reason}`
    throw error
  })
  // The reservation alone keeps no process alive.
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
 * `rm` would stat the socket first. After that, `require` and `import` of Node.js leave symbolic
 * links unresolved, so a project of pnpm loads a second copy of a package, or misses one.
 */
async function removeSocket(path: string): Promise<void> {
  await unlink(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
}

/** Whether a process listens on a socket. One that cannot be asked counts as alive. */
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
