/** What a simulated disk keeps, loses and refuses under each fault. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import type { Files, FilesCallback, OpenFile } from '../../../src/common/ports/files.ts'
import { type DiskRange, type World, simulate } from '../../../src/testing.ts'

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : new TextDecoder().decode(bytes)

const run = <T>(body: (world: World) => T, seed = 1): T => simulate({ peers: 1, seed }, body)
const diskOf = (world: World, pid = 1): Files => world.as(pid, (_, { disk }) => disk)

/** Opens a file, which takes 0.01 ms. */
function open(world: World, name: string, pid = 1): OpenFile {
  let opened: OpenFile | undefined
  diskOf(world, pid).open(name, true, (_, file?) => void (opened = file))
  world.run(1)
  return opened as OpenFile
}

/** Returns a callback that notes its time and its error. */
function noted(world: World, calls: unknown[]): FilesCallback {
  const beganMs = world.nowMs
  return (...[error]) => void calls.push([world.nowMs - beganMs, error?.code])
}

/** Returns the text of a file as a process reads it; undefined where there is none. */
function textIn(world: World, name: string, pid = 1): string | undefined {
  let text: string | undefined
  diskOf(world, pid).open(name, false, (_, file?) => {
    file?.read(0, 1_000_000, (_error, bytes?) => void (text = textOf(bytes)))
  })
  world.run(1)
  return text
}

describe('a simulated disk', () => {
  it('ends a write after 0.01 ms, and a sync after 1 ms', () => {
    run((world) => {
      const calls: unknown[] = []
      const file = open(world, 'a')
      file.write(0, [bytesOf('text')], noted(world, calls))
      file.sync(noted(world, calls))
      expect(calls).toEqual([])
      world.run(10)
      expect(calls).toEqual([
        [expect.closeTo(0.01, 5), undefined],
        [expect.closeTo(1.01, 5), undefined],
      ])
    })
  })

  it('has durable what was synced, with its name', () => {
    run((world) => {
      const file = open(world, 'a')
      file.write(0, [bytesOf('one')], () => undefined)
      file.sync(() => undefined)
      file.write(3, [bytesOf('two')], () => undefined)
      world.run(10)
      expect([...world.durableFiles(1)]).toEqual([])
      diskOf(world).syncFolder(() => undefined)
      world.run(10)
      const durable = world.durableFiles(1)
      expect([...durable].map(([name, bytes]) => [name, textOf(bytes)])).toEqual([['a', 'one']])
      expect(world.durableFiles(1)).toBe(durable)
      expect(textIn(world, 'a')).toBe('onetwo')
    })
  })

  it('survives a crash with its page cache, and is unlocked', () => {
    run((world) => {
      let locks = 0
      const lock = (): void =>
        diskOf(world).lock((...[error]) => void (locks += error === undefined ? 1 : 0))
      lock()
      open(world, 'a').write(0, [bytesOf('text')], () => undefined)
      world.run(1)
      world.crash(1)
      world.restart(1)
      expect(textIn(world, 'a')).toBe('text')
      lock()
      world.run(1)
      expect(locks).toBe(2)
    })
  })

  it('has any prefix of the calls that a crash interrupts, and calls no callback', () => {
    const found = new Set<string | undefined>()
    for (let seed = 1; seed <= 60; seed++) {
      run((world) => {
        const file = open(world, 'a')
        const fail = (): void => expect.unreachable('a callback of a dead process')
        for (const [index, text] of ['12', '34', '56'].entries())
          file.write(2 * index, [bytesOf(text)], fail)
        world.crash(1)
        world.run(10)
        world.restart(1)
        found.add(textIn(world, 'a'))
      }, seed)
    }
    expect([...found].sort()).toEqual(['', '1', '12', '123', '1234', '12345', '123456'])
  })

  it('calls back after the resume of a paused process', () => {
    run((world) => {
      const calls: unknown[] = []
      const file = open(world, 'a')
      file.sync(noted(world, calls))
      world.pause(1)
      world.run(99)
      expect(calls).toEqual([])
      world.resume(1)
      world.run(1)
      expect(calls).toEqual([[99, undefined]])
    })
  })
})

/** Writes and syncs a file, and its name. */
function save(world: World, name: string, text: string): OpenFile {
  const file = open(world, name)
  file.write(0, [bytesOf(text)], () => undefined)
  file.sync(() => undefined)
  diskOf(world).syncFolder(() => undefined)
  world.run(10)
  return file
}

