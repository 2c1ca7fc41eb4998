/** How many calls an overloaded service answers, for several kinds of load. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import { cluster } from '../../cluster.ts'
import { ask, count, offer, pool } from '../../offered-load.ts'

const exponential = (meanMs: number) => () => -meanMs * Math.log(1 - Math.random())

describe.each([1.1, 2, 10])('at %d times the capacity of 10 jobs per second', (factor) => {
  it.each([
    ['one caller, equal jobs', 1, [1, 2], () => 400, [2_000]],
    ['one provider', 3, [1], () => 200, [2_000]],
    ['many callers, varied jobs', 8, [1, 2], () => 100 + 600 * Math.random(), [2_000]],
    ['jobs with a long tail', 2, [1, 2], exponential(400), [3_000]],
    ['mixed timeouts', 2, [1, 2], () => 200 + 400 * Math.random(), [700, 2_000, 4_000]],
  ])('%s: at least 8 are answered', (_, callers, providers, jobMs, timeouts) =>
    cluster(
      (on, world) => {
        const started = pool(on, providers, 2)
        const call = (index: number) =>
          ask(on, 3 + (index % callers), jobMs(), { timeoutMs: timeouts[index % timeouts.length] })
        offer(world, 10 * factor, factor < 2 ? 45_000 : 5_000, call)
        const before = started.length
        const calls = offer(world, 10 * factor, 20_000, call)
        const runs = started.length - before
        // The load goes on, since a call is shed only for the sake of a later one.
        offer(world, 10 * factor, 5_000, call)
        expect(count(calls, 'complete')).toBeGreaterThanOrEqual(0.8 * runs)
        expect(count(calls, 'complete')).toBeGreaterThanOrEqual(160)
        expect(count(calls, 'REQUEST_TIMEOUT')).toBeLessThanOrEqual(20)
      },
      { peers: 2 + callers },
    ),
  )
})
