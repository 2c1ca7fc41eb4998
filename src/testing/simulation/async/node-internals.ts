/**
 * The undocumented parts of Node.js that a simulation uses.
 *
 * The private fields of timers: replacing `setTimeout` would miss every reference that was saved before the run, such as the
 * common `const sleep = promisify(setTimeout)`. `async_hooks` reports each new timer, but no public
 * API tells its delay and callback, or whether it was cleared.
 *
 * `process._tickCallback`, only for `world.run` at the start of a body: no public API runs the
 * pending microtasks within a synchronous call.
 *
 * `process.binding('fs')`: only there can a saved function of `fs/promises` be stopped before it starts.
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
  /** Calls its callback. */
  readonly call: () => void
  /** Takes it off the real clock. It still counts as not cleared, so it can be refreshed. */
  readonly release: () => void
}

/** Reads a resource of `async_hooks`. */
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

/** Returns whether this runtime reports its timers, and they have the fields that are read here. */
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

/** Runs all ticks and microtasks now. Call it in a task of its own. @returns whether that worked */
export function runQueuesNow(): boolean {
  let hasRun = false
  runtime.queueMicrotask(() => (hasRun = true))
  withoutDeprecations(() => (realProcess as { _tickCallback?: () => void })._tickCallback?.())
  return hasRun
}

/** Returns the object whose functions all of `node:fs` calls; undefined if Node.js hides it. */
export function fsBinding(): object | undefined {
  const { binding } = realProcess as { binding?: (name: string) => object }
  try {
    return withoutDeprecations(() => binding?.call(realProcess, 'fs'))
  } catch {
    // The permission model refuses it.
    return undefined
  }
}

/** The user can do nothing about these warnings of `--pending-deprecation`. */
function withoutDeprecations<T>(work: () => T): T {
  const previous: unknown = Reflect.get(realProcess, 'noDeprecation')
  Reflect.set(realProcess, 'noDeprecation', true)
  try {
    return work()
  } finally {
    Reflect.set(realProcess, 'noDeprecation', previous)
  }
}
