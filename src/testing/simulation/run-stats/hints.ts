/**
 * Most warnings and hints say that something never happened. One run can only raise that as a
 * *suspicion*, which any other run can clear. The suspicions that remain after all seeds are reported.
 */
import type { Finding } from './counts.ts'

/**
 * The suspicions by key, each with the first seed that raised it. A cleared
 * suspicion is undefined.
 */
export type Suspicions = ReadonlyMap<string, Suspicion | undefined>

interface Suspicion extends Finding {
  readonly seed: number
}

/**
 * Maximum number of suspicions across all seeds. Keys can contain SQL statements, which may be
 * generated from data.
 */
const SUSPICIONS_MAX = 2_000

/** Collects the suspicions of one run. */
export class RunSuspicions {
  readonly all = new Map<string, Suspicion | undefined>()
  readonly #seed: number

  constructor(seed: number) {
    this.#seed = seed
  }

  /** Raises a suspicion, unless this run has already raised or cleared the same `key`. */
  raise(key: string, describe: () => Finding): void {
    if (!this.all.has(key)) this.all.set(key, { ...describe(), seed: this.#seed })
  }

  clear(key: string): void {
    this.all.set(key, undefined)
  }
}

/**
 * Merges the suspicions of two sets of seeds. The order of the arguments matters only if
 * `SUSPICIONS_MAX` is reached.
 */
export function joinSuspicions(a: Suspicions, b: Suspicions): Suspicions {
  const joined = new Map(a)
  for (const [key, other] of b) {
    const one = a.get(key)
    if (a.has(key)) joined.set(key, one && other && (one.seed <= other.seed ? one : other))
    else if (joined.size < SUSPICIONS_MAX) joined.set(key, other)
  }
  return joined
}

/** Returns the suspicions that no run has cleared, sorted by name. */
export function findingsIn(suspicions: Suspicions): readonly Finding[] {
  return [...suspicions.values()]
    .flatMap((one) => one ?? [])
    .sort((a, b) => (`${a.name} ${a.problem}` < `${b.name} ${b.problem}` ? -1 : 1))
}
