/** The function `createValve`. */
/// <reference lib="esnext.disposable" preserve="true" />
import { Subscription } from 'rxjs'

/** Pauses the streams that use it as their `valve` option. */
export interface Valve {
  readonly isPaused: boolean
  /**
   * Pauses the streams until the result is unsubscribed or disposed. If there are several pauses,
   * the streams resume after all of them have ended.
   */
  pause(): Subscription & Disposable
}

/** The implementation of `Valve`, which also tracks the paused streams. */
export class OpenValve implements Valve {
  /** The callbacks of the paused streams. Each is called once, when the valve opens. */
  readonly waiting = new Set<() => void>()
  #pauses = 0

  get isPaused(): boolean {
    return this.#pauses > 0
  }

  pause(): Subscription & Disposable {
    this.hold()
    const paused = new Subscription(() => this.release())
    return Object.assign(paused, { [Symbol.dispose]: () => paused.unsubscribe() })
  }

  hold(): void {
    this.#pauses++
  }

  release(): void {
    this.#pauses--
    // A stream that pauses again moves to the end of the set, so that all streams resume in turn.
    for (const resume of this.waiting) {
      if (this.isPaused) return
      this.waiting.delete(resume)
      resume()
    }
  }
}

/**
 * Creates a valve, which carries backpressure from slow work to a remote stream. Without one, a
 * value counts as consumed once it is emitted, and `concatMap` would buffer without bound.
 *
 *     const valve = createValve()
 *     observe(node, 2, Rows, 'users', { valve })
 *       .pipe(boundedMergeMap(save, { bufSize: 100, overflow: { pause: valve } }))
 *       .subscribe({ error: console.error })
 */
export function createValve(): Valve {
  return new OpenValve()
}
