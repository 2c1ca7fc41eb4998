/** Liveness check for the calls of `recordCalls`. */
import { Subject } from 'rxjs'
import {
  AN_OBJECT,
  checkArgument,
  checkOptions,
  numberFrom,
  withMethods,
} from '../../common/model/check-arguments.ts'
import type { SimWorld } from '../simulation/sim-world.ts'
import type { World } from '../simulation/world.ts'
import { type TracedCall, TracedCalls, describeCall } from './record-calls.ts'
import type { Pid } from '../../common/model/pid.ts'

/** The name of the check. */
export const EVERY_CALL_ANSWERED = 'every call is answered'
const A_WORLD = withMethods('the world of a simulation', 'check', 'eventually')
const OPTIONS = { optional: { withinMs: numberFrom({ min: 0, max: 2 ** 40 }) } }

/**
 * Checks that each call of `recordCalls` is answered once the faults have ended, unless its process
 * has crashed or is in `plan.down`. It also requires that some call is answered, in a search under
 * any seed, so that a scenario without a working client does not pass.
 *
 * ```ts
 * checks: (world, plan) => answersEveryCall(world, plan)
 * ```
 *
 * @param plan says when the faults end. Without `healedMs`, no answer is due
 * @param options `withinMs` is the time for an answer, from the call or from the end of the faults,
 *   whichever is later. Default: 10,000, because a link may take 7 s to reconnect
 */
export function answersEveryCall(
  world: World,
  plan: { readonly healedMs?: number | undefined; readonly down?: readonly Pid[] | undefined },
  options: { readonly withinMs?: number | undefined } = {},
): void {
  checkArgument('answersEveryCall', 'world', world, A_WORLD)
  checkArgument('answersEveryCall', 'plan', plan, AN_OBJECT)
  checkOptions('answersEveryCall', options, OPTIONS)
  const { healedMs, down = [] } = plan
  const { withinMs = 10_000 } = options
  const calm = down.length === 0 ? 'without faults' : `with only node ${down.join(' and ')} away`
  // Prefer `schedule`: a run may end before the deadline of an answered call, and `world.at` would
  // report that in a hint.
  const at = ((world as Partial<SimWorld>).schedule ?? world.at).bind(world)
  const calls = new TracedCalls()
  const problems = new Subject<string>()
  const awaitAnswer = (call: TracedCall): void => {
    if (!calls.isAwaited(call) || down.includes(call.client)) return
    const problem = `${describeCall(call)} has no answer after ${withinMs} ms ${calm}`
    at(world.nowMs + withinMs, () => calls.isAwaited(call) && problems.next(problem))
    // This `eventually` only keeps the run going. It is due 1 ms later, because its failure would
    // not identify the call.
    world.eventually(EVERY_CALL_ANSWERED, withinMs + 1, () => !calls.isAwaited(call))
  }
  let isAnswered = false
  world.check(EVERY_CALL_ANSWERED, (trace) => {
    trace.subscribe((event) => {
      const call = calls.note(event)
      if (call === undefined) return
      if (call.end < Infinity) isAnswered = true
      else if (healedMs !== undefined) at(healedMs, () => awaitAnswer(call))
    })
    return problems
  })
  world.sometimes('a call is answered', () => isAnswered)
}
