/** Random sources of a replay. */
import type { Random } from '../../common/base/seeded-random.ts'
import type { Incarnation } from '../../common/model/envelope.ts'

const HALF_LENGTH = 8

/**
 * Returns a random source that gives a node this incarnation, and then delegates to `random`. A
 * node derives its incarnation from its first two random numbers.
 */
export function presetRandom(incarnation: Incarnation, random: Random): Random {
  const halves = [incarnation.slice(0, HALF_LENGTH), incarnation.slice(HALF_LENGTH)]
  const preset = halves.map((half) => Number.parseInt(half, 16) / 2 ** 32)
  return () => preset.shift() ?? random()
}

/**
 * Returns the random source for a replayed node. Its numbers are close to 0, which removes back-off
 * delays, and all different, which keeps nonces unique.
 */
export function countingRandom(): Random {
  let calls = 0
  return () => calls++ / 2 ** 30
}
