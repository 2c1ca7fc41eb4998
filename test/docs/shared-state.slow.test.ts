/** The recipes for writes of docs/services/shared-state.md. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'rolldown/utils'
import { firstValueFrom, timeout } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { dailyCounts } from '../../examples/state/daily-counts.ts'
import { stockOf } from '../../examples/state/stock.ts'
import { Program } from '../../tools/harness/program.js'
import { seededRandom } from '../../src/common/base/seeded-random.ts'
import { type ClusterNode, retainedMap } from '../../src/index.ts'
import { type Store, type UpdateOnceResult, openStore, updateOnce } from '../../src/raft.ts'
import { type AsyncWorld, simStorage, simulateAsync } from '../../src/testing.ts'
import { collectWarnings } from '../api/kit.ts'
import { read } from '../guards/sources.ts'
import { upTo } from '../services/flow/cluster.ts'
import { textOf } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'
import { importSample, sampleOf } from './samples.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- the sample's types are checked with the page
const { Readings, report, deviceState } = await importSample<any>(sampleOf('docs/services/shared-state.md', 'function deviceState'))

const MEMBERS = [1, 2, 3]
const INSTANCES = [4, 5, 6, 7]
const OUTAGES_S = [8, 15, 40]

/** Makes a call a second at every instance, before, during and after a split of two and two. */
async function callThroughOutage<T>(world: AsyncWorld, seconds: number, call: (pid: number, id: string) => T) {
  const calls: T[] = []
  for (const second of upTo(seconds + 6)) {
    await world.sleep(1_000)
    for (const pid of INSTANCES) calls.push(call(pid, `${pid}.${second}`))
    // The outage begins while these calls are under way.
    await world.sleep(5)
    if (second === 2) world.partition(world.pids.filter((pid) => pid % 2 === 0), world.pids.filter((pid) => pid % 2 === 1))
    if (second === 2 + seconds) world.heal()
  }
  const [results] = await Promise.all([Promise.all(calls), world.sleep(10_000)])
  return results
}

async function deploy(world: AsyncWorld) {
  for (const pid of INSTANCES) {
    await world.node(pid).close()
    world.restart(pid)
    await world.sleep(3_000)
  }
}

describe.each(OUTAGES_S)('with calls on both sides of an outage of %i s, and a deploy after it', { tags: 'simulation' }, (seconds) => {
  it('every instance has every field', () => {
    const protocol = (node: ClusterNode) => retainedMap(node, Readings).subscribe()
    return simulateAsync({ peers: INSTANCES, connected: true, protocol }, async (world) => {
      const fields = await callThroughOutage(world, seconds, (pid, field) => {
        world.as(pid, (node) => report(node, 'pump.1', field, pid))
        return [field, pid]
      })
      world.as(4, (node) => report(node, 'pump', '1', 0))
      await deploy(world)
      for (const pid of INSTANCES)
        expect(await world.as(pid, (node) => firstValueFrom(deviceState(node, 'pump.1')))).toEqual(Object.fromEntries(fields))
    })
  })

  it('every instance has the whole count', () => {
    const counts = new Map()
    const protocol = (node: ClusterNode) => void counts.set(node.pid, dailyCounts(node))
    return simulateAsync({ peers: INSTANCES, connected: true, protocol }, async (world) => {
      const add = (pid: number) => world.as(pid, () => counts.get(pid).add('views'))
      const { length } = await callThroughOutage(world, seconds, add)
      await deploy(world)
      add(4)
      await world.sleep(100)
      for (const pid of INSTANCES) expect(await world.as(pid, () => firstValueFrom(counts.get(pid).total('views')))).toBe(length + 1)
    })
  })
})

type Stock = { store: Store; add(item: string, amount: number, requestId: string): Promise<UpdateOnceResult<number>> }

