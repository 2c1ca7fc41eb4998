/**
 * Keeps shrinking from creating a false failure. Even a correct service fails a liveness or
 * final-state check if it has no time to finish, or never gets its commands.
 */
import type { PlanOutcome } from '../run/run-plan.ts'
import type { Plan } from '../shared/plan.ts'

/**
 * Returns whether a shrunk run gives the service as much chance to succeed as the original run did.
 */
export function isFair(smaller: PlanOutcome, original: PlanOutcome): boolean {
  if (smaller.lostCommands > 0 && original.lostCommands === 0) return false
  if (smaller.plan.healedMs === undefined && original.plan.healedMs !== undefined) return false
  if (hasFaultAfterHealing(smaller.plan) && !hasFaultAfterHealing(original.plan)) return false
  // Allow 1 ms of slack, because times get rounded.
  if (calmMsOf(smaller.plan) < calmMsOf(original.plan) - 1) return false
  if (original.awaitedSinceMs === undefined) return true
  // Reject a run that loses more commands of any name than the original did, because the check may
  // be waiting for them.
  if (smaller.lostNames.some((name) => lossesOf(smaller, name) > lossesOf(original, name)))
    return false
  return calmWaitMsOf(smaller) >= calmWaitMsOf(original) - 1
}

function lossesOf({ lostNames }: PlanOutcome, name: string): number {
  return lostNames.filter((lost) => lost === name).length
}

/**
 * Returns whether a fault comes after `healedMs`, and so never ends. Rounding a time can cause
 * this.
 */
function hasFaultAfterHealing({ faults, healedMs = Infinity }: Plan): boolean {
  return faults.some(({ atMs }) => atMs > healedMs)
}

/** Returns for how long a failed `eventually` has waited after all faults were healed. */
function calmWaitMsOf({ plan, violation, awaitedSinceMs = 0 }: PlanOutcome): number {
  const calmSinceMs = Math.max(awaitedSinceMs, plan.healedMs ?? Infinity)
  return Math.max(0, (violation?.atMs ?? 0) - calmSinceMs)
}

/**
 * Removes the commands that would leave the plan a shorter quiet period at its end than `original`
 * has.
 */
export function withoutLateCommands(plan: Plan, original: Plan): Plan {
  const lastMs = plan.untilMs - calmMsOf(original)
  return { ...plan, commands: plan.commands.filter(({ atMs }) => atMs <= lastMs) }
}

/** Returns the length of the quiet period at the end of a plan, without faults or commands. */
function calmMsOf({ untilMs, healedMs = untilMs, commands }: Plan): number {
  const times = commands.map(({ atMs }) => atMs).filter((atMs) => atMs <= untilMs)
  return untilMs - times.reduce((last, atMs) => Math.max(last, atMs), healedMs)
}
