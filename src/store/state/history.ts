/** The latest changes of a store. A watcher is a position in them, and costs no memory. */
import type { Revision, StoreChange } from './store-command.ts'

/** How many changes are there at least, once as many have happened, unless they are large. */
const CHANGES_MAX = 10_000
/** The values of the changes: some of them are in no entry any more. */
const BYTES_MAX = 64 * 1024 * 1024
/** They are forgotten together, because each removal moves the others. */
const FORGET = 1_000

/** Changes with consecutive revisions. */
export class History {
  #changes: StoreChange[] = []
  #bytes = 0

  add(change: StoreChange): void {
    this.#changes.push(change)
    this.#bytes += bytesOf(change)
    if (this.#changes.length >= CHANGES_MAX + FORGET || this.#bytes > BYTES_MAX) this.#forget()
  }

  /** Returns all changes. Later ones do not change the result. */
  save(): readonly StoreChange[] {
    return [...this.#changes]
  }

  /** Returns the changes from a revision on; undefined where some of them are forgotten. */
  from(revision: Revision): readonly StoreChange[] | undefined {
    const first = this.#changes[0]?.revision
    return first === undefined || revision < first
      ? undefined
      : this.#changes.slice(revision - first)
  }

  #forget(): void {
    let count = Math.max(0, this.#changes.length - CHANGES_MAX)
    let bytes = this.#changes.slice(0, count).reduce((sum, change) => sum + bytesOf(change), 0)
    // The latest change stays: it says where the history begins.
    while (this.#bytes - bytes > BYTES_MAX / 2 && count < this.#changes.length - 1) {
      bytes += bytesOf(this.#changes[count++] as StoreChange)
    }
    this.#changes.splice(0, count)
    this.#bytes -= bytes
  }
}

/** Returns how much memory a change keeps. */
export function bytesOf(change: StoreChange): number {
  return change.type === 'put' ? change.bytes : change.key.length
}
