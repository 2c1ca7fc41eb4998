/** The files port: the files of one folder, which survive the process. */

/**
 * A folder of a disk: that of Node.js in production, a simulated one in a simulation.
 *
 * What was written is in the cache of the operating system. It survives the end of the process, and
 * a power failure only after `sync`. New names, renames and removals survive a power failure only
 * after `syncFolder`.
 *
 * Every callback is called once, in a later task, and never inside the call.
 */
export interface Files {
  /**
   * Reserves the folder for this process, and creates it where it is missing. The reservation ends
   * with `close`, or with the process, however that ends.
   *
   * Errors with the code `LOCKED` while another process has it.
   */
  lock(done: FilesCallback): void
  /** Gives the names of all files, in no order. */
  list(done: FilesCallback<readonly string[]>): void
  /** Opens a file; creates it where `create` is true, and errors with `ENOENT` otherwise. */
  open(name: string, create: boolean, done: FilesCallback<OpenFile>): void
  /** Renames a file; it replaces one that has the name. */
  rename(from: string, to: string, done: FilesCallback): void
  remove(name: string, done: FilesCallback): void
  /** Makes durable which files the folder has, and their names. */
  syncFolder(done: FilesCallback): void
  /** Gives the bytes that the disk has free; `Infinity` if that is unknown. Quotas are not counted. */
  freeBytes?(done: FilesCallback<number>): void
  /** @internal Gives the size of the disk and what is free of it; `Infinity` if that is unknown. */
  space?(done: (freeBytes: number, totalBytes: number) => void): void
  /** Ends the reservation. All files must be closed. */
  close(done: FilesCallback): void
}

/** An open file. Calls take effect in their order; `read` gives what earlier calls have written. */
export interface OpenFile {
  /** Gives the size in bytes. */
  size(done: FilesCallback<number>): void
  /** Gives up to `bytes` bytes from `position` on; fewer at the end of the file. */
  read(position: number, bytes: number, done: FilesCallback<Uint8Array>): void
  /**
   * Writes the parts one behind the other. Their memory must not change before the callback.
   * Errors with `ENOSPC` on a full disk.
   */
  write(position: number, parts: readonly Uint8Array[], done: FilesCallback): void
  /**
   * Makes durable what was written. After an error nothing is known of the earlier writes, and a
   * later success says nothing about them: do not try again.
   */
  sync(done: FilesCallback): void
  truncate(size: number, done: FilesCallback): void
  close(done: FilesCallback): void
}

/** Called with an error, or with the value. */
export type FilesCallback<Value = void> = (error: FilesError | undefined, value?: Value) => void

/** Why a call failed. */
export interface FilesError {
  /** That of the system, such as `ENOSPC`, `EIO` or `ENOENT`; or `LOCKED`. */
  readonly code: string
  readonly message: string
}
