/** `durableLog`, on the simulated disk and on real files. */
import { readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { type DurableLog, durableLog, durableState } from '../../../src/index.ts'
import { nodeFiles } from '../../../src/common/files/node-files.ts'
import { type Protocol, simulate } from '../../../src/testing.ts'

const contentOf = <T>(log: DurableLog<T>) => ({ first: log.firstIndex, entries: log.slice(0) })

describe('durableLog on a simulated disk', () => {
  it('stops the protocol on a full disk', () => {
    const protocol: Protocol = (node, { disk }) => durableLog(node, disk).pipe(rx.tap((log) => log.append([1])))
    const run = () => simulate({ peers: 1, protocol, network: '(disk 1 full)' }, (world) => world.run(100))
    expect(run).toThrow('cannot write protocol.log (ENOSPC')
  })
})

describe('durableLog on real files', () => {
  const node = { pid: 1, closed: rx.NEVER }
  const use = <T>(disk: Parameters<typeof durableLog>[1], work: (log: DurableLog<unknown>) => rx.ObservableInput<T>, pid = 1) =>
    rx.firstValueFrom(durableLog({ ...node, pid }, disk).pipe(rx.switchMap(work)))
  const read = (folder: string, pid = 1) => use(folder, (log) => [contentOf(log)], pid)
  const durable = rx.firstValueFrom

  /** Returns the file as a crash after the third write leaves it. */
  async function threeWrites(folder: string): Promise<Buffer> {
    const crashed = await use(folder, async (log) => {
      for (const entry of ['one', 'two', 'three']) await durable(log.append([entry]))
      return readFileSync(join(folder, 'protocol.log'))
    })
    await read(folder)
    return crashed
  }

  it('reads back all that a message can hold, beside a state', async () => {
    const folder = tempFolder()
    const entries = [{ big: 2n ** 60n, at: new Date(5), bytes: Uint8Array.of(1) }, undefined, '=\n>1\n', 'ü'.repeat(400_000)]
    const state = durableState(node, folder, 0).pipe(rx.switchMap(({ save }) => save(1)))
    await use(folder, (log) => rx.combineLatest([log.append(entries), state]))
    expect(await read(folder)).toStrictEqual({ first: 1, entries })
    expect(readdirSync(folder).filter((name) => !name.startsWith('.'))).toEqual(['protocol.log', 'protocol.state'])
  })

  it('opens a file of format 1, as the manual describes it', async () => {
    const folder = tempFolder()
    const hex = (text: string) => crc32(text).toString(16).padStart(8, '0')
    const head = '{"format":1,"cluster":"orders","pid":1,"name":"protocol","durableBytes":8192}'
    const [first, second] = ['+"a"\n+{"$bigint":"2"}\n+"c"\n', '>2\n<2\n']
    const lines = `${first}=${hex(first)}\n${second}=${hex(first + second)}\n`
    writeFileSync(join(folder, 'protocol.log'), `${head}\n${hex(head)}\n`.padEnd(4_096).repeat(2) + lines)
    expect(await read(folder)).toEqual({ first: 2, entries: [2n] })
    const newer = '{"format":2}'
    writeFileSync(join(folder, 'protocol.log'), `${newer}\n${hex(newer)}\n`)
    await expect(read(folder)).rejects.toMatchObject({ code: 'STORAGE_VERSION' })
  })

  it('reads damage as a shorter log only if it is in the last write before a crash', async () => {
    const folder = tempFolder()
    const file = join(folder, 'protocol.log')
    const crashed = await threeWrites(folder)
    const closed = readFileSync(file)
    const outcome = (bytes: Uint8Array) => {
      writeFileSync(file, bytes)
      return read(folder).then(({ entries }) => entries.length, ({ code }) => code)
    }
    const lastWrite = crashed.indexOf('+"three"')
    for (const at of [0, 20, 4_096, 4_110]) expect(await outcome(Buffer.from(crashed).fill(1, at, at + 1))).toBe(3)
    for (let at = 8_192; at < crashed.length; at++) {
      const expected = at < lastWrite ? 'STORAGE_CORRUPT' : 2
      expect(await outcome(Buffer.from(crashed).fill(crashed[at]! ^ 1, at, at + 1)), `flipped at ${at}`).toBe(expected)
      expect(await outcome(crashed.subarray(0, at)), `cut at ${at}`).toBe(expected)
    }
    for (const bytes of [closed.subarray(0, -1), Buffer.alloc(0), Buffer.alloc(closed.length), Buffer.from(crashed).fill(0, 8_200)]) {
      expect(await outcome(bytes)).toBe('STORAGE_CORRUPT')
      expect(readFileSync(file).equals(bytes)).toBe(true)
    }
  })

  it('makes the same calls of the disk for an append to a long log as to a short one', async () => {
    const calls: string[] = []
    const files = nodeFiles(tempFolder())
    const open = files.open.bind(files)
    files.open = (name, create, done) =>
      open(name, create, (error, file) => {
        for (const method of ['read', 'write', 'sync'] as const) {
          const original = file![method].bind(file) as (...args: unknown[]) => void
          file![method] = (...args: unknown[]) => {
            calls.push(method === 'write' ? `write ${Buffer.concat(args[1] as Uint8Array[]).length}` : method)
            original(...args)
          }
        }
        done(error, file)
      })
    const costs = await use(files, async (log) => {
      const costAfter = async (length: number) => {
        await durable(log.append(Array(length).fill('entry')))
        calls.length = 0
        await durable(log.append(['entry']))
        return [...calls]
      }
      return [await costAfter(10), await costAfter(100_000)]
    })
    expect(costs).toEqual([1, 2].map(() => ['write 19', 'write 4096', 'sync']))
  })

  it('frees the space of removed entries', { tags: 'slow' }, async () => {
    const folder = tempFolder()
    await use(folder, async (log) => {
      for (let round = 0; round < 50; round++) {
        log.append(Array(100).fill('x'.repeat(1_000)))
        await durable(log.dropBefore(log.lastIndex - 9))
      }
    })
    expect(await read(folder)).toMatchObject({ first: 4_991, entries: { length: 10 } })
    expect(statSync(join(folder, 'protocol.log')).size).toBeLessThan(100_000)
  })

  it('gives out copies, and refuses bad calls without a change', async () => {
    const folder = tempFolder()
    const closed = await use(folder, async (log) => {
      const entry = { term: 1 }
      log.append([0, 0, entry])
      entry.term = (log.at(3) as typeof entry).term = 9
      await durable(log.dropBefore(3))
      expect(() => log.append([1, { votes: new Set() }])).toThrow(/entries\[1\]\.votes: cannot save .*Set/)
      expect(() => log.append('entry' as never)).toThrow('expected an array of entries')
      expect(() => log.truncateAfter(1)).toThrow('truncateAfter: index: expected an integer')
      expect(() => log.dropBefore(NaN)).toThrow('dropBefore: index')
      expect([log.at(2), log.at(3), log.at(4), log.at(-1)]).toEqual([undefined, { term: 1 }, undefined, undefined])
      return log
    })
    expect(() => closed.append([1])).toThrow('stay subscribed to durableLog')
    expect(await read(folder)).toEqual({ first: 3, entries: [{ term: 1 }] })
    await expect(read(folder, 2)).rejects.toThrow('holds the log "protocol" of node 1')
    await expect(use(folder, () => read(folder))).rejects.toMatchObject({ code: 'STORAGE_LOCKED' })
  })
})
