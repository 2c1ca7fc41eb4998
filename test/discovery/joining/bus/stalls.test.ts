/** `maxStallMs` among the instances on a simulated bus. */
import { interval, map, take } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { upTo } from '../../../services/flow/cluster.ts'
import type { Replica } from '../deployment.ts'
import { type BusDeployment, onBus } from './on-bus.ts'
import { News, anything, record } from './shop.ts'

const KEEPING = { maxStallMs: 60_000 }
const EVERY_MS = 500

function hear(replica: Replica) {
  const gaps: rx.Missed[] = []
  const missed = (gap: rx.Missed) => void gaps.push(gap)
  const { values } = record(replica, (node) => rx.listen(node, News, '>', { missed }))
  const from = ({ node }: Replica) =>
    values.filter(({ pid }) => pid === node.pid).map(({ msg }) => msg)
  return { from, gaps }
}

function count(replica: Replica, total: number): void {
  record(replica, (node) => interval(EVERY_MS).pipe(take(total), rx.publish(node, News, 'a')))
}

/** Four instances send each other 100 numbers. */
function open(bus: BusDeployment) {
  const all = bus.joinAll([1, 2, 3, 4])
  const heard = all.map(hear)
  for (const one of all) count(one, 100)
  bus.world.run(2_000)
  const expectAll = () => {
    bus.world.run(55_000)
    for (const { from } of heard) expect(all.map(from)).toEqual(all.map(() => upTo(100)))
  }
  return { all, heard, expectAll }
}

it.each([15_000, 40_000])(
  'an instance that is frozen for %i ms loses nothing, and nobody warns',
  (ms) =>
    onBus((bus, world) => {
      const { all, expectAll } = open(bus)
      bus.block(all[0], ms)
      world.run(ms)
      expectAll()
      expect(all.flatMap(({ warnings }) => warnings)).toEqual([])
    }),
)

it.each([1, 2, 4])('nothing is lost if the server of %i of 4 instances hangs', (size) =>
  onBus((bus, world) => {
    const { all, expectAll } = open(bus)
    bus.cut('hanging', ...all.slice(0, size))
    world.run(30_000)
    for (const one of all.slice(0, size)) {
      bus.reconnect(one)
      world.run(2_000)
    }
    expectAll()
  }),
)

it('nothing is lost if the busy links end at once, while the idle ones still count as up', () =>
  onBus((bus, world) => {
    const { heard, expectAll } = open(bus)
    world.run(12_000)
    bus.refusesFrames = true
    world.run(8_000)
    expect(heard[0]!.gaps).toHaveLength(3)
    bus.refusesFrames = false
    expectAll()
  }))

it('two groups that lose only their links to each other lose nothing', () =>
  onBus((bus, world) => {
    const { heard, expectAll } = open(bus)
    bus.partition([1, 2], [3, 4])
    world.run(15_000)
    expect(heard[0]!.gaps).toHaveLength(2)
    world.heal()
    expectAll()
  }))

it.each([15_000, 20_000, 30_000])(
  'nothing is lost if the routes between groups are cut for %i ms',
  (ms) =>
    onBus((bus, world) => {
      const { all, heard, expectAll } = open(bus)
      bus.split([1, 2])
      world.run(ms)
      bus.split([])
      expectAll()
      const lost = { pid: all[2].node.pid, reason: 'lost' }
      expect(heard[0]!.gaps.filter(({ pid }) => pid === lost.pid)).toStrictEqual([lost, lost])
      expect(all[2].warnings.join()).not.toContain('it was cut off')
    }),
)

it.each([0, 15_000, 29_400])(
  'keeps a topic that begins %i ms into the stall of its listener',
  (ms) =>
    onBus((bus, world) => {
      const [sender, listener] = bus.joinAll([1, 2], KEEPING)
      const heard = hear(listener)
      world.run(1_000)
      record(sender, (node) => rx.synced(node))
      world.run(1_000)
      bus.block(listener, 30_000)
      world.run(ms)
      count(sender, 40)
      world.run(40_000)
      expect(heard.from(sender)).toEqual(upTo(40))
    }),
)

