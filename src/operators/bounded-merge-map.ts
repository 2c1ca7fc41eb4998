/** The operator `boundedMergeMap`. */
import {
  defer,
  finalize,
  from,
  ignoreElements,
  merge,
  mergeMap,
  Observable,
  Subject,
  tap,
} from 'rxjs'
import type { ObservableInput, ObservedValueOf, OperatorFunction, Unsubscribable } from 'rxjs'
import { RingQueue } from '../common/base/ring-queue.ts'
import {
  A_FUNCTION,
  A_SINK,
  checkArgument,
  checkOptions,
  countFrom,
  integerFrom,
} from '../common/model/check-arguments.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import { type Sink, emitTo } from '../common/handlers/sink.ts'
import { AN_OVERFLOW } from '../common/handlers/service-rules.ts'
import { type Context, contextForOneRun } from '../common/runtime/subscriber-context.ts'
import { servicesBehind } from '../common/ports/node-services.ts'
import { FinishAtClose } from './internal/finish-at-close.ts'

const OPTIONS = {
  required: { bufSize: integerFrom({ min: 0 }) },
  optional: {
    concurrency: countFrom({ min: 1 }),
    overflow: AN_OVERFLOW,
    dropped: A_SINK,
  },
}

/** A source that can be paused, such as a node. */
export interface Pausable {
  /** Pauses the source until the result is unsubscribed. */
  pause(): Unsubscribable
}

/** Options for `boundedMergeMap`. */
export interface BoundedMergeMapOptions<T> {
  /** How many values can wait in the queue: a non-negative integer. */
  readonly bufSize: number
  /** How many inner Observables run at once: an integer of at least 1, or Infinity. Default: 1. */
  readonly concurrency?: number | undefined
  /**
   * What happens if a value arrives while the queue is full. Default: `error`.
   *
   * - `drop-oldest`: drops the value that has waited longest
   * - `drop-newest`: drops the new value
   * - `error`: the result errors with `BUFFER_FULL`
   * - `{ pause: node }`: pauses the node when the queue is full, and resumes it when the queue is
   *   half empty. If a value still arrives at a full queue, the result errors with `BUFFER_FULL`.
   *   The node's `close()` waits until the queue is empty, for up to `closeTimeoutMs`. If values
   *   keep queueing up meanwhile, the whole inbox stays paused, and their senders keep the rest
   */
  readonly overflow?:
    'drop-oldest' | 'drop-newest' | 'error' | { readonly pause: Pausable } | undefined
  /** Receives each dropped value. */
  readonly dropped?: Sink<T> | undefined
}

/**
 * Maps each value to an inner Observable, and holds waiting values in a bounded queue.
 *
 * ```ts usage
 * const options = { bufSize: 100, overflow: { pause: node } }
 * node.inbox
 *   .pipe(boundedMergeMap(({ msg }) => save(msg).catch(console.error), options))
 *   .subscribe()
 * ```
 *
 * ```marbles
 * # only one value can wait while a runs, so c replaces b
 * boundedMergeMap 1 drop-oldest concurrency=1 work=5ms
 * source  -abc---|
 * ----
 * result  ------a----(c|)
 * dropped ---b---
 * ```
 *
 * This is `mergeMap` with limits: up to `concurrency` inner Observables run, and up to `bufSize`
 * values wait. After the source completes, the queued values still run, and then the result
 * completes. An error from the source or an inner Observable passes through immediately and
 * discards the queue, so catch a job's errors inside `project`. A paused source is resumed when the
 * subscription ends. Each subscription has its own queue.
 *
 * @param project returns the inner Observable, a promise or an array. Its second argument is a
 *   zero-based index, in the order in which values start
 * @param options the queue size, the concurrency and the overflow policy
 */
