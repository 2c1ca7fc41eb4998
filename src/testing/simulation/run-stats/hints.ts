/**
 * Hints: what the simulator knows of a test, and the test may still mean. They fail nothing.
 *
 * Most say that something never happened. One run can only suspect that, and any other run can
 * clear the suspicion, so a hint is a suspicion that is left at the end of a search.
 */
import type { ExploreWarning } from './counts.ts'

/** Each suspicion with the first seed that has raised it, or undefined once it is cleared. */
export type Suspicions = ReadonlyMap<string, Suspicion | undefined>

interface Suspicion extends ExploreWarning {
  readonly seed: number
}

/** Bounds the suspicions of a search, because the text of a statement may be made from data. */
const SUSPICIONS_MAX = 2_000

/** Collects the suspicions of one run. */
export class RunSuspicions {
  readonly all = new Map<string, Suspicion | undefined>()
  readonly #seed: number

  constructor(seed: number) {
    this.#seed = seed
  }

  /** Raises a suspicion, unless the run has raised or cleared it before. */
  raise(key: string, describe: () => ExploreWarning): void {
    if (!this.all.has(key)) this.all.set(key, { ...describe(), seed: this.#seed })
  }

  clear(key: string): void {
    this.all.set(key, undefined)
  }
}

/** Joins the suspicions of two sets of seeds. Their order does not matter. */
export function joinSuspicions(a: Suspicions, b: Suspicions): Suspicions {
  const joined = new Map(a)
  for (const [key, other] of b) {
    const one = a.get(key)
    if (a.has(key)) joined.set(key, one && other && (one.seed <= other.seed ? one : other))
    else if (joined.size < SUSPICIONS_MAX) joined.set(key, other)
  }
  return joined
}

/** Returns the suspicions that no run has cleared, by name. */
export function hintsIn(suspicions: Suspicions): readonly ExploreWarning[] {
  return [...suspicions.values()]
    .flatMap((one) => one ?? [])
    .sort((a, b) => (`${a.name} ${a.problem}` < `${b.name} ${b.problem}` ? -1 : 1))
    .map(({ name, problem, remedy }) => ({ name, problem, remedy }))
}
