/** Reports a run that takes very long. A timer cannot do this, because a run blocks its thread. */
import { countIn } from '../../../common/base/count-in.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import { type Plan, renderPlan } from '../shared/plan.ts'
import type { Log } from '../shared/runs.ts'

/**
 * Real time after which a run is reported. It is hundreds of times the length of an ordinary run.
 */
const STUCK_MS = 20_000
/** Real time after which messages are counted, so that ordinary runs avoid the cost. */
const COUNTING_MS = 250
/**
 * Number of steps between reads of the real clock, which keeps their cost far below 1% of a run.
 */
const STEPS_PER_READ = 32
/** Maximum number of message names to count, because each string message may have its own name. */
const NAMES_MAX = 1_000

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

  /**
   * Call this with each trace event, and without an argument after each task of the virtual clock.
   */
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
