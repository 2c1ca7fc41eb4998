/** `durableState`, on the simulated disk and on real files. */
import { readFileSync, writeFileSync } from 'node:fs'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type DurableState, durableState } from '../../../src/index.ts'
import { type Protocol, simulate } from '../../../src/testing.ts'
import '../../support/refuse-warnings.ts'

describe('durableState on a simulated disk', () => {
  it.each(['power-off 1', 'crash 1'])('loses no value that it has reported, at any moment of %s', (end) => {
    for (let seed = 1; seed <= 25; seed++) {
      let reported = 0
      const protocol: Protocol = (node, { disk }) =>
        durableState(node, disk, 0).pipe(
          rx.tap(({ value }) => expect(value).toBeGreaterThanOrEqual(reported)),
          // What was read counts as reported too, although its write may not have ended.
          rx.switchMap((state) =>
            rx.concat(state.save(state.value), rx.defer(() => state.save(state.value + 1)).pipe(rx.repeat())),
          ),
          rx.tap((value) => (reported = value)),
        )
      simulate({ seed, peers: 1, protocol }, (world) => {
        for (let round = 0; round < 12; round++) {
          world.run(Math.random() * (round % 2 === 0 ? 7 : 2))
          world.inject(`${round % 2 === 0 ? end : 'power-off 1'}; restart 1`)
        }
      })
      expect(reported).toBeGreaterThan(0)
    }
  })

  it('keeps an initial value that it has reported, although each start has another', () => {
    for (let seed = 1; seed <= 25; seed++) {
      let starts = 0
      const reported: unknown[] = []
      const protocol: Protocol = (node, { disk }) =>
        durableState(node, disk, { id: ++starts }).pipe(
          rx.switchMap((state) => state.save(state.value)),
          rx.tap(({ id }) => reported.push(id)),
        )
      simulate({ seed, peers: 1, protocol }, (world) => {
        for (let round = 0; round < 8; round++) {
          world.run(Math.random() * 2 * round)
          world.inject('power-off 1; restart 1')
        }
        world.run(100)
      })
      expect(reported.length).toBeGreaterThan(1)
      expect(new Set(reported).size).toBe(1)
    }
  })

  it('writes saves together, and reports them in order once they are durable', () => {
    const protocol: Protocol = (node, { disk }) =>
      durableState(node, disk, 'initial').pipe(
        rx.switchMap((state) => rx.merge(...['a', 'b', 'c', 'c'].map((value) => state.save(value)))),
      )
    const network = '(disk 1 stall) 9ms (disk 1 run)'
    simulate({ peers: 1, connected: true, protocol, network }, (world) => {
      const outputs: unknown[] = []
      world.trace.subscribe((event) => event.type === 'output' && outputs.push([Math.floor(event.atMs), event.value]))
      world.run(100)
      expect(outputs).toEqual([[12, 'a'], [14, 'b'], [14, 'c'], [14, 'c']])
    })
  })

  it.each([
    ['disk 1 full', 'ENOSPC'],
    ['disk 1 fail', 'EIO'],
  ])('stops the protocol after %s, even if nothing waits for the save', (fault, cause) => {
    const protocol: Protocol = (node, { disk }) =>
      durableState(node, disk, 0).pipe(rx.tap((state) => state.save(1)))
    const run = () => simulate({ peers: 1, protocol, network: `(${fault})` }, (world) => world.run(100))
    expect(run).toThrow(`cannot write protocol.state (${cause}`)
  })
})

