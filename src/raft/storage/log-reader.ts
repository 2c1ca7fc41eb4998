/** Performs reads on the segment files of a log, and keeps the most recently read file open. */
import type { Files, OpenFile } from '../../common/ports/files.ts'
import { type Steps, call } from '../../common/files/steps.ts'
import type { Reading } from './format/segment-reader.ts'
import { segmentName } from './segments.ts'

/**
 * Reads segments through its own file handles, so that reads do not wait for the writer's syncs.
 */
export class LogReader {
  readonly #files: Files
  #segment = -1
  #file: OpenFile | undefined

  constructor(files: Files) {
    this.#files = files
  }

  /** Runs a `Reading` generator, and performs the reads that it yields. */
  *run<Result>(reading: Reading<Result>): Steps<Result> {
    let step = reading.next()
    while (step.done !== true) {
      const { segment, offset, bytes } = step.value
      const file = yield* this.#open(segment)
      const part = yield* call<Uint8Array>((done) => file.read(offset, bytes, done))
      step = reading.next(part)
    }
    return step.value
  }

  *close(): Steps<void> {
    const file = this.#file
    this.#file = undefined
    if (file !== undefined) yield* call((done) => file.close(done))
  }

  *#open(segment: number): Steps<OpenFile> {
    if (this.#file !== undefined && this.#segment === segment) return this.#file
    yield* this.close()
    const name = segmentName(segment)
    const file = yield* call<OpenFile>((done) => this.#files.open(name, false, done))
    this.#segment = segment
    this.#file = file
    return file
  }
}
