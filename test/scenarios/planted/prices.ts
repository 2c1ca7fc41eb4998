/**
 * A price list. Process 1 changes prices, and processes 2 and 3 read them through a shared cache, show
 * the latest one, follow a feed of changes and take turns to number reports. The database, the cache,
 * the notifications and the lock are fakes, and the feed is a topic.
 */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { concatMap, interval, exhaustMap, mergeAll } from 'rxjs'
import { type ClusterNode, defineTopic, listen, publish } from '../../../src/index.ts'
import { type Scenario, fake } from '../../../src/testing.ts'
import { SETTINGS, retrying, someTime } from './service.ts'

export const PRICES_BUGS = [
  'a stale fill',
  'an early invalidation',
  'an invalidation forgotten at restart',
  'a failed read that stays cached',
  'two replies in the wrong order',
  'a snapshot taken before the subscription',
  'ignored gaps',
  'a lease without fencing',
] as const
export type PricesBug = (typeof PRICES_BUGS)[number]

const Changes = defineTopic({ name: 'changes', value: t.number })

const db = fake('db', () => {
  const notifications = new EventEmitter()
  const state = { version: 0, invalidated: 0, token: 0, reports: [] as number[] }
  return {
    read: () => state.version,
    change() {
      notifications.emit('changed', ++state.version)
      return state.version
    },
    listen: (listener: () => void) => void notifications.on('changed', listener),
    invalidated: () => state.invalidated,
    markInvalidated: (version: number) =>
      void (state.invalidated = Math.max(state.invalidated, version)),
    /** Also fences off the holders of earlier tokens. */
    countReports(token: number) {
      state.token = Math.max(state.token, token)
      return state.reports.length
    },
    addReport(number: number, token = Infinity) {
      if (token >= state.token) state.reports.push(number)
    },
    reports: () => state.reports,
  }
})

/** An entry has a stamp, which each invalidation changes. */
const cache = fake('cache', () => {
  let entry: { stamp: number; version?: number } = { stamp: 0 }
  return {
    get: () => entry,
    fill: (version: number, stamp = entry.stamp) =>
      void (stamp === entry.stamp && (entry = { stamp, version })),
    invalidate: () => void (entry = { stamp: entry.stamp + 1 }),
  }
})

const lock = fake('lock', () => {
  let [token, untilMs] = [0, 0]
  return {
    acquire: () => (Date.now() < untilMs ? 0 : ((untilMs = Date.now() + 1_000), ++token)),
    release: (own: number) => void (own === token && (untilMs = 0)),
  }
})

async function writer(node: ClusterNode, bug?: PricesBug) {
  const invalidate = async (version: number) => {
    if (bug !== 'an early invalidation') await retrying(() => cache.invalidate())
    await retrying(() => db.markInvalidated(version))
  }
  const current = await db.read()
  if (bug !== 'an invalidation forgotten at restart' && (await db.invalidated()) < current)
    await invalidate(current)
  // Each version is published once, and the latest again and again.
  let sent = current
  const news = async () => {
    const latest = await retrying(() => db.read())
    const versions = Array.from({ length: latest - sent }, (_, index) => sent + index + 1)
    sent = latest
    return versions.length > 0 ? versions : [latest]
  }
  interval(500).pipe(exhaustMap(news), mergeAll(), publish(node, Changes, () => 'all')).subscribe()
  return async () => {
    if (bug === 'an early invalidation') await retrying(() => cache.invalidate())
    await invalidate(await retrying(() => db.change()))
  }
}

/** What a reader knows. */
interface Reader {
  shown: number
  readonly applied: Set<number>
  read(): Promise<number>
}

async function reader(node: ClusterNode, bug?: PricesBug): Promise<Reader> {
  let loading: Promise<number> | undefined
  const load = async () => {
    const { stamp, version } = await cache.get()
    if (version !== undefined) return version
    const loaded = await db.read()
    await cache.fill(loaded, bug === 'a stale fill' ? undefined : stamp)
    return loaded
  }
  const done = () => void (loading = undefined)
  const self: Reader = {
    shown: 0,
    applied: new Set(),
    read() {
      loading ??= load()
      loading.then(done, bug === 'a failed read that stays cached' ? () => {} : done)
      return loading
    },
  }
  const refresh = async () => {
    const version = await retrying(() => db.read())
    self.shown = bug === 'two replies in the wrong order' ? version : Math.max(self.shown, version)
  }
  const steps = [() => db.listen(() => void refresh()), refresh]
  if (bug === 'a snapshot taken before the subscription') steps.reverse()
  for (const step of steps) await step()
  const catchUp = async () => {
    const latest = await retrying(() => db.read())
    for (let version = 1; version <= latest; version++) self.applied.add(version)
  }
  await catchUp()
  const apply = async ({ msg: version }: { readonly msg: number }) => {
    if (version > self.applied.size + 1 && bug !== 'ignored gaps') await catchUp()
    if (version > 0) self.applied.add(version)
  }
  listen(node, Changes).pipe(concatMap(apply)).subscribe()
  return self
}

async function report(bug?: PricesBug): Promise<void> {
  let token = 0
  while ((token = await lock.acquire()) === 0) await sleep(200)
  const number = (await db.countReports(token)) + 1
  await db.addReport(number, bug === 'a lease without fencing' ? undefined : token)
  await lock.release(token)
}

/** @param bug undefined: the service is correct */
export function pricesScenario(bug?: PricesBug): Scenario {
  return {
    ...SETTINGS,
    peers: 3,
    commands: (random) =>
      ['change', 'change', 'change', 'read', 'read', 'read', 'report', 'report'].map((name) => ({
        atMs: someTime(random),
        pid: name === 'change' ? 1 : random() < 0.5 ? 2 : 3,
        name,
      })),
    async protocol(node, { pid, shared }, commands) {
      if (pid === 1) {
        const change = await writer(node, bug)
        return commands.subscribe(() => void change())
      }
      const self = await reader(node, bug)
      shared.set(pid, self)
      // A caller may get an error.
      return commands.subscribe(({ name }) => (name === 'read' ? self.read() : report(bug)).catch(() => {}))
    },
    async checks(world, plan) {
      await world.sleep(plan.untilMs)
      const version = await db.read()
      const reports = await db.reports()
      assert(new Set(reports).size === reports.length, `the reports are numbered ${reports.join(', ')}`)
      for (const pid of [2, 3]) {
        const self = world.shared.get(pid) as Reader
        const read = await world.as(pid, () => self.read()).catch(() => undefined)
        assert(read !== undefined, `process ${pid} cannot read any more`)
        assert(read === version, `process ${pid} reads version ${read} of ${version}`)
        assert(self.shown === version, `process ${pid} shows version ${self.shown} of ${version}`)
        world.eventually('the feed is complete', 10_000, () => self.applied.size === version)
      }
    },
  }
}

export const correctPrices = pricesScenario()
