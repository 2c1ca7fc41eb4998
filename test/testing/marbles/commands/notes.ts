/** A protocol for marble tests of disks: `cluster 1 protocol=notes`. */
import { Observable, type Subscriber } from 'rxjs'
import type { OpenFile } from '../../../../src/common/ports/files.ts'
import type { Protocol } from '../../../../src/testing/simulation/world.ts'

/** Emits the lines that a file has at the start, and saves each command as another one. */
export const notes: Protocol<unknown> = (_node, { disk }, commands) =>
  new Observable((subscriber) => {
    disk.open('notes', true, (_openError, file?) => {
      disk.syncFolder(() => {
        file?.read(0, 1_000, (_readError, bytes = new Uint8Array()) => {
          const lines = new TextDecoder().decode(bytes).match(/\w+\n/g) ?? []
          const names = lines.map((line) => line.trim())
          subscriber.next(names.length === 0 ? 'no notes' : `notes: ${names.join(', ')}`)
          const notebook = new Notebook(file, lines.join('').length, subscriber)
          subscriber.add(commands.subscribe((command) => notebook.save(String(command))))
        })
      })
    })
  })

class Notebook {
  readonly #file: OpenFile
  #end: number
  readonly #subscriber: Subscriber<unknown>

  constructor(file: OpenFile, end: number, subscriber: Subscriber<unknown>) {
    this.#file = file
    this.#end = end
    this.#subscriber = subscriber
  }

  /** Emits whether a note is durable. */
  save(note: string): void {
    const line = new TextEncoder().encode(`${note}\n`)
    this.#file.write(this.#end, [line], (...[writeError]) => {
      if (writeError !== undefined) {
        this.#subscriber.next(`${note}: ${writeError.code}`)
        return
      }
      this.#end += line.length
      this.#file.sync((...[error]) => this.#subscriber.next(`${note}: ${error?.code ?? 'saved'}`))
    })
  }
}
