/** Makes RxJS's own time virtual, so that its operators need no scheduler. */
import { type Provider, type Providers, rxProviders } from './rx-providers.ts'
import { type BatchingScheduler, soleAction, stopBatching } from './unbatched-schedulers.ts'
import type { Replacements } from './replacements.ts'
import { animationFrameScheduler, asapScheduler } from 'rxjs'

/** The time that RxJS's providers return. */
export interface RxTime {
  /** The monotonic clock, in milliseconds. */
  nowMs(): number
  /** The wall clock, in milliseconds since 1970. */
  wallMs(): number
  /**
   * Runs `work` after a delay, as the current process. Skips it if `isWanted` then returns false.
   */
  after(delayMs: number, work: () => void, isWanted?: () => boolean): { cancel(): void }
  /** Runs `work` after the current event. */
  microtask(work: () => void): void
}

type Callback = (...args: unknown[]) => void

/** The duration of an animation frame, in milliseconds. */
const ANIMATION_FRAME_MS = 16

const SCHEDULERS = [
  animationFrameScheduler,
  asapScheduler,
] as unknown as readonly BatchingScheduler[]
const [ANIMATION_FRAMES, ASAP] = SCHEDULERS as [BatchingScheduler, BatchingScheduler]

let cachedProviders: Providers | undefined

/**
 * Makes RxJS use `time` until `replacements` are restored. Calls may be nested.
 *
 * @throws ClusterError `RXJS_UNSUPPORTED` if this version of RxJS has no such providers
 */
export function useRxTime(time: RxTime, replacements: Replacements): void {
  const providers = (cachedProviders ??= rxProviders())
  for (const [name, delegate] of Object.entries(delegates(time, providers))) {
    replacements.replace(providers[name as keyof Providers], 'delegate', () => delegate)
  }
  stopBatching(SCHEDULERS, replacements)
}

/** The handle of a virtual timer, which RxJS passes back to clear it. */
class Handle {
  timer: { cancel(): void } | undefined
  cleared = false

  clear(): void {
    this.cleared = true
    this.timer?.cancel()
  }
}

/**
 * Returns a function that clears a timer. It passes handles of real timers to the previous
 * provider.
 */
function clearing(provider: Provider, name: string): (handle: unknown) => void {
  const { delegate: previous } = provider
  return (handle) => {
    if (handle instanceof Handle) return handle.clear()
    const { delegate } = provider
    provider.delegate = previous
    try {
      ;(provider as unknown as Record<string, Callback>)[name]?.(handle)
    } finally {
      provider.delegate = delegate
    }
  }
}

function delegates(time: RxTime, providers: Providers): Record<keyof Providers, unknown> {
  const once = (delayMs: number, work: () => void): Handle => {
    const handle = new Handle()
    handle.timer = time.after(delayMs, work)
    return handle
  }
  const repeatedly = (delayMs: number, work: () => void): Handle => {
    const handle = new Handle()
    const next = (): void => {
      handle.timer = time.after(delayMs, () => {
        try {
          work()
        } finally {
          // Reschedule after the work, like Node.js: RxJS clears most intervals in their first run.
          if (!handle.cleared) next()
        }
      })
    }
    next()
    return handle
  }
  const microtask = (work: () => void): Handle => {
    const handle = new Handle()
    time.microtask(() => handle.cleared || work())
    return handle
  }
  return {
    dateTimestampProvider: { now: () => time.wallMs() },
    performanceTimestampProvider: { now: () => time.nowMs() },
    timeoutProvider: {
      setTimeout: (work: Callback, ms = 0, ...args: unknown[]) => once(ms, () => work(...args)),
      clearTimeout: clearing(providers.timeoutProvider, 'clearTimeout'),
    },
    intervalProvider: {
      setInterval: (work: Callback, ms = 0, ...args: unknown[]) =>
        repeatedly(ms, args.length === 0 ? work : () => work(...args)),
      clearInterval: clearing(providers.intervalProvider, 'clearInterval'),
    },
    immediateProvider: {
      setImmediate: (work: Callback) => microtask(soleAction(ASAP) ?? work),
      clearImmediate: clearing(providers.immediateProvider, 'clearImmediate'),
    },
    animationFrameProvider: {
      requestAnimationFrame: (work: (atMs: number) => void) =>
        once(ANIMATION_FRAME_MS, soleAction(ANIMATION_FRAMES) ?? (() => work(time.nowMs()))),
      cancelAnimationFrame: clearing(providers.animationFrameProvider, 'cancelAnimationFrame'),
    },
  }
}
