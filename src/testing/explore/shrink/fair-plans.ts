/**
 * Keeps shrinking from making a failure of its own. A check of the final state or an `eventually`
 * fails for a correct service too, if the service has no time to finish or never gets its commands.
 */
import type { PlanOutcome } from '../run/run-plan.ts'
import type { Plan } from '../shared/plan.ts'

/** Returns whether a smaller run treats the service as fairly as the one that the search found. */
export function isFair(smaller: PlanOutcome, original: PlanOutcome): boolean {
  if (smaller.lostCommands > 0 && original.lostCommands === 0) return false
  if (smaller.plan.healedMs === undefined && original.plan.healedMs !== undefined) return false
  if (hasFaultAfterHealing(smaller.plan) && !hasFaultAfterHealing(original.plan)) return false
  // A fraction of a millisecond is lost where times are rounded.
  if (calmMsOf(smaller.plan) < calmMsOf(original.plan) - 1) return false
  if (original.awaitedSinceMs === undefined) return true
  // The loss of one command must not move to another, which the check may wait for.
  if (smaller.lostNames.some((name) => lossesOf(smaller, name) > lossesOf(original, name)))
    return false
  return calmWaitMsOf(smaller) >= calmWaitMsOf(original) - 1
}

function lossesOf({ lostNames }: PlanOutcome, name: string): number {
  return lostNames.filter((lost) => lost === name).length
}

/** Rounding a time can move a fault behind the healing, and then nothing ends it. */
function hasFaultAfterHealing({ faults, healedMs = Infinity }: Plan): boolean {
  return faults.some(({ atMs }) => atMs > healedMs)
}

/** Returns for how long a failed `eventually` has waited after all faults were healed. */
function calmWaitMsOf({ plan, violation, awaitedSinceMs = 0 }: PlanOutcome): number {
  const calmSinceMs = Math.max(awaitedSinceMs, plan.healedMs ?? Infinity)
  return Math.max(0, (violation?.atMs ?? 0) - calmSinceMs)
}

/** Returns the plan without the commands that come later before its end than any of `original`. */
export function withoutLateCommands(plan: Plan, original: Plan): Plan {
  const lastMs = plan.untilMs - calmMsOf(original)
  return { ...plan, commands: plan.commands.filter(({ atMs }) => atMs <= lastMs) }
}

/** Returns for how long the end of a plan has neither faults nor commands. */
function calmMsOf({ untilMs, healedMs = untilMs, commands }: Plan): number {
  const times = commands.map(({ atMs }) => atMs).filter((atMs) => atMs <= untilMs)
  return untilMs - times.reduce((last, atMs) => Math.max(last, atMs), healedMs)
}