function shopOf(world: AsyncWorld, stocks: Map<number, Stock>) {
  const at = <T>(pid: number, call: (stock: Stock) => T) => world.as(pid, () => call(stocks.get(pid)!))
  const read = (key: string) => at(5, async ({ store }) => (await firstValueFrom(store.get(key)))?.value)
  const once = (pid: number, key: string, requestId: string | undefined, change = (count = 0): unknown => count + 1) =>
    at(pid, async ({ store }) => {
      const order = { key, schema: z.number(), requestId: requestId as string }
      await firstValueFrom(updateOnce(store, order, change as (count?: number) => number).pipe(timeout(5_000)))
    })
  return { world, at, read, once }
}

function withShop(body: (shop: ReturnType<typeof shopOf>) => Promise<void>) {
  // Nodes that are cut off from the store warn.
  collectWarnings()
  const stocks = new Map<number, Stock>()
  function protocol(node: ClusterNode, local: Parameters<typeof simStorage>[0]) {
    if (MEMBERS.includes(node.pid)) openStore(node, { group: 'store', members: MEMBERS, storage: simStorage(local) })
    else stocks.set(node.pid, stockOf(node, MEMBERS))
  }
  return simulateAsync({ peers: 7, connected: true, protocol }, async (world) => {
    await world.sleep(3_000)
    await body(shopOf(world, stocks))
  })
}

describe('the stock', () => {
  it.each(OUTAGES_S)('undoes no confirmed update, with calls on both sides of an outage of %i s', { tags: 'simulation' }, (seconds) =>
    withShop(async ({ world, at, read }) => {
      const results = await callThroughOutage(world, seconds, (pid, id) => at(pid, ({ add }) => add('lamps', 1, id)).then(({ value }) => value, ({ name }) => name))
      const confirmed = results.filter((result) => result !== 'TimeoutError')
      expect(confirmed.length).toSatisfy((count: number) => count > results.length / 2 && count < results.length)
      expect(new Set(confirmed).size).toBe(confirmed.length)
      expect(await read('stock/lamps')).toSatisfy((count: number) => count >= Math.max(...confirmed) && count <= results.length)
    }),
  )

  it('sells the last item once', () =>
    withShop(async ({ at }) => {
      await at(4, ({ add }) => add('lamps', 1, 'delivery'))
      const sales = INSTANCES.map((pid) => at(pid, ({ add }) => add('lamps', -1, `${pid}`)).then(({ value }) => value, ({ message }) => message))
      expect((await Promise.all(sales)).toSorted()).toEqual([0, ...Array(3).fill('only 0 lamps are left')])
    }))

  it('needs one more process on a laptop, whose values survive a kill', async () => {
    const cwd = createPackedProject(['zod'])
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
    const blockWith = (text: string) => fencesOf(textOf('services/shared-state')).find(({ body }) => body.includes(text))!.body
    const instance = `${transformSync('stock.ts', read('examples/state/stock.ts')).code}
      import { joinCluster } from 'rx-cluster'
      const node = await joinCluster({ cluster: 'shop', minPeers: 1 })
      const { store, add } = stockOf(node, [1])
      await firstValueFrom(store.get('any'))
      console.log(String((await add('lamps', 9, crypto.randomUUID())).value))
      await node.close()`
    function start(name: string, text: string) {
      // Other tests on this machine use the printed name too.
      writeFileSync(join(cwd, name), text.replace("'shop'", `'shop-${process.pid}'`))
      const program = new Program([process.execPath, name], { cwd })
      onTestFinished(() => void program.kill())
      return program
    }
    for (const [out, signal, code] of [['9\n', 'SIGKILL', null], ['18\n', 'SIGTERM', 0]] as const) {
      const member = start('store-member.mjs', blockWith('openStore('))
      expect(await start('instance.mjs', instance).ended).toMatchObject({ code: 0, out })
      expect(await member.kill(signal)).toMatchObject({ code })
    }
  })
})

