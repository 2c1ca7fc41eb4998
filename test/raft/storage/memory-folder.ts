/** A folder in memory, with the faults that a test sets. */
import type { Files, FilesCallback, FilesError, OpenFile } from '../../../src/common/ports/files.ts'
import type { SchedulerLike } from 'rxjs'

/** The content of a file: a new name or a second opening leads to the same one. */
interface Content {
  bytes: Uint8Array
}

type Run = <Value>(call: string, done: FilesCallback<Value>, work: () => Value) => void

/** What is in the folder, and what happens to its calls. */
export class MemoryFolder {
  readonly contents = new Map<string, Content>()
  /** How many bytes the files may have together. */
  bytesMax = Infinity
  /** Returns the code of the error that a call ends with, such as that of `sync log-00000001`. */
  fault: (call: string) => string | undefined = () => undefined
  /** The calls that were made. */
  readonly calls: string[] = []
  #isLocked = false
  /** Counts the processes that were killed. */
  #processes = 0
  readonly #scheduler: SchedulerLike

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  /** Returns the bytes of a file: a test may change them. */
  bytesOf(name: string): Uint8Array {
    return this.#contentOf(name).bytes
  }

  /** Returns the folder as a new process opens it. */
  open(): Files {
    let hasLock = false
    const process = this.#processes
    const run: Run = (call, done, work) => this.#run(process, call, done, work)
    return {
      lock: (done) =>
        run('lock', done, () => {
          if (this.#isLocked) throw errorOf('LOCKED', 'the folder')
          this.#isLocked = true
          hasLock = true
        }),
      list: (done) => run('list', done, () => [...this.contents.keys()]),
      open: (name, create, done) =>
        run(`open ${name}`, done, () => {
          if (create && !this.contents.has(name)) {
            this.contents.set(name, { bytes: new Uint8Array(0) })
          }
          return this.#openFile(this.#contentOf(name), run)
        }),
      rename: (from, to, done) =>
        run(`rename ${from} ${to}`, done, () => {
          const content = this.#contentOf(from)
          this.contents.delete(from)
          this.contents.set(to, content)
        }),
      remove: (name, done) =>
        run(`remove ${name}`, done, () => {
          this.#contentOf(name)
          this.contents.delete(name)
        }),
      syncFolder: (done) => run('sync-folder', done, () => undefined),
      close: (done) =>
        run('unlock', done, () => {
          if (hasLock) this.#isLocked = false
          hasLock = false
        }),
    }
  }

  /** Ends all processes that use the folder, as SIGKILL does: their calls have no effect. */
  kill(): void {
    this.#isLocked = false
    this.#processes++
  }

  #openFile(content: Content, runCall: Run): OpenFile {
    const run: Run = (call, done, work) => {
      const name =
        [...this.contents].find(([, found]) => found === content)?.[0] ?? 'a removed file'
      runCall(`${call} ${name}`, done, work)
    }
    return {
      size: (done) => run('size', done, () => content.bytes.length),
      read: (position, bytes, done) =>
        run('read', done, () => content.bytes.slice(position, position + bytes)),
      write: (position, parts, done) =>
        run('write', done, () => {
          const end = parts.reduce((sum, { length }) => sum + length, position)
          if (end > content.bytes.length) this.#resize(content, end)
          let offset = position
          for (const part of parts) {
            content.bytes.set(part, offset)
            offset += part.length
          }
        }),
      sync: (done) => run('sync', done, () => undefined),
      truncate: (size, done) => run('truncate', done, () => this.#resize(content, size)),
      close: (done) => run('close', done, () => undefined),
    }
  }

  #contentOf(name: string): Content {
    const content = this.contents.get(name)
    if (content === undefined) throw errorOf('ENOENT', name)
    return content
  }

  #resize(content: Content, size: number): void {
    const used = [...this.contents.values()].reduce((sum, { bytes }) => sum + bytes.length, 0)
    if (used - content.bytes.length + size > this.bytesMax) throw errorOf('ENOSPC', 'the disk')
    const bytes = new Uint8Array(size)
    bytes.set(content.bytes.subarray(0, size))
    content.bytes = bytes
  }

  #run<Value>(process: number, call: string, done: FilesCallback<Value>, work: () => Value): void {
    this.#scheduler.schedule(() => {
      if (process !== this.#processes) return
      this.calls.push(call)
      let value: Value
      try {
        const code = this.fault(call)
        if (code !== undefined) throw errorOf(code, call)
        value = work()
      } catch (error) {
        done(error as FilesError)
        return
      }
      done(undefined, value)
    })
  }
}

function errorOf(code: string, what: string): FilesError {
  return { code, message: `${code}: ${what}` }
}
