/** A source removes a peer only by an answer that lacks it: each source, in each condition. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { NEVER, type Observable, Subject, delay, map, of, throwError } from 'rxjs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { configFile, dns, fixed, seeds, steady, union } from '../../src/discovery.ts'
import { type ClusterNode, type Peer, type Peers, health, majority } from '../../src/index.ts'
import { collect } from '../node/collect.ts'
import { World, endpointOf } from '../node/world.ts'

const MEMBERS = [1, 2, 3, 4, 5]
const KEY = 'rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7'
const peer = (pid: number, endpoint = endpointOf(pid)): Peer => ({ pid, endpoint })
const overTls = (pid: number) => peer(pid, endpointOf(pid).replace('tcp', 'tls'))
const mapOf = (list: readonly Peer[]): Peers => new Map(list.map((one) => [one.pid, one]))
const listing = (...pids: number[]) => mapOf(pids.map((pid) => peer(pid)))
const pidsOf = (peers: Peers) => [...peers.keys()].sort()
const clients = fixed([{ ...peer(9), occasional: true }])
const folder = tempFolder()

let world: World
let node: ClusterNode
let failures: () => string[]
beforeEach(() => {
  world = new World()
  node = world.open(1, MEMBERS)
  const events = collect(node.events)
  failures = () =>
    events.flatMap((one) => (one.type === 'discovery-failed' ? one.error.message : []))
})
afterEach(() => world.end())

const failing = () => throwError(() => new Error('no answer'))
const late = <T>(value: T) => of(value).pipe(delay(2_000, world.scheduler))
const problems = () => health(node).problems?.filter(({ type }) => type === 'peers-unusable') ?? []

function byDns(srv: () => Observable<{ name: string; port: number }[]>, scheme?: 'tls') {
  const pid = ({ port }: { port: number }) => port - 5000
  const resolver = { srv, addresses: () => NEVER }
  return dns('orders', { srv: '', resolver, pid, scheme, scheduler: world.scheduler })
}
const records = MEMBERS.map((pid) => ({ name: '127.0.0.1', port: 5000 + pid }))

function bySeeds(askMembers: () => Observable<Peers>) {
  const asking = { askMembers, links: node.links, peers: node.peers }
  return seeds(asking, [endpointOf(2)], { scheduler: world.scheduler })
}

let files = 0
function byFile(text: string | undefined, changes: Observable<unknown> = NEVER) {
  const path = join(folder, `${++files}.json`)
  if (text !== undefined) writeFileSync(path, text)
  return configFile(path, { changes, scheduler: world.scheduler })
}
const configOf = (peers: readonly Peer[], cluster = 'test') =>
  JSON.stringify({ cluster, insecure: true, peers })
const whole = configOf(MEMBERS.map((pid) => peer(pid)))

const CELLS: Record<string, () => Observable<Peers>> = {
  'dns is silent': () => byDns(() => NEVER),
  'dns fails': () => byDns(failing),
  'dns is late': () => byDns(() => late(records)),
  'dns is empty': () => byDns(() => of([])),
  'dns is half-written': () => {
    const answers = [records, records.slice(0, 1)]
    return byDns(() => of(answers.shift() ?? records))
  },
  'dns is unusable': () => byDns(() => of(records), 'tls'),
  'seeds is silent': () => bySeeds(() => NEVER),
  'seeds fails': () => bySeeds(failing),
  'seeds is late': () => bySeeds(() => late(listing(...MEMBERS))),
  'seeds is empty': () => bySeeds(() => of(listing())),
  'seeds is half-written': () => bySeeds(() => of(listing(2))),
  'seeds is unusable': () => bySeeds(() => of(mapOf(MEMBERS.map(overTls)))),
  'steady is silent': () => NEVER.pipe(steady()),
  'steady is late': () => late(listing(...MEMBERS)).pipe(steady()),
  'steady is empty': () => of(listing()).pipe(steady()),
  'steady is unusable': () => of(mapOf(MEMBERS.map((pid) => peer(pid, 'nowhere')))).pipe(steady()),
  'configFile is late': () => byFile(whole),
  'configFile fails': () => byFile(undefined),
  'configFile is empty': () => byFile(''),
  'configFile lists nobody': () => byFile(configOf([])),
  'configFile is half-written': () => byFile(whole.slice(0, 100)),
  'configFile is unusable': () => byFile(configOf(MEMBERS.map(overTls))),
}
const FORMS: Record<string, (source: Observable<Peers>) => unknown> = {
  alone: (source) => source.subscribe(node.peers),
  'in a union': (source) => union(clients, source).subscribe(node.peers),
  'first in a union': (source) => union(source, clients).subscribe(node.peers),
  'in a union of unions': (source) => union(union(clients, source), clients).subscribe(node.peers),
  'in a union whose maps are copied': (source) =>
    union(clients, source)
      .pipe(map((peers) => new Map(peers)))
      .subscribe(node.peers),
}

describe.each(Object.entries(FORMS))('%s', (_form, follow) => {
  it.each(Object.entries(CELLS))('no peer is lost while %s', async (cell, source) => {
    const seen = collect(node.peers)
    let wins = 0
    node.peers.subscribe(() =>
      of({ pid: 2 })
        .pipe(majority(node.peers))
        .subscribe({
          next: () => wins++,
          error: () => {},
        }),
    )
    follow(source())
    const before = seen.length
    if (cell.startsWith('configFile'))
      await vi.waitUntil(() => failures().length > 0 || seen.length > before, { interval: 1 })
    world.run(20_000)
    for (const peers of seen)
      expect([2, 3, 4, 5].map((pid) => peers.get(pid))).toEqual(
        [2, 3, 4, 5].map((one) => peer(one)),
      )
    expect(wins).toBe(0)
    const isBadFile = cell.startsWith('configFile') && !cell.endsWith('late')
    const isUnusable = isBadFile || (cell.endsWith('unusable') && !cell.startsWith('seeds'))
    expect(problems()).toHaveLength(isUnusable ? 1 : 0)
  })
})

describe('a union with a silent source', () => {
  it.each<[string, (source: Observable<Peers>) => unknown]>([
    ['directly', (source) => source.subscribe(node.peers)],
    ['by a callback', (source) => source.subscribe((peers) => node.peers.next(peers))],
  ])('removes what another source drops, and the rest at its answer: %s', (_title, follow) => {
    const [silent, other] = [new Subject<Peers>(), new Subject<Peers>()]
    follow(union(union(clients, silent), other))
    other.next(mapOf([peer(2, endpointOf(20)), peer(3)]))
    expect(node.peers.value.get(2)).toEqual(peer(2, endpointOf(20)))
    node.removePeer(4)
    node.addPeer(peer(6))
    other.next(listing(2))
    expect(pidsOf(node.peers.value)).toEqual([2, 5, 6, 9])
    silent.next(listing(7))
    expect(pidsOf(node.peers.value)).toEqual([2, 7, 9])
  })

  it('lets another pid take over an endpoint', () => {
    union(fixed([peer(6, endpointOf(5))]), NEVER).subscribe(node.peers)
    expect([pidsOf(node.peers.value), failures()]).toEqual([[2, 3, 4, 6], []])
  })
})

it('a real answer replaces the peers of the config, and an empty map removes all', () => {
  union(clients, of(listing(2, 6))).subscribe(node.peers)
  expect(pidsOf(node.peers.value)).toEqual([2, 6, 9])
  node.peers.next(new Map())
  expect(node.peers.value.size).toBe(0)
})

describe('an unusable entry', () => {
  it.each([
    ['another scheme', overTls(3), true],
    ['a public key', { ...peer(3), publicKey: KEY }, true],
    ['no address', peer(3, 'nowhere'), false],
  ])('with %s is a problem for as long as it lasts', (_title, entry, needsRestart) => {
    const answers = new Subject<Peers>()
    union(answers).subscribe(node.peers)
    answers.next(mapOf([peer(2), entry, peer(6)]))
    world.run(120_000)
    expect([...node.peers.value.values()]).toEqual([peer(3), peer(2), peer(6)])
    const cause = needsRestart ? 'needs-restart' : 'invalid'
    expect(problems()).toMatchObject([{ cause, text: expect.stringContaining('peers[3]') }])
    expect(failures().map((text) => text.includes('restart'))).toEqual([needsRestart])
    answers.next(listing(2, 3))
    expect(problems()).toEqual([])
    answers.next(mapOf([entry]))
    node.peers.next(listing(2, 3))
    expect(problems()).toEqual([])
  })

  it('keeps its present endpoint, even if the answer gives that to another pid', () => {
    const answer = [peer(2, endpointOf(3)), peer(3, endpointOf(4)), peer(4, 'nowhere')]
    union(of(mapOf(answer))).subscribe(node.peers)
    expect(new Map(node.peers.value)).toEqual(listing(2, 3, 4))
  })
})

it('a watched file may have another cluster name, but not change to one', async () => {
  const changes = new Subject<void>()
  const config = (cluster: string, ...pids: number[]) =>
    configOf(
      pids.map((one) => peer(one)),
      cluster,
    )
  byFile(config('template', 1, 2, 3), changes).subscribe(node.peers)
  const rewrite = (text: string) => {
    writeFileSync(join(folder, `${files}.json`), text)
    changes.next()
    world.run(200)
  }
  const peersAre = (...pids: number[]) =>
    vi.waitFor(() => expect(pidsOf(node.peers.value)).toEqual(pids), { interval: 1 })
  await peersAre(2, 3)
  rewrite(config('billing', 1, 7))
  await vi.waitUntil(() => failures().length > 0, { interval: 1 })
  expect(failures()).toEqual([expect.stringContaining('expected "test", got "billing"')])
  await peersAre(2, 3)
  rewrite(config('test', 1, 2))
  await peersAre(2)
})
