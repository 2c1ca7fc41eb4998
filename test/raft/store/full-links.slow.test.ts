/** Writers that fill the links of a group. */
// @module-tag simulation
import { NEVER, defer, repeat } from 'rxjs'
import { expect, it } from 'vitest'
import '../../support/refuse-warnings.ts'
import { withGroup } from './simulated-group.ts'

const range = (length: number) => Array.from({ length }, (_, at) => at)

it.each([
  [40, 8, 16_000],
  [100, 8, 16_000],
  [40, 2, 100_000],
])('fills a link of 200 kB/s and %i ms with %i writers of %i bytes, and keeps all locks', (ms, writers, bytes) => {
  withGroup({}, (group) => {
    const { leader, world, members } = group
    world.inject(`delay ${ms}ms; bandwidth 200000`)
    const locks = members.map((pid) => group.record(pid, (store) => store.withLock(`${pid}`, () => NEVER)))
    world.run(5_000)
    const writes = range(writers).map((key) =>
      group.record(leader, (store) => defer(() => store.put(`${key}`, new Uint8Array(bytes))).pipe(repeat({ delay: 100 }))),
    )
    world.run(20_000)
    expect(locks.flatMap(({ error }) => error ?? [])).toEqual([])
    expect((writes.flatMap(({ values }) => values).length * bytes) / 20).toBeGreaterThan(175_000)
  })
})
