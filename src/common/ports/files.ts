/** The interface to the files in one folder of persistent storage. */

/**
 * A folder on a disk. It is backed by the file system in production, and by a simulated disk in a
 * simulation.
 *
 * Written data goes to the operating system's cache. It survives the end of the process, but
 * survives a power failure only after `sync`. New files, renames and removals survive a power
 * failure only after `syncFolder`.
 *
 * Every callback is called exactly once, in a later task, and never synchronously.
 */
export interface Files {
  /**
   * Locks the folder for this process, creating it if it is missing. The lock is released by
   * `close`, or when the process ends for any reason.
   *
   * Fails with the code `LOCKED` if another process holds the lock.
   */
  lock(done: FilesCallback): void
  /** Lists the names of all files, in no particular order. */
  list(done: FilesCallback<readonly string[]>): void
  /**
   * Opens a file. If the file does not exist, it is created if `create` is true; otherwise the call
   * fails with `ENOENT`.
   */
  open(name: string, create: boolean, done: FilesCallback<OpenFile>): void
  /** Renames a file, replacing any existing file with the new name. */
  rename(from: string, to: string, done: FilesCallback): void
  /**
   * @internal Opens an anonymous copy of a file for reading, which is deleted when it is closed.
   *   Only defined on platforms that cannot replace an open file.
   */
  readonly openCopy?: ((name: string, done: FilesCallback<OpenFile>) => void) | undefined
  remove(name: string, done: FilesCallback): void
  /** Makes file creations, renames and removals in the folder durable. */
  syncFolder(done: FilesCallback): void
  /**
   * Reports the free space on the disk in bytes, or `Infinity` if it is unknown. Quotas are
   * ignored.
   */
  freeBytes?(done: FilesCallback<number>): void
  /** @internal Reports the free and total bytes of the disk, or `Infinity` if they are unknown. */
  space?(done: (freeBytes: number, totalBytes: number) => void): void
  /**
   * @internal Returns an error if the locked folder is no longer at its path, or a file that is
   *   being written in it has been deleted. Syncs and calls that use the path fail with the same
   *   error.
   */
  findMissing?(): FilesError | undefined
  /**
   * @internal Called instead of failing a call because of `findMissing`. It returns true if it will
   *   retry the call later with `repeat`, and false to let the call fail.
   */
  onMissing?: ((repeat: () => void) => boolean) | undefined
  /** Releases the lock. All files must be closed first. */
  close(done: FilesCallback): void
}

/** An open file. Calls take effect in order, so `read` sees what earlier calls wrote. */
export interface OpenFile {
  /** Reports the size of the file in bytes. */
  size(done: FilesCallback<number>): void
  /** Reads `bytes` bytes starting at `position`, or fewer if the file ends first. */
  read(position: number, bytes: number, done: FilesCallback<Uint8Array>): void
  /**
   * Writes the parts consecutively. Do not modify them until the callback is called. Fails with
   * `ENOSPC` if the disk is full.
   */
  write(position: number, parts: readonly Uint8Array[], done: FilesCallback): void
  /**
   * Makes earlier writes durable. If it fails, the state of those writes is unknown, and a later
   * successful sync says nothing about them, so do not retry.
   */
  sync(done: FilesCallback): void
  truncate(size: number, done: FilesCallback): void
  close(done: FilesCallback): void
}

/** Called with an error if the call failed, and with the value otherwise. */
export type FilesCallback<Value = void> = (error: FilesError | undefined, value?: Value) => void

/** Why a call failed. */
export interface FilesError {
  /** A system error code such as `ENOSPC`, `EIO` or `ENOENT`, or the code `LOCKED`. */
  readonly code: string
  readonly message: string
}
