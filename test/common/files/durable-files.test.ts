/** `durableLog` and `durableState` against a model, on a disk in memory that a test can stop at any call. */
import { NEVER, type Observable, type SchedulerLike, Subject } from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { type DurableLog, durableLog } from '../../../src/common/files/durable-log.ts'
import { durableState } from '../../../src/common/files/durable-state.ts'
import { LogEntries } from '../../../src/common/files/log-entries.ts'
import type { Files } from '../../../src/common/ports/files.ts'
import { MemoryFolder } from '../../raft/storage/memory-folder.ts'
import { allowWarnings } from '../../support/warnings.ts'

const NODE = { pid: 1, closed: NEVER as Observable<never> }
const LOG = 'protocol.log'
const contentOf = (log: DurableLog<unknown>) => ({ first: log.firstIndex, entries: log.slice(0) })

function see<T>(source: Observable<T>) {
  const seen = { value: undefined as T, end: 'open', close: () => subscription.unsubscribe() }
  const subscription = source.subscribe({
    next: (value) => (seen.value = value),
    error: ({ code }) => (seen.end = code),
    complete: () => (seen.end = 'complete'),
  })
  return seen
}

class Disk {
  readonly #steps: (() => void)[] = []
  readonly folder = new MemoryFolder({ schedule: (step: () => void) => this.#steps.push(step) } as unknown as SchedulerLike)
  files: Files = this.folder.open()

  /** Finishes calls of the disk, and returns them. */
  run(count = Infinity): string[] {
    while (count-- > 0 && this.#steps.length > 0) this.#steps.shift()!()
    return this.folder.calls.splice(0)
  }

  crash(): this {
    this.folder.kill()
    this.files = this.folder.open()
    return this
  }

  open<T>(source: Observable<T>) {
    const seen = see(source)
    return Object.assign(seen, { calls: this.run() })
  }

  log = (name?: string) => this.open(durableLog(NODE, this.files, { name }))
  state = () => this.open(durableState(NODE, this.files, 0))
}

/** A log with one small entry, whose next write removes a large one. */
function wasteful() {
  const disk = new Disk()
  const opened = disk.log()
  opened.value.append(['x'.repeat(100_000), 'a'])
  disk.run()
  return { disk, opened, log: opened.value, dropped: see(opened.value.dropBefore(2)) }
}

describe('a durable log', () => {
  it.each([1, 2, 3, 4])('reports changes in order, and opens after a crash with all reported ones (seed %i)', (seed) => {
    const random = seededRandom(seed)
    const below = (end: number) => Math.floor(random() * end)
    const disk = new Disk()
    let log = disk.log().value
    /** The last state that was reported as durable, and all later ones. */
    let allowed = [contentOf(log)]
    for (let step = 0; step < 120; step++) {
      const { first, entries } = allowed.at(-1)!
      const [choice, kept] = [below(4), below(entries.length + 2)]
      const added = Array.from({ length: below(4) }, (_, at) => `${step}ü${at}`.padEnd(below(8) === 0 ? 30_000 : 0))
      const [next, result] =
        choice < 2
          ? [{ first, entries: [...entries, ...added] }, log.append(added)]
          : choice === 2
            ? [{ first, entries: entries.slice(0, kept) }, log.truncateAfter(first - 1 + kept)]
            : [{ first: first + kept, entries: entries.slice(kept) }, log.dropBefore(first + kept)]
      const before = allowed.at(-1)
      const reports: unknown[] = []
      allowed.push(next)
      result.subscribe((lastIndex) => reports.push(lastIndex, allowed.shift()))
      disk.run(below(5))
      if (reports.length > 0) expect(reports).toEqual([next.first + next.entries.length - 1, before])
      if (below(10) > 0) continue
      log = disk.crash().log().value
      expect(allowed).toContainEqual(contentOf(log))
      allowed = [contentOf(log)]
    }
    disk.run()
    expect(allowed).toEqual([contentOf(disk.crash().log().value)])
  })

  it('has an entry once, at whichever call of a compaction it was appended', () => {
    for (let calls = 0; calls < 14; calls++) {
      const { disk, log } = wasteful()
      disk.run(calls)
      log.append(['b'])
      disk.run()
      expect(contentOf(disk.crash().log().value), `after ${calls} calls`).toEqual({ first: 2, entries: ['a', 'b'] })
      expect(disk.folder.bytesOf(LOG).length).toBeLessThan(10_000)
    }
  })

  it('keeps its entries and leaves no second file, at whichever call of a compaction it crashes', () => {
    for (let calls = 0; calls < 14; calls++) {
      const { disk } = wasteful()
      disk.run(calls)
      const log = disk.crash().log().value
      expect([log.lastIndex, log.at(2), ...disk.folder.contents.keys()]).toEqual([2, 'a', LOG])
    }
  })

  it('syncs a new file before it takes the name, and the folder before it reports', () => {
    const { disk, dropped, log } = wasteful()
    const calls = disk.run(10)
    expect(dropped.end).toBe('open')
    calls.push(...disk.run())
    expect(calls.slice(-4)).toEqual([`sync ${LOG}.new`, `close ${LOG}`, `rename ${LOG}.new ${LOG}`, 'sync-folder'])
    expect(dropped).toMatchObject({ value: 2, end: 'complete' })
    log.append(['b'])
    expect(disk.run()).toEqual([`write ${LOG}`, `write ${LOG}`, `sync ${LOG}`])
  })

  it('is not copied while most of its file is in use, and counts the waste of an earlier process', () => {
    const disk = new Disk()
    const { value: log } = disk.log()
    log.append(Array(3).fill('x'.repeat(70_000)))
    disk.run()
    log.dropBefore(2)
    expect(disk.run()).not.toContain('sync-folder')
    disk.crash().log().value.dropBefore(3)
    disk.run()
    expect(disk.folder.bytesOf(LOG).length).toBeLessThan(80_000)
  })

  it.each(['ENOSPC', 'EDQUOT', 'EMFILE'])('goes on without a compaction that meets %s, and does not retry it at once', (code) => {
    const { disk, opened, log, dropped } = wasteful()
    disk.folder.fault = (call) => (call === `write ${LOG}.new` ? code : undefined)
    expect(disk.run()).toContain(`close ${LOG}.new`)
    expect([dropped.end, opened.end, ...disk.folder.contents.keys()]).toEqual(['complete', 'open', LOG])
    log.append(['b'])
    expect(disk.run()).not.toContain(`open ${LOG}.new`)
    expect(contentOf(disk.crash().log().value)).toEqual({ first: 2, entries: ['a', 'b'] })
  })

  it('fails with a compaction that meets a broken disk', () => {
    const { disk, opened } = wasteful()
    disk.folder.fault = (call) => (call === `sync ${LOG}.new` ? 'EIO' : undefined)
    disk.run()
    expect(opened.end).toBe('STORAGE_FAILED')
  })

  it('writes nothing for a call that changes nothing, which still waits for earlier changes', () => {
    const disk = new Disk()
    const { value: log } = disk.log()
    const idle = () => [log.append([]), log.truncateAfter(log.lastIndex), log.dropBefore(log.firstIndex)].map(see)
    log.append(['a'])
    const waiting = idle()
    expect(waiting.map(({ end }) => end)).toEqual(['open', 'open', 'open'])
    disk.run()
    expect([...waiting, ...idle()]).toMatchObject(Array.from({ length: 6 }, () => ({ value: 1, end: 'complete' })))
    expect(disk.run()).toEqual([])
  })

  it('covers all changes that are made during a write with one more sync', () => {
    const disk = new Disk()
    const { value: log } = disk.log()
    log.append(['a'])
    disk.run()
    for (const entry of 'bcde') log.append([entry])
    expect(disk.run().filter((call) => call.startsWith('sync'))).toHaveLength(2)
  })

  it('makes what it finds after a crash durable before it emits, and then takes damage to it for no tear', () => {
    const disk = new Disk()
    const { value: log } = disk.log()
    for (const entry of 'ab') {
      log.append([entry])
      disk.run()
    }
    const { calls } = disk.crash().log()
    const file = (call: string) => `${call} ${LOG}`
    expect(calls.filter((call) => /^(write|trunc|sync)/.test(call))).toEqual([
      ...['write', 'truncate', 'sync'].map(file),
      'sync-folder',
      ...['write', 'sync'].map(file),
    ])
    expect(disk.crash().log().calls).not.toContain(file('write'))
    const bytes = disk.folder.bytesOf(LOG)
    bytes[bytes.length - 2]! ^= 1
    expect(disk.crash().log().end).toBe('STORAGE_CORRUPT')
  })

  it.each(['log', 'state'] as const)('changes no file beside a damaged %s', (kind) => {
    const disk = new Disk()
    const name = `protocol.${kind}`
    for (const value of [1, 2]) {
      if (kind === 'log') disk.crash().log().value.append([value])
      else disk.crash().state().value.save(value)
      disk.run()
    }
    const bytes = disk.folder.bytesOf(name)
    disk.folder.contents.set(`${name}.new`, { bytes: bytes.slice() })
    disk.folder.contents.set(name, { bytes: bytes.slice(0, kind === 'log' ? 8_194 : 20) })
    const before = structuredClone(disk.folder.contents)
    expect(disk.crash()[kind]().end).toBe('STORAGE_CORRUPT')
    expect(disk.folder.contents).toEqual(before)
  })

  it.each([0, 4_096])('still notices lost writes with the head at %i torn', (head) => {
    const disk = new Disk()
    const { value: log } = disk.log()
    for (const entry of 'abcde') {
      log.append([entry])
      disk.run()
    }
    const bytes = Buffer.from(disk.folder.bytesOf(LOG)).fill(0, head, head + 10)
    disk.folder.contents.set(LOG, { bytes: bytes.subarray(0, bytes.indexOf('+"c"')) })
    expect(disk.crash().log().end).toBe('STORAGE_CORRUPT')
  })

  it('reads back an entry of the largest size, and refuses one more byte', () => {
    const disk = new Disk()
    const { value: log } = disk.log()
    log.append(['x'.repeat(999_998), 'a'])
    expect(() => log.append(['x'.repeat(999_999)])).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
    disk.run()
    expect(disk.crash().log().value.slice(1).map((entry) => `${entry}`.length)).toEqual([999_998, 1])
  })

  it('slices as far as it has entries, and takes only whole indexes', () => {
    const { value: log } = new Disk().log()
    log.append([...'abcdef'])
    log.dropBefore(3)
    expect([log.slice(0, 3), log.slice(2, 5), log.slice(5, 99), log.slice(5, 4)]).toEqual([[], ['c', 'd'], ['e', 'f'], []])
    expect([log.at(2), log.at(3.5), log.at(6)]).toEqual([undefined, undefined, 'f'])
    expect(() => log.slice(-1)).toThrow('from')
    expect(() => log.slice(1, 1.5)).toThrow('to')
  })

  it('knows the length of the lines that its entries need', () => {
    const entries = new LogEntries()
    for (const line of ['+1', '+22', '+333', '+4444', '<2', '<1', '>3']) entries.apply(line)
    expect([entries.toLines(), entries.textLength]).toEqual([['<2', '+22', '+333'], '+22\n+333\n'.length])
  })
})

describe.each([
  ['log', (disk: Disk, node = NODE) => disk.open(durableLog(node, disk.files))],
  ['state', (disk: Disk, node = NODE) => disk.open(durableState(node, disk.files, 0))],
] as const)('the file of a %s', (kind, open) => {
  type Opened = ReturnType<typeof open>
  const save = ({ value }: Opened, count: number) => see('save' in value ? value.save(count) : value.append([count]))
  const lastOf = ({ value }: Opened) => ('save' in value ? value.value : value.at(value.lastIndex))

  it('fails every waiting and later change after a failed sync, and writes no more', () => {
    const disk = new Disk()
    const opened = open(disk)
    save(opened, 1)
    disk.run()
    disk.folder.fault = (call) => (call.startsWith('sync') ? 'EIO' : undefined)
    allowWarnings(/EIO/)
    const results = [save(opened, 2), save(opened, 3), opened]
    const calls = disk.run()
    expect(results.map(({ end }) => end)).toEqual(Array(3).fill('STORAGE_FAILED'))
    expect(calls.slice(calls.findIndex((call) => call.startsWith('sync')) + 1)).toEqual([expect.stringMatching(/^close/), 'unlock'])
    expect(() => save(opened, 4)).toThrow(expect.objectContaining({ code: 'STORAGE_FAILED' }))
  })

  it('finishes its writes when the node closes, and then frees the folder', () => {
    const [disk, closed] = [new Disk(), new Subject<never>()]
    const opened = open(disk, { pid: 1, closed })
    const results = [save(opened, 1), save(opened, 2), opened]
    closed.next(undefined as never)
    expect(() => save(opened, 3)).toThrow(expect.objectContaining({ code: 'CLOSED' }))
    expect(disk.run().at(-1)).toBe('unlock')
    expect(results.map(({ end }) => end)).toEqual(Array(3).fill('complete'))
    expect(lastOf(open(disk))).toBe(2)
  })

  it('warns of a write that fails after the subscription has ended', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
    const disk = new Disk()
    const opened = open(disk)
    disk.folder.bytesMax = 0
    save(opened, 1)
    opened.close()
    disk.run()
    const warnings = warn.mock.calls.map(([text]) => text)
    warn.mockRestore()
    expect(warnings).toEqual([expect.stringContaining(`protocol.${kind}`)])
  })

  it('keeps the folder locked until its last file is closed, also after a refused opening', () => {
    const disk = new Disk()
    const [opened, other] = [open(disk), disk.log('other')]
    expect([open(disk).end, open(disk).end]).toEqual(['STORAGE_LOCKED', 'STORAGE_LOCKED'])
    opened.close()
    expect(disk.run()).not.toContain('unlock')
    other.close()
    expect(disk.run()).toEqual(['unlock'])
  })
})

describe('a durable state', () => {
  it('writes its initial value once it is saved, and no value that is on the disk', () => {
    const disk = new Disk()
    const { value: state } = disk.state()
    state.save(0)
    expect(disk.run().at(-1)).toBe('sync-folder')
    expect(see(state.save(0)).end).toBe('complete')
    const again = disk.crash().state()
    expect(again.calls).toContain('sync-folder')
    expect([see(again.value.save(0)).end, disk.run()]).toEqual(['complete', []])
  })

  it('ends with the last value, at whichever call of a write the former one was saved again', () => {
    for (let calls = 0; calls < 9; calls++) {
      const disk = new Disk()
      const { value: state } = disk.state()
      const reported: number[] = []
      for (const [value, run] of [[1, Infinity], [2, calls], [1, Infinity]] as const) {
        state.save(value).subscribe((saved) => reported.push(saved))
        expect(state.value).toBe(value)
        disk.run(run)
      }
      expect([reported, disk.crash().state().value.value]).toEqual([[1, 2, 1], 1])
    }
  })
})
