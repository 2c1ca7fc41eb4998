/** What instances exchange when their simulated server restarts. */
import { BehaviorSubject } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { onBus } from './on-bus.ts'
import { Online, Shop, record } from './shop.ts'

it('sends only notes after a restart in which no record has changed', () =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const all = [1, 2, 3].map((host) => bus.join(host, { main }))
    world.run(5_000)
    bus.cut('down', ...all)
    world.run(1_000)
    bus.published.length = 0
    bus.reconnect(...all)
    world.run(5_000)
    expect(bus.published.filter(({ subject }) => !subject.startsWith('m.'))).toEqual([])
  }))

it.each(['owner', 'follower'] as const)(
  'gets a missed change at once if the %s reconnects last',
  (last) =>
    onBus((bus, world) => {
      const [owner, follower] = bus.joinAll([1, 2])
      const status = new BehaviorSubject('before')
      record(owner, (node) => status.pipe(rx.track(node, Online, 'ada')))
      const lists = record(follower, (node) => rx.presenceList(node, Online))
      world.run(1_000)
      bus.cut('down', owner, follower)
      owner.process.runAs(() => status.next('after'))
      world.run(100)
      for (const one of last === 'owner' ? [follower, owner] : [owner, follower]) {
        bus.reconnect(one)
        world.run(20)
      }
      expect(lists.values.at(-1)).toMatchObject([{ key: 'ada', value: 'after' }])
    }),
)
