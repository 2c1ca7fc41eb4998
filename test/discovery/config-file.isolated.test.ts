/** `configFile`: every way in which a file is replaced is seen, and a bad file changes nothing. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  NEVER,
  ReplaySubject,
  Subject,
  VirtualTimeScheduler,
  filter,
  firstValueFrom,
  interval,
  map,
  take,
  toArray,
} from 'rxjs'
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import type { DiscoveryEvent } from '../../src/common/ports/discovering-node.ts'
import type { Subscription } from 'rxjs'
import { configFile } from '../../src/discovery.ts'
import { createNode, health, metricsText } from '../../src/index.ts'
import { join } from 'node:path'
import { observedBy } from '../../src/discovery/peer-source.ts'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { allowWarnings } from '../support/warnings.ts'
import { IS_WINDOWS } from '../support/windows.ts'

const content = (...pids: readonly number[]): string =>
  JSON.stringify({ peers: pids.map((pid) => ({ pid, endpoint: `tcp://127.0.0.1:${7000 + pid}` })) })

let folder: string
let file: string
let running: Subscription
beforeEach(async () => {
  folder = tempFolder()
  file = join(folder, 'cluster.json')
  await writeFile(file, content(1))
})
afterEach(async () => {
  running.unsubscribe()
})

/** Follows the file as a node does. */
function follow(path = file) {
  const lists = new ReplaySubject<string>()
  const events = new ReplaySubject<DiscoveryEvent>()
  const node = {
    links: { value: new Map() },
    closing: NEVER,
    invalidFiles: new Map(),
    report: (event: DiscoveryEvent) => events.next(event),
    usable: (peers: ReadonlyMap<number, never>) => ({ peers }),
  }
  const source = observedBy(configFile(path), node as never)
  running = source.pipe(map((peers) => [...peers.keys()].join())).subscribe(lists)
  return {
    events,
    /** Waits until the file has these pids. */
    has: (pids: string) => firstValueFrom(lists.pipe(filter((list) => list === pids))),
  }
}

describe('a file is read again', () => {
  it('when it is written, when an editor replaces it, and on SIGHUP', async () => {
    const { has } = follow()
    await has('1')
    await writeFile(file, content(1, 2))
    await has('1,2')
    for (const pids of [[3], [4]]) {
      await writeFile(`${file}~`, content(...pids))
      await rename(`${file}~`, file)
      await has(pids.join())
    }
  })

  it('when Kubernetes swaps the link to the directory of a ConfigMap', async ({ skip }) => {
    skip(IS_WINDOWS, 'on Windows, symbolic links need a privilege')
    const versions = ['..2026_01', '..2026_02', '..2026_03']
    for (const [index, version] of versions.entries()) {
      await mkdir(join(folder, version))
      await writeFile(join(folder, version, 'config.json'), content(index + 1))
    }
    await symlink('..2026_01', join(folder, '..data'))
    await symlink('..data/config.json', join(folder, 'config.json'))
    const { has } = follow(join(folder, 'config.json'))
    await has('1')
    for (const [index, version] of versions.slice(1).entries()) {
      await symlink(version, join(folder, '..data_tmp'))
      await rename(join(folder, '..data_tmp'), join(folder, '..data'))
      await has(`${index + 2}`)
    }
  })

  it('on SIGHUP, which does not end the process while it is watched', async ({ skip }) => {
    skip(IS_WINDOWS, 'Windows cannot send SIGHUP')
    const { has } = follow()
    await has('1')
    // A bind mount or a network file system sends no events: only the signal helps.
    const other = join(folder, 'elsewhere')
    await mkdir(other)
    await writeFile(join(other, 'cluster.json'), content(5))
    const linked = join(folder, 'linked.json')
    await symlink(join(other, 'cluster.json'), linked)
    running.unsubscribe()
    const followed = follow(linked)
    await followed.has('5')
    await writeFile(join(other, 'cluster.json'), content(6))
    process.kill(process.pid, 'SIGHUP')
    await followed.has('6')
    expect(process.listenerCount('SIGHUP')).toBe(1)
    running.unsubscribe()
    expect(process.listenerCount('SIGHUP')).toBe(0)
  })
})

it('a bad file, and a directory in its place, are one event each, and change nothing', async () => {
  const { has, events } = follow()
  /** Waits for a failure. The file may also be missing for a moment. */
  const failure = (text: string) =>
    firstValueFrom(
      events.pipe(
        map((event) => (event.type === 'discovery-failed' ? event.error : undefined)),
        filter((error) => error?.message.includes(text) === true),
      ),
    )
  await has('1')
  await writeFile(file, JSON.stringify({ peers: [{ pid: 'a' }], ttlMs: 0 }))
  expect((await failure('3 problems'))?.issues).toHaveLength(3)
  await rm(file)
  await mkdir(file)
  expect(await failure('EISDIR')).toMatchObject({ code: 'CONFIG_UNREADABLE' })
  await rm(file, { recursive: true })
  await writeFile(file, JSON.stringify({ endpoint: 'tcp://127.0.0.1:7000' }))
  expect(await failure('does not list any members')).toMatchObject({ issues: ['peers: expected a list'] })
  await writeFile(file, content(1, 2))
  await has('1,2')
})

it('a bad file is a problem of the node until it is valid again, and leaves it ready', async () => {
  allowWarnings(/^discovery: /)
  const valid = JSON.stringify({ peers: [{ pid: 1, endpoint: 'inproc://bad-file' }] })
  await using node = await createNode(JSON.parse(valid), 1)
  await writeFile(file, valid)
  running = configFile(file).subscribe(node.peers)
  const state = () => ({ ...health(node), gauge: /peers_unusable\S* (\d)/.exec(metricsText(node).replaceAll(/^#.*/gm, ''))?.[1] })
  await writeFile(file, '{ "peerz": [] }')
  const problems = [{ type: 'peers-unusable', text: expect.stringContaining('peerz') }]
  await expect.poll(state, { timeout: 20_000 }).toMatchObject({ ready: true, problems, gauge: '1' })
  await writeFile(file, valid)
  await expect.poll(state, { timeout: 20_000 }).toMatchObject({ gauge: '0' })
  expect(state().problems ?? []).toEqual([])
})

it('is read in a directory whose other files never rest', async () => {
  const scheduler = new VirtualTimeScheduler()
  const lists = new ReplaySubject<number>()
  const changes = interval(50, scheduler).pipe(take(200))
  running = configFile(file, { changes, scheduler }).subscribe(({ size }) => lists.next(size))
  await firstValueFrom(lists)
  await writeFile(file, content(1, 2))
  scheduler.maxFrames = 9_000
  scheduler.flush()
  expect(await firstValueFrom(lists.pipe(take(2), toArray()))).toEqual([1, 2])
})

it('other changes can be passed, and are debounced', async () => {
  const changes = new Subject<void>()
  const lists = new ReplaySubject<number>()
  running = configFile(file, { changes }).subscribe(({ size }) => lists.next(size))
  await firstValueFrom(lists)
  await writeFile(file, content(1, 2))
  changes.next()
  expect(await firstValueFrom(lists.pipe(take(2), toArray()))).toEqual([1, 2])
  expect(() => configFile('')).not.toThrow()
  expect(() => configFile(new URL('http://x'))).toThrow('expected a string, or a file: URL')
})
