/** What a cut or a pause does to the frames that are in flight as it begins. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { simulate } from '../../../src/testing.ts'
import { SimChannel } from '../../../src/testing/simulation/network/channel.ts'
import { IDEAL_CONDITIONS, NetworkConditions } from '../../../src/testing/simulation/network/conditions.ts'
import { VirtualClock } from '../../../src/testing/simulation/time/virtual-clock.ts'

it('a channel keeps the order of its packets through any cuts', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = seededRandom(seed)
    const clock = new VirtualClock()
    const conditions = new NetworkConditions({ ...IDEAL_CONDITIONS, delay: { kind: 'uniform', fromMs: 1, toMs: 20 } })
    const channel = new SimChannel({ clock, conditions, random }, 1, 2)
    const arrived: number[] = []
    const sent = Array.from({ length: 20 }, (_, index) => index)
    for (const index of sent) clock.at(5 * index, () => channel.send({ bytes: 1, reliable: false, arrive: () => arrived.push(index) }))
    for (let cuts = 0; cuts < 4; cuts++) {
      const atMs = 100 * random()
      clock.at(atMs, () => conditions.cut(1, 2))
      clock.at(atMs + 25 * random(), () => (conditions.restore(1, 2), channel.resume()))
    }
    while (clock.step(1_000));
    expect(arrived).toEqual(sent)
  }
})

it.each([false, true])('a long pause breaks a connection, with a frame in flight: %s', (isSending) => {
  const conditions = { delay: { kind: 'fixed', ms: 10 } } as const
  simulate({ peers: 2, connected: true, conditions }, (world) => {
    const reasons: unknown[] = []
    world.trace.subscribe((event) => event.type === 'link' && event.state === 'down' && reasons.push(event.reason))
    world.run(100)
    if (isSending) world.as(1, (node) => node.outbox.next({ pid: 2, msg: 'a' }))
    world.run(1)
    world.pause(1)
    world.run(6_100)
    expect(reasons).toEqual([expect.stringContaining('no frame arrived for 6 s')])
  })
})
