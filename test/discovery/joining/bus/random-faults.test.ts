/** Whatever happens to instances and their server, the survivors become one whole cluster again. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import * as rx from '../../../../src/index.ts'
import { onBus } from './on-bus.ts'
import { KEYS, News, Shop, add, record } from './shop.ts'

const SEEDS = Array.from({ length: Number(process.env['BUS_SEEDS'] ?? 4) }, (_, index) => index + 1)

it.each(SEEDS)('seed %i', (seed) =>
  onBus((bus, world) => {
    const [shop, random] = [new Shop(), seededRandom(seed)]
    const pick = <T>(list: T[]) => list[Math.floor(random() * list.length)]!
    const joined = () => [...bus.replicas].filter(({ node, process }) => node && !process.paused)
    const duration = () => pick([300, 2_000, 6_000, 11_000, 15_000, 30_000]) * (0.8 + 0.4 * random())
    let host = bus.joinAll([1, 2, 3, 4], { main: shop.main }).length
    const cut = (share: number) => {
      const [how, ms] = [pick<'down' | 'hanging'>(['down', 'hanging']), duration()]
      for (const one of joined().filter(() => random() < share)) {
        bus.cut(how, one)
        world.clock.at(world.nowMs + ms + 2_000 * random(), () => bus.reconnect(one))
      }
    }
    const replace = (how: 'kill' | 'close') => {
      if (joined().length < 3) return
      bus[how](pick(joined()))
      bus.start(++host, { main: shop.main })
    }
    const freeze = () => joined().length > 1 && bus.block(pick(joined()), duration())
    for (let step = 0; step < 12; step++) {
      pick([() => cut(1), () => cut(0.3), () => replace('kill'), () => replace('close'), freeze])()
      for (const one of joined()) add(one, pick(KEYS))
      world.run(duration() / 2)
    }
    world.run(100_000)
    const all = [...bus.replicas]
    expect(bus.areOneCluster()).toBe(true)
    const heard = all.map((one) => record(one, (node) => rx.listen(node, News)))
    const calls = all.flatMap((one) => KEYS.slice(0, 8).map((key) => add(one, key)))
    world.run(500)
    for (const { node, process } of all) process.runAs(() => rx.publishOne(node, News, 'a', 1))
    world.run(1_000)
    expect(calls.filter(({ values }) => values.length === 0)).toEqual([])
    expect(heard.map(({ values }) => values.length)).toEqual([4, 4, 4, 4])
    expect(all.map((one) => [shop.online.get(one), shop.maps.get(one)!.complete])).toEqual(all.map(() => [4, true]))
    expect(all.filter((one) => shop.running.has(one.host))).toHaveLength(1)
    expect(new Set(all.map((one) => shop.totalOf(one))).size).toBe(1)
  }, seed))
