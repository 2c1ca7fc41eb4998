/**
 * The Windows workarounds for durable storage. On other systems, the calls go straight to Node.js.
 *
 * - A virus scanner or an indexer may hold any file for a moment, and calls fail meanwhile.
 * - A socket cannot be in a folder, so the lock is a file that no other process can open.
 * - An open file cannot be replaced, so a long-running reader gets a copy.
 * - A folder is synced through a writable handle, and some file systems cannot sync a folder at
 *   all.
 */
import { firstValueFrom, timer } from 'rxjs'
import { dirname, join, toNamespacedPath } from 'node:path'
import nodeFs from 'node:fs'
import { promisify } from 'node:util'
import { randomUUID } from 'node:crypto'
import { systemEnvironment } from '../runtime/system.ts'
import { IS_WINDOWS } from '../runtime/platform.ts'

/** The flags for opening a folder in order to sync it. */
export const FOLDER_FLAGS = IS_WINDOWS ? 'r+' : 'r'

/** libuv's `UV_FS_O_EXLOCK`, which Node.js passes on: nobody else can open the file. */
const EXCLUSIVE = 0x1000_0000
/** libuv's `UV_FS_O_TEMPORARY`: Windows deletes the file when it is closed or the process ends. */
const TEMPORARY = 0x40
/** The name of the lock file. It begins with a dot, so that `Files.list` omits it. */
const LOCK_FILE = '.lock'
const COPY_PREFIX = '.copy-'

/** The error codes of a call on a file that another program, such as a virus scanner, has open. */
const HELD_CODES = new Set(['EBUSY', 'EPERM', 'EACCES'])
/**
 * The error codes from syncing a folder that the user may not write to, or that is on a network
 * drive.
 */
const UNSYNCABLE_CODES = new Set(['EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP'])
/**
 * How long to retry a call on a file that another program has open, and the longest pause between
 * attempts. Both values are PostgreSQL's.
 */
const HELD_MS_MAX = 10_000
const PAUSE_MS_MAX = 100
/**
 * How long to wait for the lock file of a dead process. Windows closes a killed process's files
 * shortly after reporting its exit.
 */
const EXIT_MS_MAX = 1_000

/**
 * `node:fs`, except that on Windows the functions listed here retry while another program has the
 * file open.
 */
export const fs: typeof nodeFs = IS_WINDOWS
  ? waitingCalls(['open', 'rename', 'unlink', 'read', 'writev', 'ftruncate'])
  : nodeFs

/** Runs a file system call. On Windows, retries it while another program has the file open. */
export function whenReleased<T>(work: () => Promise<T>): Promise<T> {
  return IS_WINDOWS ? repeatWhileHeld(work) : work()
}

/**
 * Returns whether an error only means that Windows cannot sync the folder. That is harmless,
 * because NTFS journals directory entries anyway.
 */
export function isUnsyncable(error: unknown): boolean {
  return IS_WINDOWS && UNSYNCABLE_CODES.has(codeOf(error))
}

/**
 * Creates a folder and any missing parents. Returns the path of the first folder created, as a
 * prefix of `folder`.
 */
export async function makeFolders(folder: string, mode?: number): Promise<string | undefined> {
  const make = (): Promise<string | undefined> =>
    nodeFs.promises.mkdir(folder, { recursive: true, mode })
  if (!IS_WINDOWS) return make()
  // Skip the root of a drive, for which `mkdir` fails on Windows even though it exists.
  if (folder === dirname(folder)) return undefined
  const first = await make().catch((error: Error) => {
    // Put the full path into the message. For a missing drive, Node.js shows only the prefix before
    // the drive letter.
    error.message = error.message.replace("'\\\\?'", () => `'${folder}'`)
    throw error
  })
  if (first === undefined) return undefined
  // Return the matching prefix of `folder` instead of `first`, which Node.js may have prefixed with
  // `\\?\`.
  const restLength = toNamespacedPath(folder).length - toNamespacedPath(first).length
  return folder.slice(0, folder.length - restLength)
}

