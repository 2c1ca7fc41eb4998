/** Replaces the globals for timers, ticks and the console during an async simulation. */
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

/**
 * Reinstalls the real timer functions, because a test runner's fake timers would hide timers from
 * the run.
 */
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

/**
 * Catches exceptions in `process.nextTick` callbacks, after which Node.js would let the event loop
 * turn.
 */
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

/**
 * Makes console output run outside the simulation, because a test runner may use timers and sockets
 * for it.
 */
export function printOutside(replacements: Replacements, tasks: NativeTasks): void {
  const outside = (original: () => unknown): unknown => tasks.as('outside', original)
  for (const key of Object.keys(console))
    if (key !== 'Console') replacements.around(console, key, outside)
  replacements.around(process, 'emitWarning', outside)
  for (const stream of [process.stdout, process.stderr]) {
    // Bind the real `write` now, before `refuseIo` guards the inherited `Socket.prototype.write`.
    const write = stream.write.bind(stream) as (...args: unknown[]) => unknown
    const value = (...args: unknown[]): unknown => outside(() => write(...args))
    replacements.define(stream, 'write', { value, configurable: true, writable: true })
  }
}
