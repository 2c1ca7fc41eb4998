/**
 * The directory entries of a simulated disk, both as processes see them and as they are on disk.
 */
import { type FileImage, SimFile } from './sim-file.ts'

type Names = Map<string, SimFile>

/** A change to the directory entries. */
type NameChange =
  | { readonly type: 'create' | 'remove'; readonly name: string; readonly file: SimFile }
  | {
      readonly type: 'rename'
      readonly name: string
      readonly to: string
      readonly file: SimFile
    }

/** A snapshot of a folder's files, keyed by name. */
export type FolderImage = ReadonlyMap<string, FileImage>

/** The files of a simulated disk, keyed by name. */
export class SimFolder {
  readonly #names: Names
  readonly #durable: Names
  /** The directory changes that are not yet synced, in order. */
  readonly #changes: NameChange[] = []

  constructor(image: FolderImage = new Map()) {
    this.#durable = new Map([...image].map(([name, file]) => [name, new SimFile(file)]))
    this.#names = new Map(this.#durable)
  }

  get names(): readonly string[] {
    return [...this.#names.keys()]
  }

  /** Every file that a process may still see, or find after a power failure. */
  get files(): ReadonlySet<SimFile> {
    return new Set([...this.#names.values(), ...this.#durable.values()])
  }

  /** The files whose directory entries are durable, keyed by name. */
  get durable(): ReadonlyMap<string, SimFile> {
    return this.#durable
  }

  file(name: string): SimFile | undefined {
    return this.#names.get(name)
  }

  create(name: string): SimFile {
    const file = new SimFile()
    this.#change({ type: 'create', name, file })
    return file
  }

  /** Returns false if there is no such file. */
  rename(name: string, to: string): boolean {
    const file = this.#names.get(name)
    if (file !== undefined && name !== to) this.#change({ type: 'rename', name, to, file })
    return file !== undefined
  }

  /** Returns false if there is no such file. */
  remove(name: string): boolean {
    const file = this.#names.get(name)
    if (file !== undefined) this.#change({ type: 'remove', name, file })
    return file !== undefined
  }

  /** Begins a sync of the directory entries, and returns the function that ends it. */
  beginSync(): () => void {
    const covered = new Set(this.#changes)
    return () => {
      const isCovered = (change: NameChange): boolean => covered.has(change)
      const changes = this.#changes.filter(isCovered)
      for (const change of changes) apply(this.#durable, change)
      this.#keepChanges((change) => !isCovered(change))
    }
  }

  /**
   * Simulates a power failure. `isKept` decides independently whether each unsynced change
   * survives.
   */
  losePower(isKept: () => boolean): void {
    for (const change of this.#changes) if (isKept()) apply(this.#durable, change)
    this.#changes.length = 0
    this.#names.clear()
    for (const [name, file] of this.#durable) this.#names.set(name, file)
  }

  #change(change: NameChange): void {
    apply(this.#names, change)
    this.#changes.push(change)
  }

  #keepChanges(isKept: (change: NameChange) => boolean): void {
    this.#changes.splice(0, Infinity, ...this.#changes.filter(isKept))
  }
}

/**
 * Applies a directory change. A rename or removal does nothing if its file is missing because an
 * earlier change was lost.
 */
function apply(names: Names, change: NameChange): void {
  const { type, name, file } = change
  if (type === 'create') {
    names.set(name, file)
    return
  }
  if (names.get(name) !== file) return
  names.delete(name)
  if (type === 'rename') names.set(change.to, file)
}
