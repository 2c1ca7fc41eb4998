/**
 * The undocumented parts of Node.js that a simulation uses.
 *
 * - The private fields of timers. Replacing `setTimeout` would miss references saved before the
 *   run, such as the common `const sleep = promisify(setTimeout)`. `async_hooks` reports each new
 *   timer, but no public API exposes its delay, its callback, or whether it was cleared.
 * - `process._tickCallback`, only for calls such as `world.run` at the start of a test's body. No
 *   public API runs pending microtasks synchronously.
 * - `process.binding('fs')`. It is the only place to stop a saved `fs/promises` function before its
 *   I/O starts.
 */
/* oxlint-disable no-underscore-dangle -- the names are those of Node.js */
import { createHook } from 'node:async_hooks'
import { clearImmediate, clearInterval, setInterval } from 'node:timers'
import { runtime } from '../../../common/runtime/runtime.ts'
import { realProcess } from './node-queues.ts'

type Callback = (...args: unknown[]) => void

interface TimeoutFields {
  _idleTimeout: number
  _repeat: number | null
  _onTimeout: Callback | null | undefined
  _timerArgs: unknown[] | undefined
}

interface ImmediateFields {
  _onImmediate: Callback | null | undefined
  _argv: unknown[] | undefined
}

/** A `Timeout` or an `Immediate` of Node.js. */
export interface NativeTimer {
  readonly delayMs: number
  readonly repeats: boolean
  readonly isCleared: () => boolean
  /** Calls the timer's callback. */
  readonly call: () => void
  /**
   * Takes the timer off the real clock. A `Timeout` does not count as cleared, so it can still be
   * refreshed.
   */
  readonly release: () => void
}

/** Wraps a timer resource that `async_hooks` has reported. */
export function nativeTimer(type: 'Timeout' | 'Immediate', resource: object): NativeTimer {
  return type === 'Timeout' ? timeoutOf(resource as never) : immediateOf(resource as never)
}

function timeoutOf(timer: TimeoutFields): NativeTimer {
  const { _onTimeout: callback, _timerArgs: args = [] } = timer
  return {
    delayMs: Math.trunc(timer._idleTimeout),
    repeats: timer._repeat !== null,
    isCleared: () => typeof timer._onTimeout !== 'function',
    call: () => callback?.apply(timer, args),
    release: () => {
      const current = timer._onTimeout
      runtime.clearTimeout(timer as never)
      timer._onTimeout = current
    },
  }
}

function immediateOf(timer: ImmediateFields): NativeTimer {
  const { _onImmediate: callback, _argv: args = [] } = timer
  return {
    delayMs: 0,
    repeats: false,
    isCleared: () => typeof timer._onImmediate !== 'function',
    call: () => callback?.apply(timer, args),
    release: () => clearImmediate(timer as never),
  }
}

/**
 * Returns whether this runtime reports timers to `async_hooks`, with the private fields that we
 * read.
 */
export function hasReadableTimers(): boolean {
  const timers: NativeTimer[] = []
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (type === 'Timeout' || type === 'Immediate') timers.push(nativeTimer(type, resource))
    },
  })
  let calls = ''
  const note = (text: string): void => void (calls += text)
  hook.enable()
  const once = runtime.setTimeout(note, 5, 'a')
  const interval = setInterval(note, 7, 'b')
  const immediate = runtime.setImmediate(note, 'c')
  hook.disable()
  timers[0]?.release()
  const live = timers.map(({ delayMs, repeats, isCleared }) => [delayMs, repeats, isCleared()])
  for (const timer of timers) timer.call()
  runtime.clearTimeout(once)
  clearInterval(interval)
  clearImmediate(immediate)
  const areRight = live.join(' ') === '5,false,false 7,true,false 0,false,false'
  return areRight && calls === 'abc' && timers.every(({ isCleared }) => isCleared())
}

/**
 * Runs all pending ticks and microtasks synchronously. Call it from a macrotask.
 * @returns whether they ran
 */
export function runQueuesNow(): boolean {
  let hasRun = false
  runtime.queueMicrotask(() => (hasRun = true))
  withoutDeprecations(() => (realProcess as { _tickCallback?: () => void })._tickCallback?.())
  return hasRun
}

/** Returns the internal binding behind `node:fs`, or undefined if Node.js does not expose it. */
export function fsBinding(): object | undefined {
  const { binding } = realProcess as { binding?: (name: string) => object }
  try {
    return withoutDeprecations(() => binding?.call(realProcess, 'fs'))
  } catch {
    // The permission model of Node.js forbids `process.binding`.
    return undefined
  }
}

/**
 * Runs `work` without the warnings of `--pending-deprecation`, which the user could do nothing
 * about.
 */
function withoutDeprecations<T>(work: () => T): T {
  const previous: unknown = Reflect.get(realProcess, 'noDeprecation')
  Reflect.set(realProcess, 'noDeprecation', true)
  try {
    return work()
  } finally {
    Reflect.set(realProcess, 'noDeprecation', previous)
  }
}
