/** The globals that lead to the timers, queues and console of Node.js in an async simulation. */
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks } from './native-tasks.ts'
import { realNextTick, realProcess } from './node-queues.ts'

const { setTimeout, setInterval, setImmediate, clearTimeout, clearInterval, clearImmediate } =
  timers
const TIMERS = {
  setTimeout,
  setInterval,
  setImmediate,
  clearTimeout,
  clearInterval,
  clearImmediate,
}
const TIMER_PROMISES = { ...timerPromises }

/** Puts the real functions back where fake timers of a test runner would hide timers from the run. */
export function useRealTimers(replacements: Replacements): void {
  const { queueMicrotask } = runtime
  for (const [object, functions] of [
    [globalThis, { ...TIMERS, queueMicrotask }],
    [timers, TIMERS],
    [timerPromises, TIMER_PROMISES],
  ] as const) {
    for (const [key, real] of Object.entries(functions))
      replacements.replace(object, key, () => real)
  }
}

/** Catches what ticks throw: after such an exception, Node.js would let the event loop turn. */
export function guardTicks(replacements: Replacements, tasks: NativeTasks): void {
  const nextTick = (work: (...args: unknown[]) => void, ...args: unknown[]): void =>
    realNextTick(() => {
      try {
        work(...args)
      } catch (error) {
        tasks.onUncaught(error)
      }
    })
  for (const object of new Set([process, realProcess]))
    replacements.replace(object, 'nextTick', () => nextTick)
}

/** Keeps printing out of the run: a test runner may use timers and sockets for it. */
export function printOutside(replacements: Replacements, tasks: NativeTasks): void {
  const outside = (original: () => unknown): unknown => tasks.as('outside', original)
  for (const key of Object.keys(console))
    if (key !== 'Console') replacements.around(console, key, outside)
  replacements.around(process, 'emitWarning', outside)
  for (const stream of [process.stdout, process.stderr]) {
    // Not the inherited `write`, which is refused for sockets.
    const write = stream.write.bind(stream) as (...args: unknown[]) => unknown
    const value = (...args: unknown[]): unknown => outside(() => write(...args))
    replacements.define(stream, 'write', { value, configurable: true, writable: true })
  }
}
