/**
 * A shared timer for all sockets of a process. With one timer per socket, every idle peer would
 * wake the process separately.
 */
import { runtime } from '../../../common/runtime/runtime.ts'
import { callHandler } from './call-handler.ts'

interface Ticker {
  readonly listeners: Set<() => void>
  readonly timer: NodeJS.Timeout
}

/** The running tickers, by period. */
const tickers = new Map<number, Ticker>()

/**
 * Calls `onTick` every `periodMs`; the first call may come sooner. A blocked event loop gets one
 * tick, however long it was blocked.
 *
 * @returns a function that stops the calls
 */
export function everyTick(periodMs: number, onTick: () => void): () => void {
  const { listeners, timer } = tickers.get(periodMs) ?? startTicker(periodMs)
  listeners.add(onTick)
  return () => {
    if (!listeners.delete(onTick) || listeners.size > 0) return
    runtime.clearTimeout(timer)
    tickers.delete(periodMs)
  }
}

function startTicker(periodMs: number): Ticker {
  const listeners = new Set<() => void>()
  const timer = runtime.setTimeout(() => {
    timer.refresh()
    for (const listener of listeners) callHandler(listener)
  }, periodMs)
  const ticker = { listeners, timer }
  tickers.set(periodMs, ticker)
  return ticker
}
