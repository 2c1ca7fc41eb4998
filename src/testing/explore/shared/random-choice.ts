/** Seeded random choices for generating faults and workloads. */
import type { Random } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Returns one of its arguments at random. */
export type OneOf = <T>(...items: readonly T[]) => T

export function oneOfFrom(random: Random): OneOf {
  return (...items) => items[Math.floor(random() * items.length)] as never
}

/** Returns the pids in a random order. */
export function shuffled(random: Random, pids: readonly Pid[]): readonly Pid[] {
  const result = [...pids]
  for (let last = result.length - 1; last > 0; last--) {
    const other = Math.floor(random() * (last + 1))
    const pid = result[last] as Pid
    result[last] = result[other] as Pid
    result[other] = pid
  }
  return result
}
