/** Counters with one owner per key, through one outage. Meanwhile, only the side that stays makes calls. */
import * as t from 'io-ts'
import { firstValueFrom, of } from 'rxjs'
import * as rx from '../../../../src/index.ts'
import { type SimulationOptions, simulateAsync } from '../../../../src/testing.ts'
import { upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const Add = rx.defineRequest({ name: 'add', request: t.number, reply: t.number })
const Ping = rx.defineRequest({ name: 'ping', request: t.null, reply: t.null })
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

export interface Outage {
  nodes: number
  /** The nodes that are cut off together, or frozen. Node 1 always stays. */
  out: number[]
  isFrozen?: boolean
  ms?: number
  topics?: number
  network?: 'joined' | 'bus' | 'roster'
  /** Whether node 1 only calls, and is back a second before the rest of its side. */
  hasGateway?: boolean
  /** How long after its link is back a node that was out takes over the calls of every second key. */
  ownCallsMs?: number
  crashBefore?: number[]
  crashDuring?: number[]
  /** What is written during the outage, beside the counters. */
  bytes?: number
  bytesPerSecond?: number
  /** How long the nodes run between further freezes. */
  breaksMs?: number[]
  /** Further faults, each at so many milliseconds into the outage. */
  meanwhile?: [number, string][]
  limits?: SimulationOptions['limits']
  beside?: (node: rx.ClusterNode, pid: number) => void
}

/** `failed` and `delayMs` count from the end of the outage; the latter, calls that node 1 serves itself. */
export async function runOutage(outage: Outage, seed = 1) {
  const { nodes, out, ms = 15_000, crashBefore = [], crashDuring = [], network } = outage
  const topics = upTo(outage.topics ?? 1).map((at) =>
    rx.defineTopic({ name: `counts-${at}`, value: t.unknown, retain: 1 }),
  )
  const rest = upTo(nodes)
    .map((at) => at + 1)
    .filter((pid) => !out.includes(pid))
  const stay = rest.filter((pid) => ![...crashBefore, ...crashDuring].includes(pid))
  const callers = outage.hasGateway ? [1] : stay
  const result = { confirmed: 0, undone: 0, failed: 0, delayMs: 0, unoffered: 0 }
  let phase: 'before' | 'after' | 'over' = 'before'
  const isOver = () => phase === 'over'
  const addAt = (node: rx.ClusterNode, key: number) =>
    firstValueFrom(rx.request(node, rx.oneOf({ key: `key-${key}` }), Add, key))
  let addAtReturned: ((key: number) => ReturnType<typeof addAt>) | undefined

  async function protocol(given: rx.ClusterNode, { pid }: { pid: number }) {
    const node =
      network === 'joined' ? await rx.joinCluster({ cluster: 'shop', dns: 'shop.test' }) : given
    node.deadLetters.subscribe()
    outage.beside?.(node, pid)
    if (pid === 1) rx.handle(node, Ping, () => of(null), { offer: true }).subscribe()
    if (pid === 1 && outage.hasGateway) return
    const maps = topics.map((topic) => rx.retainedMap(node, topic))
    for (const map of maps) map.subscribe()
    const add = ({ msg: key }: { msg: number }) => {
      const count = Number(maps[key % maps.length]!.values.get(`${key}`) ?? 0) + 1
      rx.publishOne(node, topics[key % maps.length]!, `${key}`, count)
      return of(count)
    }
    // An instance that restarts must have loaded the counts.
    await firstValueFrom(maps[0]!.whenComplete({ timeoutMs: 8_000 }))
    rx.handle(node, Add, add, { offer: true }).subscribe()
  }
  async function countUp(node: rx.ClusterNode, key: number) {
    for (let last = 0; !isOver(); await sleep(phase === 'after' ? 70 : 700)) {
      const counts = phase === 'after'
      try {
        const { msg } = await (addAtReturned && key % 2 === 0 ? addAtReturned(key) : addAt(node, key))
        result.confirmed++
        result.undone += Math.max(0, last + 1 - msg)
        last = msg
      } catch {
        if (counts) result.failed++
      }
    }
  }
  async function ping(node: rx.ClusterNode) {
    for (; !isOver(); await sleep(50)) {
      const startMs = Date.now()
      await firstValueFrom(rx.request(node, rx.oneOf(), Ping, null, { timeoutMs: 30_000 }))
      result.delayMs = Math.max(result.delayMs, Date.now() - startMs)
    }
  }

  if (network === 'bus' || network === 'roster') withBus({ hasRoster: network === 'roster' })
  const limits = {
    ...outage.limits,
    ...(network === 'bus' && ({ connect: 'lazy', idleMs: 2_000 } as const)),
  }
  const conditions = { delay: { kind: 'uniform', fromMs: 2, toMs: 8 } } as const
  await simulateAsync({ seed, peers: nodes, protocol, conditions, limits }, async (world) => {
    await world.sleep(4_000)
    for (const pid of crashBefore) world.crash(pid)
    if (crashBefore.length > 0) await world.sleep(20_000)
    for (const key of upTo(Math.max(16, topics.length)))
      world.as(callers[key % callers.length]!, (node) => void countUp(node, key))
    await world.sleep(1_800)
    if (outage.isFrozen) for (const pid of out) world.pause(pid)
    else world.partition(rest, out)
    for (const pid of crashDuring) world.crash(pid)
    const startMs = world.nowMs
    for (const [atMs, fault] of outage.meanwhile ?? []) {
      await world.sleep(startMs + atMs - world.nowMs)
      world.inject(fault)
    }
    await world.sleep(startMs + ms - 1_000 - world.nowMs)
    const filling = 'x'.repeat((outage.bytes ?? 300_000) / 20)
    world.as(stay.at(-1)!, (node) =>
      upTo(20).forEach((at) => rx.publishOne(node, topics[0]!, `bulk-${at}`, filling)),
    )
    world.as(1, (node) => void ping(node))
    await world.sleep(1_000)
    for (const breakMs of outage.breaksMs ?? []) {
      for (const pid of out) world.resume(pid)
      await world.sleep(breakMs)
      for (const pid of out) world.pause(pid)
      await world.sleep(ms)
    }
    phase = 'after'
    if (outage.isFrozen) for (const pid of out) world.resume(pid)
    else world.heal()
    if (outage.ownCallsMs !== undefined) {
      const takeOver = () => (addAtReturned = (key) => world.as(out[0]!, (node) => addAt(node, key)))
      world.as(out[0]!, (node) => node.links.subscribe((links) => links.get(1)?.state === 'up' && setTimeout(takeOver, outage.ownCallsMs)))
    }
    if (outage.hasGateway) {
      for (const one of stay.slice(1)) for (const other of out) world.inject(`cut ${one}-${other}`)
      await world.sleep(1_000)
      world.heal()
    }
    const { bytes = 0, bytesPerSecond = 1_000_000 } = outage
    for (const from of stay)
      for (const to of out) world.inject(`bandwidth ${bytesPerSecond} ${from}>${to}`)
    await world.sleep(8_000 + (2_000 * bytes) / bytesPerSecond)
    phase = 'over'
    await world.sleep(5_000)
    const offers = await world.as(1, (node) => firstValueFrom(rx.providers(node, Add)))
    result.unoffered = stay.length + out.length - Number(outage.hasGateway ?? 0) - offers.length
  })
  return result
}
