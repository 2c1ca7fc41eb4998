/** How the inboxes of a node are shared among senders and channels. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { withSelf } from '../../../src/operators/with-self.ts'
import { collect, msgs } from '../collect.ts'
import { World } from '../world.ts'

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

it("a node's own envelopes do not keep those of a peer waiting", () => {
  const [one, two] = world.cluster(2)
  const received = collect(two!.inbox)
  world.run(1)
  // It is sent before its sender learns of the pause.
  one!.outbox.next({ pid: 2, msg: 'from the peer' })
  const pause = two!.pause()
  for (let count = 0; count < 10; count++) withSelf(two!).outbox.next({ pid: 2, msg: count })
  world.run(100)
  pause.unsubscribe()
  world.run(100)
  expect(msgs(received).slice(0, 2)).toContain('from the peer')
})

it("maxBytesPerSecond counts a sender's bytes on all channels together", () => {
  const [one, two] = world.cluster(2, { maxBytesPerSecond: 10_000 })
  const received = [two!, two!.channel('bulk')].map(({ inbox }) => collect(inbox))
  for (const { outbox } of [one!, one!.channel('bulk')])
    for (let count = 0; count < 40; count++) outbox.next({ pid: 2, msg: 'x'.repeat(1_000) })
  world.run(3_000)
  // Three seconds, and a burst of one.
  expect(received.flat().length).toBeCloseTo(40, -1)
  world.run(6_000)
  expect(received.flat()).toHaveLength(80)
})
