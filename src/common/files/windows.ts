/**
 * All that differs for durable data on Windows. On other systems, the calls go straight to Node.js.
 *
 * - A virus scanner or an indexer may hold any file for a moment, and calls fail meanwhile.
 * - A socket cannot be in a folder, so the lock is a file that no other process can open.
 * - An open file cannot be replaced, so a reader that must go on gets a copy.
 * - A folder is synced through a handle that may write, and some file systems cannot sync one.
 */
import { firstValueFrom, timer } from 'rxjs'
import { dirname, join, toNamespacedPath } from 'node:path'
import nodeFs from 'node:fs'
import { promisify } from 'node:util'
import { randomUUID } from 'node:crypto'
import { systemEnvironment } from '../runtime/system.ts'

export const IS_WINDOWS = process.platform === 'win32'
/** How to open a folder for a sync. */
export const FOLDER_FLAGS = IS_WINDOWS ? 'r+' : 'r'

/** libuv's `UV_FS_O_EXLOCK`, which Node.js passes on: nobody else can open the file. */
const EXCLUSIVE = 0x1000_0000
/** libuv's `UV_FS_O_TEMPORARY`: Windows deletes the file when it is closed or the process ends. */
const TEMPORARY = 0x40
/** Names that begin with a dot are not listed as files of the folder. */
const LOCK_FILE = '.lock'
const COPY_PREFIX = '.copy-'

/** What a call reports while another program holds its file. */
const HELD_CODES = new Set(['EBUSY', 'EPERM', 'EACCES'])
/** What a folder reports that the user may not write to, or that is on a network drive. */
const UNSYNCABLE_CODES = new Set(['EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP'])
/** PostgreSQL waits as long for a held file, and pauses as long between its attempts. */
const HELD_MS_MAX = 10_000
const PAUSE_MS_MAX = 100
/** Windows closes the files of a killed process a moment after it has reported its end. */
const EXIT_MS_MAX = 1_000

/** `node:fs`. On Windows, its calls with a callback wait for a held file. */
export const fs: typeof nodeFs = IS_WINDOWS
  ? waitingCalls(['open', 'rename', 'unlink', 'read', 'writev', 'ftruncate'])
  : nodeFs

/** Runs a call of the file system. On Windows, repeats it while another program holds its file. */
export function whenReleased<T>(work: () => Promise<T>): Promise<T> {
  return IS_WINDOWS ? repeatWhileHeld(work) : work()
}

/** Returns whether an error only says that a folder cannot be synced. NTFS journals names anyway. */
export function isUnsyncable(error: unknown): boolean {
  return IS_WINDOWS && UNSYNCABLE_CODES.has(codeOf(error))
}

/** Creates a folder and those above it. Returns the first that was new, as a start of `folder`. */
export async function makeFolders(folder: string, mode?: number): Promise<string | undefined> {
  const make = (): Promise<string | undefined> =>
    nodeFs.promises.mkdir(folder, { recursive: true, mode })
  if (!IS_WINDOWS) return make()
  // Windows refuses to create the root of a drive, although it exists.
  if (folder === dirname(folder)) return undefined
  const first = await make().catch((error: Error) => {
    // If the drive is missing, Node.js names only what precedes its letter.
    error.message = error.message.replace("'\\\\?'", () => `'${folder}'`)
    throw error
  })
  if (first === undefined) return undefined
  // Node.js may put `\\?\` in front of the result.
  const restLength = toNamespacedPath(folder).length - toNamespacedPath(first).length
  return folder.slice(0, folder.length - restLength)
}

/** Reserves a folder, and returns what ends the reservation; undefined if it is in use. */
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

/** Returns whether a folder is reserved. Unlike its owner, a scanner lets others read the file. */
export async function isLockFileHeld(folder: string): Promise<boolean> {
  try {
    nodeFs.closeSync(await promisify(nodeFs.open)(join(folder, LOCK_FILE), 'r'))
    return false
  } catch (error) {
    return codeOf(error) === 'EBUSY'
  }
}

/** Opens a copy of a file, which lasts as long as it is open. Returns its descriptor. */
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

/** Removes the copies that a crash has left. One that stays only takes space until the next start. */
async function removeCopies(folder: string): Promise<void> {
  for (const name of await nodeFs.promises.readdir(folder).catch(() => [])) {
    if (name.startsWith(COPY_PREFIX))
      await nodeFs.promises.unlink(join(folder, name)).catch(() => undefined)
  }
}

/** Each of these calls can be repeated: reads and writes name their position. */
function waitingCalls(names: readonly string[]): typeof nodeFs {
  const calls = Object.create(nodeFs)
  for (const name of names) {
    const value = (...args: unknown[]): void => {
      const done = args.pop() as (error: unknown, result?: unknown) => void
      const attempt = promisify((end: typeof done) => Reflect.get(nodeFs, name)(...args, end))
      // An exception in `done` must not become the rejection of a promise.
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
  // libuv has no name for the refusal to truncate a file that a program has mapped into memory.
  return HELD_CODES.has(codeOf(error)) || (syscall === 'ftruncate' && codeOf(error) === 'UNKNOWN')
}

function codeOf(error: unknown): string {
  return String((error as NodeJS.ErrnoException).code)
}
