/** A folder of durable states and logs. Those in one process share a single lock on the folder. */
import { join, resolve } from 'node:path'
import type { Files, FilesError } from '../ports/files.ts'
import { FOLDERS_OF_NODE, standInFor } from '../ports/stand-ins.ts'
import { nodeFiles } from './node-files.ts'
import { StepsQueue } from './steps-queue.ts'
import { type Steps, call } from './steps.ts'

const BY_PATH = new Map<string, StateFolder>()
const BY_FILES = new WeakMap<Files, StateFolder>()

/**
 * Runs all work on a folder's files in one queue, so that a reopened state sees the last write from
 * before it was closed.
 */
export class StateFolder {
  readonly files: Files
  readonly queue = new StepsQueue()
  readonly #path: string
  /** The names of the files that are in use. The folder stays locked while any file is in use. */
  readonly #reserved = new Set<string>()

  private constructor(files: Files, path: string) {
    this.files = files
    this.#path = path
  }

  /**
   * Returns the single `StateFolder` instance for a folder.
   * @param node the services of the calling node, which may have a simulated disk
   */
  static of(disk: string | Files, node: object = {}): StateFolder {
    if (typeof disk !== 'string') {
      if (!BY_FILES.has(disk)) BY_FILES.set(disk, new StateFolder(disk, ''))
      return BY_FILES.get(disk) as StateFolder
    }
    const simulated = FOLDERS_OF_NODE.get(node) ?? standInFor<typeof nodeFiles>('folderFiles')
    if (simulated !== undefined) return StateFolder.of(simulated(disk), node)
    const path = resolve(disk)
    if (!BY_PATH.has(path)) BY_PATH.set(path, new StateFolder(nodeFiles(path), path))
    return BY_PATH.get(path) as StateFolder
  }

  /** Returns the path of a file, for messages. */
  pathOf(file: string): string {
    return join(this.#path, file)
  }

  /** Reserves a file, or throws the code `LOCKED`. */
  *reserve(file: string): Steps<void> {
    if (this.#reserved.has(file)) {
      const message = 'another subscription in this process has it open'
      throw { code: 'LOCKED', message } satisfies FilesError
    }
    if (this.#reserved.size === 0) yield* call((done) => this.files.lock(done))
    this.#reserved.add(file)
  }

  *release(file: string): Steps<void> {
    this.#reserved.delete(file)
    if (this.#reserved.size === 0) yield* call((done) => this.files.close(done))
  }
}
