/** Random orders, for choosing whom to ask. */
import type { Random } from '../common/base/seeded-random.ts'

/** Returns the items in a random order, by the method of Fisher and Yates. */
export function shuffled<T>(items: readonly T[], random: Random): readonly T[] {
  const result = [...items]
  for (let last = result.length - 1; last > 0; last--) {
    const index = Math.floor(random() * (last + 1))
    ;[result[last], result[index]] = [result[index] as T, result[last] as T]
  }
  return result
}
