/** Searches for a confirmed update of a live map that a long pause undoes. More: `SEEDS=200`. */
// @module-tag simulation
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { NEVER, firstValueFrom, of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { simulateAsync } from '../../../src/testing.ts'
import { Numbers } from './cluster.ts'
import { withBus } from './simulated-bus.ts'

const Counts = rx.defineTopic({ name: 'counts', value: t.number, retain: 1 })
const Add = rx.defineRequest({ name: 'add', request: t.string, reply: t.number })
const PAUSES_MS = [60_000, 14_000, 9_000, 25_000, 12_000]
const SEEDS = Number(process.env['SEEDS'] ?? 3)

/** Each node counts up four keys of its own. Returns the counts that were confirmed twice or lost. */
async function undoneIn(kind: string, seed: number): Promise<string[]> {
  const undone: string[] = []
  async function count(node: rx.ClusterNode, key: string) {
    for (let last = 0; ; await sleep(400 * Math.random())) {
      const reply = firstValueFrom(rx.request(node, rx.oneOf({ key }), Add, key))
      const { msg = -1 } = await reply.catch(() => ({ msg: undefined }))
      if (msg >= 0 && msg <= last) undone.push(`seed ${seed}: ${key} went from ${last} to ${msg}`)
      if (msg >= 0) last = msg
    }
  }
  async function protocol(own: rx.ClusterNode, { pid }: { pid: number }) {
    const isJoined = kind === 'instances'
    const node = isJoined ? await rx.joinCluster({ cluster: 'shop', dns: 'shop.test' }) : own
    const counts = rx.retainedMap(node, Counts)
    counts.subscribe()
    const add = ({ msg: key }: { msg: string }) => {
      rx.publishOne(node, Counts, key, (counts.values.get(key) ?? 0) + 1)
      return of(counts.values.get(key)!)
    }
    rx.handle(node, Add, add, { offer: true }).subscribe()
    rx.serve(node, Numbers, () => NEVER).subscribe()
    await sleep(5_000)
    for (const to of kind === 'lasting streams' ? node.peers.value.keys() : [])
      rx.observe(node, to, Numbers, 0, { graceMs: 120_000 }).subscribe()
    for (const letter of 'abcd') void count(node, `${letter}${pid}`)
  }
  const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: 5 } } as const
  const limits = kind === 'a bus' ? ({ connect: 'lazy', idleMs: 400 } as const) : {}
  await simulateAsync({ seed, peers: 3, protocol, conditions, limits }, async (world) => {
    await world.sleep(7_000 + 37 * seed)
    // Two instances on one machine stop together.
    const paused = seed % 3 === 0 ? [1, 2] : [seed % 3]
    for (const pid of paused) world.pause(pid)
    await world.sleep(PAUSES_MS[seed % PAUSES_MS.length]!)
    for (const pid of paused) world.resume(pid)
    await world.sleep(10_000)
  })
  return undone
}

it.each(['fixed pids', 'instances', 'lasting streams', 'a bus', 'a bus with a roster'])(
  'a long pause undoes no confirmed update, with %s',
  async (kind) => {
    if (kind.startsWith('a bus')) withBus({ hasRoster: kind.endsWith('roster') })
    const undone: string[] = []
    for (let seed = 0; seed < SEEDS; seed++) undone.push(...(await undoneIn(kind, seed)))
    expect(undone).toEqual([])
  },
  Math.max(60_000, SEEDS * 10_000),
)
