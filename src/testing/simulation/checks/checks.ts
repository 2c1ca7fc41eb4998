/** The checks of a simulation: `always` and `eventually`, and the first violation of any check. */
import type { Violation, World } from '../world.ts'
import { A_BOOLEAN, A_STRING, anyOf, checkArgument } from '../../../common/model/check-arguments.ts'

const A_VERDICT = anyOf(A_BOOLEAN, { ...A_STRING, expected: 'a string that describes the problem' })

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
  /** When the failed `eventually` check began. Undefined for any other kind of violation. */
  awaitedSinceMs: number | undefined
  readonly #world: World
  readonly #always: { name: string; holds: (world: World) => boolean | string }[] = []
  #eventual: EventualCheck[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** The latest deadline of the pending `eventually` checks. */
  get deadlineMs(): number {
    return Math.max(0, ...this.#eventual.map(({ untilMs }) => untilMs))
  }

  /** Whether any `eventually` check is still pending. */
  get isWaiting(): boolean {
    return this.#eventual.length > 0
  }

  always(name: string, holds: (world: World) => boolean | string): void {
    this.#always.push({ name, holds })
    this.evaluate()
  }

  /** @returns whether the check is still pending after its first evaluation */
  eventually(name: string, withinMs: number, holds: (world: World) => boolean): boolean {
    const sinceMs = this.#world.nowMs
    const check = { name, withinMs, sinceMs, untilMs: sinceMs + withinMs, holds }
    this.#eventual.push(check)
    this.evaluate()
    return this.#eventual.includes(check)
  }

  /** Records a violation, unless there is one already. */
  fail(check: string, detail: string, cause?: unknown): void {
    if (this.violation === undefined) this.cause = cause
    this.violation ??= { atMs: this.#world.nowMs, check, detail }
  }

  /** Call after every event. */
  evaluate(): void {
    if (this.#always.length > 0) this.#evaluateAlways()
    if (this.#eventual.length > 0)
      this.#eventual = this.#eventual.filter((check) => this.#isPending(check))
  }

  #evaluateAlways(): void {
    for (const { name, holds } of this.#always) {
      const result = holds(this.#world)
      if (result === true) continue
      checkArgument('always', `the result of "${name}"`, result, A_VERDICT)
      this.fail(name, result === false ? 'does not hold' : result)
    }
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
