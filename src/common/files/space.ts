/** Reserves, measures and frees disk space. */
import type { Files, FilesError, OpenFile } from '../ports/files.ts'
import { type Steps, call, runSteps } from './steps.ts'
import { lacksSpace } from './shortage.ts'

/**
 * The name of a file of zeros that reserves disk space. On a full disk it is removed, to make room
 * for a snapshot that lets the log be compacted.
 */
export const RESERVE_FILE = 'reserve'

/**
 * The chunk of zeros that is written per fsync. It is small, so that the log's own writes are not
 * delayed for long.
 */
const ZEROS = new Uint8Array(1_048_576)

/** Opens a file, and fills it with zeros up to a size. If they do not fit, it removes the file. */
export function* allocate(files: Files, name: string, bytes: number): Steps<OpenFile> {
  const file = yield* call<OpenFile>((done) => files.open(name, true, done))
  try {
    for (let size = yield* call<number>((done) => file.size(done)); size < bytes;) {
      const part = ZEROS.subarray(0, Math.min(ZEROS.length, bytes - size))
      yield* call((done) => file.write(size, [part], done))
      yield* call((done) => file.sync(done))
      size += part.length
    }
    return file
  } catch (error) {
    yield* call((done) => file.close(done))
    if (lacksSpace(error as FilesError)) yield* removeIfThere(files, name)
    throw error
  }
}

/**
 * Removes a file if it exists.
 * @returns whether it existed
 */
export function* removeIfThere(files: Files, name: string): Steps<boolean> {
  try {
    yield* call((done) => files.remove(name, done))
    return true
  } catch (error) {
    if ((error as FilesError).code === 'ENOENT') return false
    throw error
  }
}

/**
 * Runs repeatable steps, and retries them after a disk-full error for as long as `makeRoom` frees
 * space.
 */
export function* withRoom<Result>(
  steps: () => Steps<Result>,
  makeRoom: () => Steps<boolean>,
): Steps<Result> {
  for (;;) {
    try {
      return yield* steps()
    } catch (error) {
      if (!lacksSpace(error as FilesError) || !(yield* makeRoom())) throw error
    }
  }
}

/** Returns the free space on the disk, or `Infinity` if it is unknown. */
export function* freeBytes(files: Files): Steps<number> {
  if (files.freeBytes === undefined) return Infinity
  return yield* call<number>((done) => files.freeBytes?.(done))
}

/** Returns the size of a file. */
export function* fileBytes(files: Files, name: string): Steps<number> {
  const file = yield* call<OpenFile>((done) => files.open(name, false, done))
  try {
    return yield* call<number>((done) => file.size(done))
  } finally {
    yield* call((done) => file.close(done))
  }
}

/**
 * Returns the total size of the files in a folder. A file that cannot be opened counts as 0,
 * because it may have just been renamed or removed.
 */
export function* folderBytes(files: Files): Steps<number> {
  let sum = 0
  for (const name of yield* call<readonly string[]>((done) => files.list(done))) {
    sum += yield* call<number>((done) => {
      runSteps(
        fileBytes(files, name),
        (bytes) => done(undefined, bytes),
        () => done(undefined, 0),
      )
    })
  }
  return sum
}