it('a listener that has stalled learns of first messages that were dropped for it', () =>
  onBus((bus, world) => {
    const [sender, listener] = bus.joinAll([1, 2], KEEPING)
    const heard = hear(listener)
    count(sender, 80)
    world.run(2_000)
    bus.block(listener, 30_000)
    world.run(15_000)
    const { publishers } = flowOf('test', sender.node)
    const [kept] = publishers.listenersOf('news', 'a')
    sender.process.runAs(() => publishers.reportDropped('news', 7, kept))
    world.run(30_000)
    expect(heard.gaps).toContainEqual(expect.objectContaining({ count: 7 }))
  }))

it('an instance that wakes, publishes and closes at once loses nothing', () =>
  onBus((bus, world) => {
    const [sender, listener] = bus.joinAll([1, 2], KEEPING)
    const heard = hear(listener)
    count(sender, 1)
    world.run(2_000)
    sender.process.pause()
    world.run(15_000)
    sender.process.resume()
    sender.process.runAs(() => rx.publishOne(sender.node, News, 'a', 1))
    bus.close(sender)
    expect(heard.from(sender)).toEqual([0, 1])
  }))

it.each([
  ['kill', KEEPING, true],
  ['close', KEEPING, false],
  ['kill', { maxStallMs: 0 }, false],
] as const)(
  'after the %s of a listener with %j, a bounded queue is kept for a time: %s',
  (end, options, isKept) =>
    onBus((bus, world) => {
      const sender = bus.join(1, { ...KEEPING, topicBufBytes: 10_000 })
      const listener = bus.join(2, options)
      const { publishers } = flowOf('test', sender.node)
      const keptBytes = () =>
        publishers.listenersOf('news', 'a').map((one) => publishers.queueOf(one)!.keptBytes)
      hear(listener)
      const texts = interval(EVERY_MS).pipe(map(() => 'x'.repeat(1_000)))
      record(sender, (node) => texts.pipe(rx.publish(node, News, 'a')))
      world.run(2_000)
      bus[end](listener)
      world.run(60_000)
      expect(keptBytes().map((bytes) => bytes < 20_000)).toEqual(isKept ? [true] : [])
      world.run(25_000)
      expect(keptBytes()).toEqual([])
      expect(sender.warnings.join().includes('longer than maxStallMs')).toBe(isKept)
    }),
)

it('the log of an instance with a bus topic does not say that all has arrived', () =>
  onBus((bus, world) => {
    const { all } = open(bus)
    const Ticks = rx.defineTopic({ name: 'ticks', value: anything, via: 'bus' })
    record(all[0], (node) => rx.listen(node, Ticks))
    const logs = all.slice(0, 2).map(({ node, process }) => {
      const lines: string[] = []
      const info = (_: object, text: string) => void lines.push(text)
      process.runAs(() => rx.logTo(node, { info, warn() {}, error() {} }))
      return lines
    })
    bus.block(all[3], 15_000)
    world.run(25_000)
    expect(logs.map((lines) => lines.filter((text) => text.includes('arrived')))).toEqual([
      [expect.stringContaining("via: 'bus' may have a gap")],
      [expect.stringContaining('all topic messages')],
    ])
  }))

it('with maxStallMs: 0, warns after a stall', () =>
  onBus((bus, world) => {
    const [sender, listener] = bus.joinAll([1, 2], { maxStallMs: 0 })
    record(listener, (node) => rx.listen(node, News))
    count(sender, 40)
    world.run(2_000)
    bus.block(listener, 15_000)
    world.run(25_000)
    expect(listener.warnings).toEqual([expect.stringContaining('may have missed messages')])
  }))

it('a peer never counts as gone if the links end some seconds after a short pause', () =>
  onBus((bus, world) => {
    const [woken, peer] = open(bus).all
    bus.block(woken, 4_000)
    world.run(11_000)
    bus.refusesFrames = true
    const reaches = upTo(200).map(() => {
      world.run(50)
      return flowOf('test', woken.node).offlineQueues!.reachOf(peer.node)
    })
    expect([...new Set(reaches)].slice(-2)).toEqual(['expected', 'silent'])
    expect(reaches).not.toContain('gone')
  }))
