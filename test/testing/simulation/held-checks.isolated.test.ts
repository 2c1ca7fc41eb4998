/** An `eventually` that has held does not keep its condition until its deadline. */
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { simulate } from '../../../src/testing.ts'

it('a condition can be collected once it has held', async () => {
  setFlagsFromString('--expose-gc')
  const conditions: WeakRef<object>[] = []
  const world = simulate({ peers: 1 }, (world) => {
    for (let check = 0; check < 20; check++) {
      const holds = () => true
      conditions.push(new WeakRef(holds))
      world.eventually('holds', 60_000, holds)
    }
    world.run(1)
    return world
  })
  await setImmediate()
  runInNewContext('gc')()
  expect(conditions.filter((one) => one.deref() !== undefined).length).toBeLessThan(5)
  expect(world.nowMs).toBeLessThan(60_000)
})