export function boundedMergeMap<T, O extends ObservableInput<unknown>>(
  project: (value: T, index: number) => O,
  options: BoundedMergeMapOptions<T>,
): OperatorFunction<T, ObservedValueOf<O>> {
  checkArgument('boundedMergeMap', 'project', project, A_FUNCTION)
  checkOptions('boundedMergeMap', options, OPTIONS)
  const { bufSize, concurrency = 1, overflow = 'error', dropped } = options
  return (source) =>
    defer(() => {
      // Queue each value with the async context in which it arrived, so that it does not start in
      // the previous value's context.
      const queue = new RingQueue<readonly [T, Context]>()
      const started = new Subject<T>()
      let active = 0
      // The number of active jobs that are being torn down. They no longer count towards the
      // buffer's limit, but the next job waits for them.
      let ending = 0
      let sourceCompleted = false
      let starting = false
      let takenInClose = 0
      let pause: Unsubscribable | undefined
      const node = typeof overflow === 'string' ? undefined : servicesBehind(overflow.pause)
      const atClose = node && new FinishAtClose(node, () => active + queue.length)

      const freeSlots = (): number => bufSize + concurrency - active + ending - queue.length
      const resumeSource = (): void => {
        const current = pause
        pause = undefined
        current?.unsubscribe()
      }
      const updatePause = (): void => {
        if (typeof overflow === 'string' || sourceCompleted || !started.observed) return
        // A closing node stays paused once the queue is full, or has taken `bufSize` more values.
        // Otherwise, steady traffic would keep the queue from emptying before the deadline.
        const isClosing = atClose?.isClosing === true
        const hasEnough = isClosing && takenInClose >= bufSize && queue.length > 0
        if (freeSlots() <= 0 || hasEnough) pause ??= overflow.pause.pause()
        else if (freeSlots() >= bufSize / 2 && !isClosing) resumeSource()
      }
      // Start jobs in a loop with a re-entrancy guard, because a job that completes synchronously
      // calls this function again.
      const startQueued = (): void => {
        if (starting) return
        starting = true
        while (active < concurrency && queue.length > 0) {
          active += 1
          const [value, context] = queue.shift() as [T, Context]
          context.runInAsyncScope(() => started.next(value))
        }
        starting = false
        if (sourceCompleted && queue.length === 0) started.complete()
        updatePause()
        if (started.observed) atClose?.update()
      }
      const enqueue = (value: T): void => {
        if (atClose?.isClosing === true) takenInClose += 1
        if (freeSlots() > 0) queue.push([value, contextForOneRun()])
        else if (overflow === 'drop-newest') emitTo(dropped, value)
        else if (overflow === 'drop-oldest') {
          queue.push([value, contextForOneRun()])
          const [oldest, context] = queue.shift() as [T, Context]
          context.runInAsyncScope(() => emitTo(dropped, oldest))
        } else {
          throw new ClusterError(
            'BUFFER_FULL',
            `boundedMergeMap: the buffer is full (bufSize is ${bufSize}): raise bufSize or ` +
              'concurrency, or drop values',
          )
        }
        startQueued()
      }
      const onInnerEnding = (): void => {
        ending += 1
      }
      // Start the next value only after the finished job's teardown has run, as `mergeMap` does.
      const onInnerEnded = (): void => {
        // Start nothing more after an error or an unsubscription, when `started` has no subscriber.
        if (!started.observed) return
        ending -= 1
        active -= 1
        startQueued()
      }
      const run = (value: T, index: number): Observable<ObservedValueOf<O>> => {
        const job = from(project(value, index))
        // Add one teardown before the job's own and one after it. Teardowns run in the order in
        // which they were added.
        return new Observable((subscriber) => {
          subscriber.add(onInnerEnding)
          try {
            job.subscribe(subscriber)
          } finally {
            // Use `finally`, because a synchronous job's teardown runs inside `subscribe`, and may
            // throw.
            subscriber.add(onInnerEnded)
          }
        })
      }
      const onSourceComplete = (): void => {
        sourceCompleted = true
        startQueued()
      }
      const queueing = source.pipe(
        tap({ next: enqueue, complete: onSourceComplete }),
        ignoreElements(),
        // End the pause only after unsubscribing. Otherwise the source would deliver its backlog to
        // this closing subscription, where it would be lost.
        finalize(resumeSource),
      )
      return merge(started.pipe(mergeMap(run)), queueing).pipe(finalize(() => atClose?.end()))
    })
}