describe('durableState on real files', () => {
  const node = { pid: 1, closed: rx.NEVER }

  function newFolder(): string {
    const folder = tempFolder()
    return folder
  }

  function use<T>(folder: string, work: (state: DurableState<unknown>) => rx.Observable<T>, pid = 1) {
    return rx.firstValueFrom(durableState<unknown>({ ...node, pid }, folder, 'initial').pipe(rx.switchMap(work)))
  }
  const read = (folder: string, pid = 1) => use(folder, ({ value }) => rx.of(value), pid)
  const checked = (line: string) => `${line}\n${crc32(line).toString(16).padStart(8, '0')}\n`

  it('reads back all that a message can hold', async () => {
    const folder = newFolder()
    const value = { big: 2n ** 60n, at: new Date(5), bytes: Uint8Array.of(1), none: undefined, text: 'a\nü' }
    expect(await read(folder)).toBe('initial')
    await use(folder, (state) => state.save(value))
    expect(await read(folder)).toStrictEqual(value)
  })

  it('opens a file of format 1', async () => {
    const folder = newFolder()
    const docs = readFileSync(new URL('../../../docs/appendix/formats.md', import.meta.url), 'utf8')
    const text = checked('{"format":1,"cluster":"orders","pid":1,"name":"protocol","value":{"starts":2}}')
    expect(docs).toContain(`\n${text}`)
    writeFileSync(join(folder, 'protocol.state'), text)
    expect(await read(folder)).toEqual({ starts: 2 })
  })

  it('never reads a damaged file as empty', async () => {
    const folder = newFolder()
    await use(folder, (state) => state.save({ term: 7 }))
    const file = join(folder, 'protocol.state')
    const text = readFileSync(file, 'utf8')
    const deep = `{"format":1,"pid":1,"name":"protocol","value":${'['.repeat(200_000)}${']'.repeat(200_000)}}`
    const damaged = ['', '\n', '00000000', '\0'.repeat(text.length), text.slice(0, 30), text.replace('7', '8')]
    for (const content of [...damaged, '{"term":7}', checked('[]'), checked('{'), checked(deep)]) {
      writeFileSync(file, content)
      await expect(read(folder), content.slice(0, 80)).rejects.toMatchObject({ code: 'STORAGE_CORRUPT' })
      expect(readFileSync(file, 'utf8')).toBe(content)
    }
    writeFileSync(file, checked('{"format":2}'))
    await expect(read(folder)).rejects.toMatchObject({ code: 'STORAGE_VERSION' })
  })

  it('refuses the file of another node or cluster, and a path that is no folder', async () => {
    const folder = newFolder()
    await use(folder, (state) => state.save(1))
    await expect(read(folder, 2)).rejects.toThrow('holds the state "protocol" of node 1, not the state "protocol" of node 2')
    await expect(read(join(folder, 'protocol.state'))).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
    const run = () =>
      simulate({ peers: 1 }, (world) => {
        const line = checked('{"format":1,"cluster":"other","pid":1,"name":"protocol","value":1}')
        world.as(1, (own, { disk }) => {
          disk.open('protocol.state', true, (_, file) => file?.write(0, [Buffer.from(line)], () => undefined))
          rx.timer(5).pipe(rx.switchMap(() => durableState(own, disk, 0))).subscribe()
        })
        world.run(100)
      })
    expect(run).toThrow('in the cluster "other", not')
  })

  it('shares a folder between names, but not a name', async () => {
    const folder = newFolder()
    const other = durableState(node, folder, 'other', { name: 'other' })
    expect(await use(folder, () => other.pipe(rx.switchMap((state) => state.save('saved'))))).toBe('saved')
    await expect(use(folder, () => rx.from(read(folder)))).rejects.toMatchObject({ code: 'STORAGE_LOCKED' })
    expect(await read(folder)).toBe('initial')
  })

  it('refuses a value that cannot be saved, and a save after the end', async () => {
    const state = await use(newFolder(), (open) => {
      expect(() => open.save({ votes: new Set() })).toThrow(/value\.votes: cannot save .*Set/)
      expect(() => open.save('x'.repeat(1_000_000))).toThrow('the limit is 1000000')
      expect(() => open.save(new Uint8Array(20_000_000))).toThrow('is over 1000000 bytes')
      return rx.of(open)
    })
    expect(state.value).toBe('initial')
    expect(() => state.save(1)).toThrow('stay subscribed to durableState')
  })
})
