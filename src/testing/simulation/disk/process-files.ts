/** Implements the `Files` interface for one simulated process. */
import type { Files, FilesCallback, FilesError, OpenFile } from '../../../common/ports/files.ts'
import { CallQueue, type CallResult, type DiskCalls } from './disk-calls.ts'
import type { SimDisk } from './sim-disk.ts'
import type { SimFile } from './sim-file.ts'

const MEANINGS = {
  ENOENT: 'no such file',
  ENOSPC: 'no space left on device',
  EIO: 'i/o error',
  EBADF: 'the file is closed',
  LOCKED: 'the folder is in use',
} as const

function failed(code: keyof typeof MEANINGS, call: string): [error: FilesError] {
  return [{ code, message: `${code}: ${MEANINGS[code]}, ${call}` }]
}

const DONE: CallResult = [undefined, undefined]

/** One process's access to the folder on its simulated disk. */
export class ProcessFiles implements Files {
  readonly #calls: DiskCalls

  constructor(calls: DiskCalls) {
    this.#calls = calls
  }

  get #disk(): SimDisk {
    return this.#calls.disk
  }

  lock(done: FilesCallback): void {
    const end = (): CallResult => {
      if (this.#disk.lockedBy !== undefined) return failed('LOCKED', 'lock')
      this.#disk.lockedBy = this
      return DONE
    }
    this.#calls.add({ end }, done)
  }

  list(done: FilesCallback<readonly string[]>): void {
    this.#calls.add({ end: () => [undefined, this.#disk.folder.names] }, done)
  }

  open(name: string, create: boolean, done: FilesCallback<OpenFile>): void {
    const end = (): CallResult<OpenFile> => {
      const { folder, isFull } = this.#disk
      const found = folder.file(name)
      if (found === undefined && !create) return failed('ENOENT', `open '${name}'`)
      if (found === undefined && isFull) return failed('ENOSPC', `open '${name}'`)
      return [undefined, new ProcessFile(this.#calls, name, found ?? folder.create(name))]
    }
    this.#calls.add({ end }, done)
  }

  rename(from: string, to: string, done: FilesCallback): void {
    const end = (): CallResult =>
      this.#disk.folder.rename(from, to) ? DONE : failed('ENOENT', `rename '${from}' -> '${to}'`)
    this.#calls.add({ end }, done)
  }

  remove(name: string, done: FilesCallback): void {
    const end = (): CallResult =>
      this.#disk.folder.remove(name) ? DONE : failed('ENOENT', `remove '${name}'`)
    this.#calls.add({ end }, done)
  }

  syncFolder(done: FilesCallback): void {
    let endSync = (): void => undefined
    const begin = (): void => void (endSync = this.#disk.folder.beginSync())
    const end = (): CallResult => {
      if (this.#disk.endSync()) return failed('EIO', 'sync folder')
      endSync()
      return DONE
    }
    this.#calls.add({ begin, end }, done)
  }

  freeBytes(done: FilesCallback<number>): void {
    this.#calls.add({ end: () => [undefined, this.#disk.freeBytes] }, done)
  }

  close(done: FilesCallback): void {
    const end = (): CallResult => {
      if (this.#disk.lockedBy === this) this.#disk.lockedBy = undefined
      return DONE
    }
    this.#calls.add({ end }, done)
  }
}

/** An open file of a process. Its calls take effect one after the other. */
class ProcessFile implements OpenFile {
  readonly #disk: SimDisk
  readonly #queue: CallQueue
  readonly #name: string
  readonly #file: SimFile
  #isClosed = false

  constructor(calls: DiskCalls, name: string, file: SimFile) {
    this.#disk = calls.disk
    this.#queue = new CallQueue(calls)
    this.#name = name
    this.#file = file
  }

  size(done: FilesCallback<number>): void {
    this.#add('size', () => [undefined, this.#file.size], done)
  }

  read(position: number, bytes: number, done: FilesCallback<Uint8Array>): void {
    this.#add('read', () => [undefined, this.#file.read(position, bytes)], done)
  }

  write(position: number, parts: readonly Uint8Array[], done: FilesCallback): void {
    const write = (): CallResult =>
      this.#file.write(position, parts, this.#disk.freeBytes)
        ? DONE
        : this.#failed('ENOSPC', 'write')
    this.#add('write', write, done, () => {
      const index = Math.floor(this.#disk.random() * parts.length)
      const part = parts[index] ?? new Uint8Array()
      const half = part.subarray(0, Math.floor(this.#disk.random() * part.length))
      this.#file.write(position, [...parts.slice(0, index), half], this.#disk.freeBytes)
    })
  }

  sync(done: FilesCallback): void {
    let endSync = (_fails: boolean): void => undefined
    const begin = (): void => void (endSync = this.#file.beginSync())
    const end = (): CallResult => {
      const fails = this.#disk.endSync()
      endSync(fails)
      return fails ? this.#failed('EIO', 'sync') : DONE
    }
    this.#queue.add(
      this.#isClosed ? { end: () => this.#failed('EBADF', 'sync') } : { begin, end },
      done,
    )
  }

  truncate(size: number, done: FilesCallback): void {
    const truncate = (): CallResult => {
      this.#file.truncate(size)
      return DONE
    }
    this.#add('truncate', truncate, done)
  }

  close(done: FilesCallback): void {
    this.#add('close', () => DONE, done)
    this.#isClosed = true
  }

  #add<Value>(
    name: string,
    end: () => CallResult<Value>,
    done: FilesCallback<Value>,
    interrupt?: () => void,
  ): void {
    if (this.#isClosed) this.#queue.add({ end: () => this.#failed('EBADF', name) }, done)
    else this.#queue.add(interrupt === undefined ? { end } : { end, interrupt }, done)
  }

  #failed(code: keyof typeof MEANINGS, call: string): [error: FilesError] {
    return failed(code, `${call} '${this.#name}'`)
  }
}
