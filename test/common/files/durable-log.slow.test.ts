/** `durableLog` under crashes and power failures at random moments. */
import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { type DurableLog, durableLog } from '../../../src/index.ts'
import { type Protocol, simulate } from '../../../src/testing.ts'
import '../../support/refuse-warnings.ts'

const contentOf = <T>(log: DurableLog<T>) => ({ first: log.firstIndex, entries: log.slice(0) })

it.each([
  ['power-off 1', 1],
  ['crash 1', 1],
  ['disk 1 fail', 1],
  // Large entries make it compact its file.
  ['power-off 1', 9_000],
])('opens with a state since the last reported one, at any moment of %s (%i)', (fault, size) => {
  let [reported, opened] = [0, 0]
  for (let seed = 1; seed <= 8; seed++) {
    /** The last state that is known to be durable, and all later ones. */
    let allowed = [{ first: 1, entries: [] as string[] }]
    let count = 0
    const change = (log: DurableLog<string>, random: () => number) => {
      const { first, entries } = allowed.at(-1)!
      const [choice, kept] = [random(), Math.floor(random() * (entries.length + 2))]
      const added = Array.from({ length: 1 + kept % 3 }, () => `${++count}ü`.padEnd(size * random()))
      const [next, durable] =
        choice < 0.7
          ? [{ first, entries: [...entries, ...added] }, log.append(added)]
          : choice < 0.85
            ? [{ first, entries: entries.slice(0, kept) }, log.truncateAfter(first - 1 + kept)]
            : [{ first: first + kept, entries: entries.slice(kept) }, log.dropBefore(first + kept)]
      expect(contentOf(log)).toEqual(next)
      allowed.push(next)
      return durable.pipe(
        rx.tap((lastIndex) => {
          expect(lastIndex).toBe(next.first + next.entries.length - 1)
          allowed = allowed.slice(allowed.indexOf(next))
          reported++
        }),
      )
    }
    const protocol: Protocol = (node, { disk, random }) =>
      durableLog<string>(node, disk).pipe(
        rx.switchMap((log) => {
          expect(allowed).toContainEqual(contentOf(log))
          // What it has opened with must be durable too.
          allowed = [contentOf(log)]
          opened++
          return rx.interval(1).pipe(rx.mergeMap(() => change(log, random)))
        }),
        rx.catchError((error) => (error.code === 'STORAGE_FAILED' ? rx.NEVER : rx.throwError(() => error))),
      )
    simulate({ seed, peers: 1, protocol }, (world) => {
      for (let round = 0; round < 10; round++) {
        world.run(Math.random() * 40)
        const end = round % 2 === 0 ? fault : 'power-off 1'
        world.inject(end)
        if (end.startsWith('disk')) {
          world.run(5)
          world.inject('crash 1; disk 1 run')
        }
        world.inject('restart 1')
      }
    })
  }
  expect(opened).toBeGreaterThan(40)
  expect(reported).toBeGreaterThan(300)
})