describe('updateOnce', { tags: 'simulation' }, () => {
  it('applies a request once that is repeated after a timeout, where update can apply it twice', () =>
    withShop(async ({ world, at, read, once }) => {
      const plain = (pid: number, item: string): Promise<unknown> =>
        at(pid, ({ store }) => firstValueFrom(store.update(`stock/${item}`, (count = 0) => Number(count) + 1).pipe(timeout(5_000))))
      const marked = (pid: number, item: string): Promise<unknown> => once(pid, `stock/${item}`, 'order')
      for (const [sell, expected] of [[plain, [1, 2]], [marked, [1]]] as const) {
        const counts = new Set()
        for (const ms of upTo(10).map((step) => 2 * step)) {
          const item = `${sell.name}-${ms}`
          await sell(4, `before-${item}`)
          const sold = sell(4, item).catch(() => sell(5, item))
          await world.sleep(ms)
          world.inject('partition 1,2,3,5,6,7|4')
          await sold
          world.heal()
          await world.sleep(3_000)
          counts.add(await read(`stock/${item}`))
        }
        expect(counts).toEqual(new Set(expected))
      }
    }))

  it.each(OUTAGES_S)('updates two keys once per request, with calls on both sides of an outage of %i s', (seconds) =>
    withShop(async ({ world, read, once }) => {
      const sell = (pid: number, id: string) => once(pid, 'stock', id, (count = 0) => count - 1).then(() => once(pid, 'sold', id))
      const results = await callThroughOutage(world, seconds, (pid, id) => sell(pid, id).catch(() => sell(5, id).then(() => 'repeated')))
      expect(results).toContain('repeated')
      expect([await read('stock'), await read('sold')]).toEqual([-results.length, results.length])
    }),
  )

  it('does not refuse a repeat because its first try has just taken the last item', () =>
    withShop(async ({ world, read, once }) => {
      function take(count = 1) {
        if (count === 0) throw new Error('sold out')
        return count - 1
      }
      for (const ms of upTo(20)) {
        await Promise.all([once(4, `${ms}`, 'order', take), world.sleep(ms).then(() => once(5, `${ms}`, 'order', take))])
        expect(await read(`${ms}`)).toBe(0)
      }
    }))

  it('tells keys and ids apart that have slashes, and keeps their markers under done/ for ten minutes', () =>
    withShop(async ({ world, at, read, once }) => {
      const markers = () => at(5, ({ store }) => firstValueFrom(store.list('done/')))
      await once(4, 'a', 'b/c')
      await once(4, 'a/b', 'c')
      await world.sleep(595_000)
      expect(await markers()).toHaveLength(2)
      await world.sleep(10_000)
      expect([await markers(), await read('a'), await read('a/b')]).toEqual([[], 1, 1])
    }))

  it('takes fewer than two tries at 40 updates a second on one key', () =>
    withShop(async ({ world, once }) => {
      const random = seededRandom(1)
      const addOne = vi.fn((count = 0) => count + 1)
      const calls = []
      for (const id of upTo(400)) {
        calls.push(once(INSTANCES[id % 4]!, 'busy', `${id}`, addOne))
        await world.sleep(Math.round(-25 * Math.log(1 - random())))
      }
      await Promise.all(calls)
      expect(addOne.mock.calls.length / calls.length).toBeLessThan(2)
    }))

  it('writes nothing without an id, or if the old or the new value fails the schema', () =>
    withShop(async ({ at, once }) => {
      await at(4, ({ store }) => firstValueFrom(store.put('text', 'nine')))
      await expect(once(4, 'a', undefined)).rejects.toThrow('requestId: expected a non-empty string')
      await expect(once(4, 'a', 'order', async () => 1)).rejects.toThrow('expected a synchronous function')
      await expect(once(4, 'a', 'order', () => 'one')).rejects.toThrow('expected number')
      await expect(once(4, 'text', 'order', () => 1)).rejects.toThrow('expected number')
      expect(await at(4, ({ store }) => firstValueFrom(store.list('')))).toMatchObject([{ value: 'nine' }])
    }))
})
