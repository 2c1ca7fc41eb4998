/** Time that passes only when a test says so, for the parts that watch the thread. */
import { type SchedulerLike, Subscription } from 'rxjs'
import type { Environment } from '../../../src/common/ports/environment.ts'

export function manualTime() {
  const tasks = new Set<{ atMs: number; work: () => void }>()
  const microtasks: (() => void)[] = []
  const schedule = (work: () => void, delayMs = 0): Subscription => {
    const action = new Subscription(() => void tasks.delete(task))
    const task = { atMs: time.nowMs + delayMs, work: (): void => work.call(action) }
    tasks.add(task)
    return action
  }
  const time = {
    nowMs: 1_000,
    tasks,
    environment: {
      scheduler: { now: (): number => time.nowMs, schedule } as SchedulerLike,
      monotonicMs: (): number => time.nowMs,
      microtask: (work: () => void) => void microtasks.push(work),
      random: () => 0.5,
    } as Environment,
    /** Keeps the thread busy, so that nothing else runs. */
    block(ms: number): void {
      time.nowMs += ms
    },
    runMicrotasks(): void {
      while (microtasks.length > 0) microtasks.shift()?.()
    },
    /** Runs the first task that is due by then. @returns false if there is none */
    step(untilMs = Infinity): boolean {
      time.runMicrotasks()
      const [task] = [...tasks].toSorted((one, other) => one.atMs - other.atMs)
      if (task === undefined || task.atMs > untilMs) return false
      tasks.delete(task)
      time.nowMs = Math.max(time.nowMs, task.atMs)
      task.work()
      return true
    },
    run(ms = 0): void {
      const untilMs = time.nowMs + ms
      while (time.step(Math.max(untilMs, time.nowMs)));
      time.nowMs = Math.max(time.nowMs, untilMs)
    },
  }
  return time
}

export const upTo = (count: number) => Array.from({ length: count }, (_, index) => index)

/** Returns seeded dice: each throw is an integer below its argument. */
export function diceOf(seed: number): (sides: number) => number {
  let state = Math.imul(seed + 1, 0x9e37_79b1)
  return (sides) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * sides)
  }
}