/** Returns what each of many seeds finds, without repetitions. */
function outcomes(body: (world: World) => string | undefined): readonly (string | undefined)[] {
  return [...new Set(Array.from({ length: 80 }, (_, seed) => run(body, seed)))].sort()
}

describe('power-off', () => {
  it('keeps what was synced, and keeps, loses or tears each other sector on its own', () => {
    const sector = (letter: string): string => letter.repeat(512)
    const found = outcomes((world) => {
      const file = save(world, 'a', sector('a') + sector('b') + sector('c'))
      file.write(512, [bytesOf(sector('B') + sector('C'))], () => undefined)
      world.run(1)
      world.inject('power-off 1; restart 1')
      const text = textIn(world, 'a') ?? ''
      expect(text.slice(0, 512)).toBe(sector('a'))
      expect(text).toMatch(/^a+B*b*C*c*$/)
      expect(text).toHaveLength(3 * 512)
      return [...new Set(text.slice(512))].join('')
    })
    expect(found).toEqual(expect.arrayContaining(['BC', 'Bc', 'bC', 'bc', 'Bbc', 'bCc']))
  })

  it('may lose a new name, a rename and a removal without a sync of the folder', () => {
    const found = outcomes((world) => {
      save(world, 'old', 'old')
      save(world, 'removed', 'removed')
      const file = open(world, 'temporary')
      file.write(0, [bytesOf('new')], () => undefined)
      file.sync(() => undefined)
      world.run(10)
      diskOf(world).rename('temporary', 'old', () => undefined)
      diskOf(world).remove('removed', () => undefined)
      world.run(10)
      world.inject('power-off 1; restart 1')
      return ['old', 'temporary', 'removed'].map((name) => textIn(world, name)).join()
    })
    expect(found).toEqual([
      'new,,',
      'new,,removed',
      'old,,',
      'old,,removed',
      'old,new,',
      'old,new,removed',
    ])
  })

  it('keeps names after a sync of the folder', () => {
    const found = outcomes((world) => {
      save(world, 'a', 'text')
      diskOf(world).rename('a', 'b', () => undefined)
      world.run(1)
      diskOf(world).syncFolder(() => undefined)
      world.run(10)
      world.inject('power-off 1; restart 1')
      return `${textIn(world, 'a')},${textIn(world, 'b')}`
    })
    expect(found).toEqual(['undefined,text'])
  })

  it('may leave an old size, or zeros at the end', () => {
    const found = outcomes((world) => {
      const file = save(world, 'a', 'one')
      file.write(3, [bytesOf('two')], () => undefined)
      world.run(1)
      world.inject('power-off 1; restart 1')
      return textIn(world, 'a')
    })
    expect(found).toEqual(expect.arrayContaining(['one', 'one\0\0\0', 'onetwo']))
  })

  it('loses the page cache of a process that crashed before', () => {
    const found = outcomes((world) => {
      save(world, 'a', 'one').write(0, [bytesOf('two')], () => undefined)
      world.run(1)
      world.inject('crash 1; power-off 1; restart 1')
      return textIn(world, 'a')
    })
    expect(found).toContain('one')
  })
})

