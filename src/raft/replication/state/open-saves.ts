/**
 * Keeps commands from changing a saved state before it is encoded. The parts that a machine's `save`
 * returns may share objects with the state, which `apply` changes in place. A snapshot would then
 * contain the effects of later commands, and a restart would apply those commands a second time.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'

/** One save, whose parts are encoded when its reader asks for them, or ahead of that. */
interface OpenSave {
  readonly unencoded: Iterator<Uint8Array>
  readonly encoded: RingQueue<Uint8Array>
  /** Set if encoding ahead has failed. The reader gets the error. */
  failure?: { readonly error: unknown }
}

/** The saves that still have parts to encode. */
export class OpenSaves {
  readonly #saves = new Set<OpenSave>()

  /** Returns the same parts. The save stays open until all are encoded, or its reader returns. */
  add(unencoded: Iterator<Uint8Array>): Iterator<Uint8Array> {
    const save: OpenSave = { unencoded, encoded: new RingQueue() }
    this.#saves.add(save)
    return {
      next: () => {
        if (save.encoded.length === 0) this.#encodePart(save)
        if (save.failure !== undefined) throw save.failure.error
        const value = save.encoded.shift()
        return value === undefined ? { done: true, value } : { done: false, value }
      },
      return: () => {
        this.#saves.delete(save)
        return { done: true, value: undefined }
      },
    }
  }

  /** Encodes one part ahead of its reader. @returns false if no save was open */
  encodeAhead(): boolean {
    if (this.#saves.size === 0) return false
    for (const save of this.#saves) this.#encodePart(save)
    return true
  }

  #encodePart(save: OpenSave): void {
    try {
      const part = save.unencoded.next()
      if (part.done === true) this.#saves.delete(save)
      else save.encoded.push(part.value)
    } catch (error) {
      save.failure = { error }
      this.#saves.delete(save)
    }
  }
}