/**
 * Locks a folder on Windows. Returns the function that unlocks it, or undefined if the folder is in
 * use.
 */
export async function holdLockFile(folder: string): Promise<(() => Promise<void>) | undefined> {
  const flags = nodeFs.constants.O_CREAT | EXCLUSIVE | TEMPORARY
  const descriptor = await repeatWhileHeld((waitedMs) =>
    promisify(nodeFs.open)(join(folder, LOCK_FILE), flags).catch(async (error: unknown) => {
      if (waitedMs >= EXIT_MS_MAX && (await isLockFileHeld(folder))) return undefined
      throw error
    }),
  )
  if (descriptor === undefined) return undefined
  await removeCopies(folder)
  return () => promisify(nodeFs.close)(descriptor)
}

/**
 * Returns whether a folder is locked, by trying to read its lock file. The lock's owner prevents
 * that, whereas a virus scanner does not.
 */
export async function isLockFileHeld(folder: string): Promise<boolean> {
  try {
    nodeFs.closeSync(await promisify(nodeFs.open)(join(folder, LOCK_FILE), 'r'))
    return false
  } catch (error) {
    return codeOf(error) === 'EBUSY'
  }
}

/** Opens a temporary copy of a file, which is deleted when it is closed. Returns its descriptor. */
export async function openCopy(folder: string, name: string): Promise<number> {
  const copy = join(folder, `${COPY_PREFIX}${randomUUID()}`)
  try {
    await repeatWhileHeld(() => nodeFs.promises.copyFile(join(folder, name), copy))
    return await promisify(fs.open)(copy, TEMPORARY)
  } catch (error) {
    await nodeFs.promises.unlink(copy).catch(() => undefined)
    throw error
  }
}

/**
 * Removes temporary copies that were left by a crash. Failures are ignored, because a leftover copy
 * only takes space until the next start.
 */
async function removeCopies(folder: string): Promise<void> {
  for (const name of await nodeFs.promises.readdir(folder).catch(() => [])) {
    if (name.startsWith(COPY_PREFIX))
      await nodeFs.promises.unlink(join(folder, name)).catch(() => undefined)
  }
}

/**
 * Returns `node:fs` with the named functions wrapped to retry on a held file. Retrying is safe,
 * because reads and writes give an explicit position.
 */
function waitingCalls(names: readonly string[]): typeof nodeFs {
  const calls = Object.create(nodeFs)
  for (const name of names) {
    const value = (...args: unknown[]): void => {
      const done = args.pop() as (error: unknown, result?: unknown) => void
      const attempt = promisify((end: typeof done) => Reflect.get(nodeFs, name)(...args, end))
      // Call `done` through `nextTick`, so that an exception in it does not become a promise
      // rejection.
      repeatWhileHeld(() => attempt()).then(
        (result) => process.nextTick(done, null, result),
        (error) => process.nextTick(done, error),
      )
    }
    Object.defineProperty(calls, name, { value })
  }
  return calls
}

async function repeatWhileHeld<T>(work: (waitedMs: number) => Promise<T>): Promise<T> {
  for (let waitedMs = 0; ;) {
    try {
      return await work(waitedMs)
    } catch (error) {
      if (!isHeld(error)) throw error
      if (waitedMs >= HELD_MS_MAX) {
        const held = `another program has held the file for ${HELD_MS_MAX / 1_000} s`
        ;(error as Error).message += `; ${held}, or you may not write to it`
        throw error
      }
    }
    const pauseMs = Math.min(waitedMs + 1, PAUSE_MS_MAX)
    await firstValueFrom(timer(pauseMs, systemEnvironment.scheduler))
    waitedMs += pauseMs
  }
}

function isHeld(error: unknown): boolean {
  const { syscall } = error as NodeJS.ErrnoException
  // libuv reports `UNKNOWN` when Windows refuses to truncate a file that another program has
  // memory-mapped.
  return HELD_CODES.has(codeOf(error)) || (syscall === 'ftruncate' && codeOf(error) === 'UNKNOWN')
}

function codeOf(error: unknown): string {
  return String((error as NodeJS.ErrnoException).code)
}
