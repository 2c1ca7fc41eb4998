/**
 * What every implementation of `Files` must do. Each one runs this suite: the real disk, and the
 * simulated one.
 */
import type { Files, FilesCallback, FilesError, OpenFile } from '../../../src/common/ports/files.ts'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'

/** One folder, and the time in which its calls end. */
export interface FilesFixture {
  /** Returns the folder as another process would open it. */
  openFolder(): Files
  /** Lets time pass until the calls have ended. Default: real time, which passes by itself. */
  settle?(): void
  /** Ends the test. */
  remove?(): void
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** Describes the contract for one implementation. */
export function filesContract(name: string, createFixture: () => FilesFixture): void {
  describe(`${name}, as any folder`, () => {
    let fixture: FilesFixture
    let files: Files
    beforeEach(async () => {
      fixture = createFixture()
      files = fixture.openFolder()
      await valueOf((done) => files.lock(done))
    })
    afterEach(async () => {
      // Windows cannot remove a folder that is locked.
      if (fixture.remove !== undefined) await valueOf((done) => files.close(done))
      fixture.remove?.()
    })

    /** Resolves with the value or the error of a call. */
    async function outcomeOf<Value>(
      call: (done: FilesCallback<Value>) => void,
    ): Promise<{ error: FilesError | undefined; value: Value | undefined }> {
      let calls = 0
      const outcome = new Promise<{ error: FilesError | undefined; value: Value | undefined }>(
        (resolve) => {
          call((error, value?: Value) => {
            calls++
            resolve({ error, value })
          })
        },
      )
      expect(calls, 'callbacks inside the call').toBe(0)
      fixture.settle?.()
      const result = await outcome
      expect(calls).toBe(1)
      return result
    }

    async function valueOf<Value>(call: (done: FilesCallback<Value>) => void): Promise<Value> {
      const { error, value } = await outcomeOf(call)
      expect(error).toBeUndefined()
      return value as Value
    }

    async function codeOf<Value>(call: (done: FilesCallback<Value>) => void): Promise<unknown> {
      const { error } = await outcomeOf(call)
      expect(error?.message).not.toBe('')
      return error?.code
    }

    const create = (file: string): Promise<OpenFile> =>
      valueOf((done) => files.open(file, true, done))
    const write = (file: OpenFile, position: number, ...parts: readonly string[]): Promise<void> =>
      valueOf((done) => file.write(position, parts.map(bytesOf), done))
    const read = async (file: OpenFile, position = 0, bytes = 100): Promise<string> =>
      textOf(await valueOf((done) => file.read(position, bytes, done)))
    const list = async (): Promise<readonly string[]> =>
      [...(await valueOf<readonly string[]>((done) => files.list(done)))].sort()

    it('is reserved until it is closed', async () => {
      const second = fixture.openFolder()
      expect(await codeOf((done) => second.lock(done))).toBe('LOCKED')
      await valueOf((done) => files.close(done))
      await valueOf((done) => second.lock(done))
      await valueOf((done) => second.close(done))
    })

    it('has no files at first, and errors with ENOENT for a missing one', async () => {
      expect(await list()).toEqual([])
      expect(await codeOf((done) => files.open('a', false, done))).toBe('ENOENT')
      expect(await codeOf((done) => files.remove('a', done))).toBe('ENOENT')
      expect(await codeOf((done) => files.rename('a', 'b', done))).toBe('ENOENT')
      expect(await list()).toEqual([])
    })

    it('creates an empty file, and opens an existing one as it is', async () => {
      const file = await create('a')
      expect(await valueOf((done) => file.size(done))).toBe(0)
      expect(await read(file)).toBe('')
      await write(file, 0, 'hello')
      await valueOf((done) => file.close(done))
      const again = await create('a')
      expect(await valueOf((done) => again.size(done))).toBe(5)
      expect(await read(again)).toBe('hello')
      await valueOf((done) => again.close(done))
    })

    it('writes parts in order, replaces bytes, and fills a gap with zeros', async () => {
      const file = await create('a')
      await write(file, 0, 'ab', '', 'cd', 'ef')
      await write(file, 2, 'CD')
      expect(await read(file)).toBe('abCDef')
      expect(await read(file, 1, 3)).toBe('bCD')
      expect(await read(file, 5, 3)).toBe('f')
      expect(await read(file, 6, 3)).toBe('')
      expect(await read(file, 60, 3)).toBe('')
      await write(file, 8, 'x')
      expect(await read(file)).toBe('abCDef\0\0x')
      await valueOf((done) => file.close(done))
    })

    it('writes 3,000 parts at once', async () => {
      const file = await create('a')
      const parts = Array.from({ length: 3_000 }, (_, index) => String(index % 10))
      await write(file, 0, ...parts)
      expect(await read(file, 0, 4_000)).toBe(parts.join(''))
      await valueOf((done) => file.close(done))
    })

    it('performs the calls on a file in their order', async () => {
      const file = await create('a')
      const order: string[] = []
      const note =
        (call: string) =>
        (error: FilesError | undefined, value?: Uint8Array | number | void): void => {
          expect(error).toBeUndefined()
          order.push(value instanceof Uint8Array ? `${call} ${textOf(value)}` : call)
        }
      file.write(0, [bytesOf('one')], note('write'))
      file.read(0, 9, note('read'))
      file.write(0, [bytesOf('two four')], note('write'))
      file.sync(note('sync'))
      file.truncate(3, note('truncate'))
      file.read(0, 9, note('read'))
      await valueOf((done) => file.close(done))
      expect(order).toEqual(['write', 'read one', 'write', 'sync', 'truncate', 'read two'])
    })

    it('truncates a file, and extends one with zeros', async () => {
      const file = await create('a')
      await write(file, 0, 'abcdef')
      await valueOf((done) => file.truncate(2, done))
      expect(await read(file)).toBe('ab')
      await valueOf((done) => file.truncate(4, done))
      expect(await read(file)).toBe('ab\0\0')
      expect(await valueOf((done) => file.size(done))).toBe(4)
      await valueOf((done) => file.close(done))
    })

    it('renames over a file, and removes one', async () => {
      const [a, b] = [await create('a'), await create('b')]
      await write(a, 0, 'of a')
      await write(b, 0, 'of b')
      await valueOf((done) => a.close(done))
      await valueOf((done) => b.close(done))
      await valueOf((done) => files.rename('a', 'b', done))
      await valueOf((done) => files.syncFolder(done))
      expect(await list()).toEqual(['b'])
      const file = await valueOf<OpenFile>((done) => files.open('b', false, done))
      expect(await read(file)).toBe('of a')
      await valueOf((done) => file.close(done))
      await valueOf((done) => files.remove('b', done))
      expect(await list()).toEqual([])
    })

    it('gives what was synced to the next process', async () => {
      const file = await create('a')
      await write(file, 0, 'kept')
      await valueOf((done) => file.sync(done))
      await valueOf((done) => files.syncFolder(done))
      await valueOf((done) => file.close(done))
      await valueOf((done) => files.close(done))
      files = fixture.openFolder()
      await valueOf((done) => files.lock(done))
      expect(await list()).toEqual(['a'])
      const again = await valueOf<OpenFile>((done) => files.open('a', false, done))
      expect(await read(again)).toBe('kept')
      await valueOf((done) => again.close(done))
    })

    it('may be open several times, and each sees the writes of the others', async () => {
      const writer = await create('a')
      const reader = await valueOf<OpenFile>((done) => files.open('a', false, done))
      await write(writer, 0, 'shared')
      expect(await read(reader)).toBe('shared')
      await valueOf((done) => reader.close(done))
      await valueOf((done) => writer.close(done))
    })
  })
}
