/** The checks of a simulation: `always` and `eventually`, and the first violation of any check. */
import type { Violation, World } from '../world.ts'
import type { ExploreWarning } from '../run-stats/counts.ts'
import { A_BOOLEAN, A_STRING, anyOf, checkArgument } from '../../../common/model/check-arguments.ts'

const A_VERDICT = anyOf(A_BOOLEAN, { ...A_STRING, expected: 'a string that describes the problem' })

interface Invariant {
  readonly name: string
  readonly holds: (world: World) => boolean | string
}

interface EventualCheck {
  readonly name: string
  readonly withinMs: number
  readonly sinceMs: number
  readonly untilMs: number
  readonly holds: (world: World) => boolean
}

/** Evaluates all checks after every event, and keeps the first violation. */
export class Checks {
  violation: Violation | undefined
  /** The error behind the violation, if there is one. */
  cause: unknown
  /** The warning behind the violation, if `strict: { allow }` can accept it. */
  warning: ExploreWarning | undefined
  /** When the failed `eventually` check began. Undefined for any other kind of violation. */
  awaitedSinceMs: number | undefined
  readonly #world: World
  readonly #always: Invariant[] = []
  readonly #eventual = new Set<EventualCheck>()

  constructor(world: World) {
    this.#world = world
  }

  /** The latest deadline of the pending `eventually` checks. */
  get deadlineMs(): number {
    return Math.max(0, ...[...this.#eventual].map(({ untilMs }) => untilMs))
  }

  /** Whether any `eventually` check is still pending. */
  get isWaiting(): boolean {
    return this.#eventual.size > 0
  }

  always(name: string, holds: (world: World) => boolean | string): void {
    this.#always.push({ name, holds })
    this.#verify({ name, holds })
  }

  /** @returns whether the check is still pending after its first evaluation */
  eventually(name: string, withinMs: number, holds: (world: World) => boolean): boolean {
    const sinceMs = this.#world.nowMs
    const check = { name, withinMs, sinceMs, untilMs: sinceMs + withinMs, holds }
    // Evaluate only the new check, because the caller may be the condition of another one.
    if (this.#isPending(check)) this.#eventual.add(check)
    return this.#eventual.has(check)
  }

  /** Records a violation, unless there is one already. */
  fail(check: string, detail: string, cause?: unknown, warning?: ExploreWarning): void {
    if (this.violation !== undefined) return
    this.violation = { atMs: this.#world.nowMs, check, detail }
    this.cause = cause
    this.warning = warning
  }

  /** Call after every event. */
  evaluate(): void {
    for (const invariant of this.#always) this.#verify(invariant)
    if (this.#eventual.size === 0) return
    for (const check of this.#eventual) if (!this.#isPending(check)) this.#eventual.delete(check)
  }

  #verify({ name, holds }: Invariant): void {
    const result = holds(this.#world)
    if (result === true) return
    checkArgument('always', `the result of "${name}"`, result, A_VERDICT)
    this.fail(name, result === false ? 'does not hold' : result)
  }

  #isPending({ name, withinMs, sinceMs, untilMs, holds }: EventualCheck): boolean {
    const result = holds(this.#world)
    if (result) {
      checkArgument('eventually', `the result of "${name}"`, result, A_BOOLEAN)
      return false
    }
    if (this.#world.nowMs < untilMs) return true
    if (this.violation === undefined) this.awaitedSinceMs = sinceMs
    this.fail(name, `did not become true within ${withinMs} ms`)
    return false
  }
}
