/** Instances on a simulated bus that loses their heartbeats, and nothing else. */
import { expect, it } from 'vitest'
import { type BusDeployment, onBus } from './on-bus.ts'
import { KEYS, Shop, add } from './shop.ts'

function open(bus: BusDeployment) {
  const shop = new Shop()
  const all = [1, 2, 3].map((host) => {
    const replica = bus.join(host, { main: shop.main })
    bus.world.run(1_700)
    return replica
  })
  return { shop, all, warnings: () => all.flatMap((one) => one.warnings) }
}

it('keeps one owner of each job and key without heartbeats, and warns', () =>
  onBus((bus, world) => {
    const { shop, all, warnings } = open(bus)
    bus.drops = (subject) => subject === 'm.all'
    world.run(60_000)
    const calls = all.map((one) => KEYS.map((key) => add(one, key)))
    world.run(1_000)
    const [first, ...others] = calls.map((some) => some.map(({ values }) => values[0]!.msg))
    expect(others).toEqual([first, first])
    expect([shop.starts, bus.areOneCluster()]).toEqual([[1], true])
    expect(warnings().join()).toContain('but no heartbeats')
    for (const one of all) expect(one.warnings.length).toBeLessThanOrEqual(1)
  }))

it('loses a member that it has asked in vain within 11 s', () =>
  onBus((bus, world) => {
    const { shop, all } = open(bus)
    bus.drops = (subject) => subject === 'm.all'
    world.run(20_000)
    expect(shop.online.get(all[1]!)).toBe(3)
    all[0]!.process.pause()
    world.run(11_000)
    expect(shop.online.get(all[1]!)).toBe(2)
  }))

it('does not warn of pauses, or of heartbeats that are only lost now and then', () =>
  onBus((bus, world) => {
    const { all, warnings } = open(bus)
    for (const ms of [5_000, 6_000, 7_000, 9_000, 15_000]) {
      bus.block(all[0]!, ms)
      world.run(ms + 4_000)
      bus.drops = (subject) => subject === 'm.all'
      world.run(6_000)
      bus.drops = () => false
      world.run(4_000)
    }
    expect(warnings()).toEqual([])
  }))
