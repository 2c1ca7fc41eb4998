/** Tells of a run that takes very long. A run blocks its thread, so no timer can. */
import { countIn } from '../../../common/base/count-in.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { type Plan, renderPlan } from '../shared/plan.ts'
import type { Log } from '../shared/runs.ts'

/** Hundreds of times as long as an ordinary run. */
const STUCK_MS = 20_000
/** Messages are counted only from then on, which an ordinary run never pays for. */
const COUNTING_MS = 250
/** Reading the clock then costs far below 1% of a run. */
const STEPS_PER_READ = 32
/** Every string message may have a name of its own. */
const NAMES_MAX = 1_000

/** Watches one run. */
export class StuckRun {
  readonly #world: SimWorld
  readonly #plan: () => Plan
  readonly #log: Log
  readonly #startMs = runtime.nowMs()
  #counts: Map<string, number> | undefined
  #untilRead = STEPS_PER_READ

  constructor(world: SimWorld, plan: () => Plan, log: Log) {
    this.#world = world
    this.#plan = plan
    this.#log = log
  }

  /** Call it for each event of the trace, and without one for each event of the clock. */
  step(event?: TraceEvent): void {
    if (this.#counts !== undefined && event?.type === 'sent') {
      const channel = event.channel === undefined ? '' : ` on the channel ${event.channel}`
      const name = `"${messageName(event)}"${channel}`
      if (this.#counts.size < NAMES_MAX || this.#counts.has(name)) countIn(this.#counts, name, 1)
    }
    if (--this.#untilRead > 0) return
    this.#untilRead = STEPS_PER_READ
    const tookMs = runtime.nowMs() - this.#startMs
    if (tookMs >= COUNTING_MS) this.#counts ??= new Map()
    if (tookMs < STUCK_MS) return
    const line = this.#describe(tookMs)
    this.#untilRead = Infinity
    this.#counts = undefined
    this.#world.outside(() => this.#log(line))
  }

  #describe(tookMs: number): string {
    const plan = this.#plan()
    const [most] = [...(this.#counts ?? [])].sort(([, one], [, other]) => other - one)
    const messages = most ? `its most frequent message is ${most[0]}` : 'it sends no messages'
    return (
      `explore: seed ${plan.seed} has run for ${Math.floor(tookMs / 1_000)} s, and is at ` +
      `${Math.floor(this.#world.nowMs)} ms of virtual time; ${messages}; plan: ${renderPlan(plan)}`
    )
  }
}
