/**
 * What one incarnation of a node did, as text on a disk: one entry a line, written before the call
 * goes on. So the journal of a killed process has all that its peers know of.
 *
 * | entry | fields |
 * |---|---|
 * | `sent` | receiver, first sequence number, count, time; written before the envelopes are sent |
 * | `delivered` | sender, its incarnation, sequence number, time, 1 if undamaged |
 * | `dead` | receiver, sequence number, reason, outcome, time when it was sent, time |
 * | `receipt` | receiver, sequence number: its `deliver` completed |
 * | `failed` | receiver, sequence number, error code: its `deliver` errored |
 * | `event` | the peer that it concerns, time, what happened, in words |
 */
import { closeSync, existsSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs'

/** A journal goes on in a new file after this many bytes: what was read is removed. */
const FILE_BYTES = 4 * 2 ** 20
const READ_BYTES = 2 ** 20

const fileOf = (path, index) => `${path}.${index}`

/** @returns a function that appends an entry */
export function openJournal(path, fileBytes = FILE_BYTES) {
  let index = 0
  let bytes = 0
  let file = openSync(fileOf(path, index), 'a')
  return (...fields) => {
    if (bytes >= fileBytes) startFile()
    bytes += writeSync(file, `${fields.join(' ').replaceAll('\n', ' ')}\n`)
  }

  function startFile() {
    bytes = 0
    let next
    try {
      next = openSync(fileOf(path, index + 1), 'a')
    } catch (error) {
      // A process without descriptors goes on in the same file.
      if (error.code === 'EMFILE') return
      throw error
    }
    closeSync(file)
    file = next
    index++
  }
}

/** Reads a journal while it is written, and removes the files that it has read. */
export class JournalReader {
  #path
  #index = 0
  #file
  #rest = ''
  #buffer = Buffer.allocUnsafe(READ_BYTES)

  constructor(path) {
    this.#path = path
  }

  /** Calls `each` with the fields of every entry that was written since the last call. */
  read(each) {
    for (;;) {
      this.#file ??= this.#open()
      if (this.#file === undefined) return
      // Nothing is written into a file once the next one exists.
      const isComplete = existsSync(fileOf(this.#path, this.#index + 1))
      this.#readFile(each)
      if (!isComplete) return
      this.close()
      unlinkSync(fileOf(this.#path, this.#index++))
    }
  }

  close() {
    if (this.#file !== undefined) closeSync(this.#file)
    this.#file = undefined
  }

  #open() {
    const file = fileOf(this.#path, this.#index)
    return existsSync(file) ? openSync(file, 'r') : undefined
  }

  #readFile(each) {
    for (;;) {
      const bytes = readSync(this.#file, this.#buffer)
      if (bytes === 0) return
      const lines = (this.#rest + this.#buffer.latin1Slice(0, bytes)).split('\n')
      // A process that was killed may have written a part of its last line.
      this.#rest = lines.pop()
      for (const line of lines) each(line.split(' '))
    }
  }
}