describe('a fault of a disk', () => {
  /** Returns when a sync ended, after the time of a write, and with which error. */
  function syncs(world: World, file: OpenFile): unknown[] {
    const calls: unknown[] = []
    file.sync(noted(world, calls))
    return calls
  }

  it('slow 5..50ms delays syncs until run', () => {
    run((world) => {
      const file = open(world, 'a')
      const took = Array.from({ length: 50 }, () => {
        world.inject('disk 1 slow 5..50ms')
        const calls = syncs(world, file) as [number, unknown][]
        world.run(60)
        return calls[0]?.[0]
      })
      expect(Math.min(...took.map(Number))).toBeGreaterThanOrEqual(5)
      expect(Math.max(...took.map(Number))).toBeGreaterThan(40)
      world.inject('disk 1 run')
      const calls = syncs(world, file)
      world.run(10)
      expect(calls).toEqual([[expect.closeTo(1, 5), undefined]])
    })
  })

  it.each(['disk 1 run', 'heal'])('stall keeps syncs waiting, but no writes, until %s', (end) => {
    run((world) => {
      const file = open(world, 'a')
      world.inject('disk 1 stall')
      const writes: unknown[] = []
      file.write(0, [bytesOf('text')], noted(world, writes))
      const calls = syncs(world, file)
      world.run(1_000)
      expect(writes).toHaveLength(1)
      expect(calls).toEqual([])
      world.inject(end)
      world.run(10)
      expect(calls).toEqual([[expect.closeTo(1_001, 5), undefined]])
    })
  })

  it.each(['disk 1 room', 'heal'])('full refuses what needs room, until %s', (end) => {
    run((world) => {
      const codes: unknown[] = []
      const note: FilesCallback<unknown> = (...[error]) => void codes.push(error?.code)
      const file = open(world, 'a')
      file.write(0, [new Uint8Array(8_192)], note)
      world.run(1)
      world.inject('disk 1 full')
      file.write(8_000, [bytesOf('fits')], note)
      file.write(8_190, [bytesOf('does not')], note)
      diskOf(world).open('b', true, note)
      world.run(1)
      world.inject(end)
      file.write(8_190, [bytesOf('does now')], note)
      world.run(1)
      expect(codes).toEqual([undefined, undefined, 'ENOSPC', 'ENOSPC', undefined])
      expect(textIn(world, 'a')?.slice(8_190)).toBe('does now')
    })
  })

  it('fail errors once, and later syncs succeed without the data', () => {
    run((world) => {
      const file = save(world, 'a', 'one')
      world.inject('disk 1 fail')
      file.write(0, [bytesOf('two')], () => undefined)
      const [first, second] = [syncs(world, file), syncs(world, file)]
      world.run(10)
      expect(first).toEqual([[expect.closeTo(1.01, 5), 'EIO']])
      expect(second).toEqual([[expect.closeTo(2.01, 5), undefined]])
      expect(textIn(world, 'a')).toBe('two')
      expect(textOf(world.durableFiles(1).get('a'))).toBe('one')
      world.inject('crash 1; restart 1')
      expect(textIn(world, 'a')).toBe('one')
    })
  })

  it('flip changes one bit that a later sync has followed', () => {
    const found = outcomes((world) => {
      const file = save(world, 'a', 'sealed')
      world.inject('disk 1 flip')
      expect(textIn(world, 'a')).toBe('sealed')
      file.write(6, [bytesOf('last')], () => undefined)
      file.sync(() => undefined)
      world.run(10)
      world.inject('disk 1 flip')
      const bytes = world.durableFiles(1).get('a') ?? new Uint8Array()
      const changed = [...bytesOf('sealedlast')].map((byte, at) => byte ^ (bytes[at] ?? 0))
      expect(changed.filter((bits) => bits !== 0)).toHaveLength(1)
      expect(Math.log2(Math.max(...changed)) % 1).toBe(0)
      return String(changed.findIndex((bits) => bits !== 0))
    })
    expect(found).toEqual(['0', '1', '2', '3', '4', '5'])
  })

  it('flip hits what the option flippable selects', () => {
    const flippable = (world: World, pid: number): readonly DiskRange[] =>
      [...world.durableFiles(pid).keys()].map((file) => ({ file, from: 2, to: 99 }))
    simulate({ peers: 1, flippable }, (world) => {
      save(world, 'a', 'abc')
      world.inject('disk 1 flip')
      expect(textOf(world.durableFiles(1).get('a'))).toMatch(/^ab[^c]$/)
      expect(textIn(world, 'a')).toMatch(/^ab[^c]$/)
    })
  })

  it('wipe empties the disk of a dead process', () => {
    run((world) => {
      save(world, 'a', 'text')
      expect(() => world.inject('disk 1 wipe')).toThrow('node 1 is running: crash it first')
      world.inject('crash 1; disk 1 wipe; restart 1')
      expect(textIn(world, 'a')).toBe(undefined)
      expect(world.durableFiles(1).size).toBe(0)
    })
  })

  it('rewind restores the disk of a dead process as it was before that process started', () => {
    const found = outcomes((world) => {
      for (const text of ['1', '2', '3', '4', '5', '6']) {
        if (text === '5') world.inject('crash 1; restart 1')
        save(world, 'a', text)
        world.run(200)
      }
      expect(() => world.inject('disk 1 rewind')).toThrow('node 1 is running: crash it first')
      world.inject('crash 1; disk 1 rewind; restart 1')
      return textIn(world, 'a')
    })
    expect(found).toEqual(['', '1', '2', '3'])
  })
})
