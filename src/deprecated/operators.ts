/** Deprecated operator names and signatures, kept for backward compatibility. */
import type {
  GroupedObservable,
  Observable,
  ObservableInput,
  Observer,
  OperatorFunction,
  SchedulerLike,
} from 'rxjs'
import { AN_OBJECT, checkArgument, withMethods } from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import { type Pausable, boundedMergeMap } from '../operators/bounded-merge-map.ts'
import { type RejectedMessage, decodeMessage } from '../operators/decode-message.ts'
import {
  type FailureDetectorOptions,
  type Suspicion,
  detectFailures,
} from '../operators/detect-failures.ts'
import { groupByPeer } from '../operators/group-by-peer.ts'
import type { Decoder } from '../common/ports/schema.ts'

/** @deprecated Use `overflow: { pause: node }`. */
export interface PushBack {
  readonly pausable: Pausable | { pause(): () => void }
}

/** @deprecated Use `BoundedMergeMapOptions`. */
export interface BoundedOptions<T> {
  readonly concurrency?: number | undefined
  readonly overflow?: 'drop-oldest' | 'drop-newest' | 'error' | PushBack | undefined
  readonly dropped?: Pick<Observer<T>, 'next'> | undefined
}

/** @deprecated Use `overflow: { pause: node }` with `boundedMergeMap`. */
export function pause(pausable: PushBack['pausable']): PushBack {
  return { pausable }
}

/** @deprecated Use `boundedMergeMap(project, { bufSize })`. */
export function bounded<T, R>(
  bufSize: number,
  project: (value: T, index: number) => ObservableInput<R>,
  options: BoundedOptions<T> = {},
): OperatorFunction<T, R> {
  checkArgument('bounded', 'options', options, AN_OBJECT)
  const { concurrency, dropped, overflow: given } = options
  const overflow = typeof given === 'object' ? { pause: pausableOf(given) } : given
  return boundedMergeMap(project, { bufSize, concurrency, dropped, overflow })
}

function pausableOf(overflow: PushBack): Pausable {
  const pausable = overflow?.pausable
  checkArgument('bounded', 'overflow', pausable, withMethods('pause(node)', 'pause'))
  return {
    pause: () => {
      const paused = pausable.pause()
      return typeof paused === 'function' ? { unsubscribe: paused } : paused
    },
  }
}

/** @deprecated Use `groupByPeer`. */
export function byPeer<T>(
  peers: Observable<Peers>,
): OperatorFunction<Envelope<T>, GroupedObservable<Pid, Envelope<T>>> {
  return groupByPeer(peers)
}

/** @deprecated Use `decodeMessage(schema, { rejected })`. */
export function ofType<A>(
  decoder: Decoder<A>,
  rejects?: Pick<Observer<RejectedMessage>, 'next'>,
): OperatorFunction<Envelope, Envelope<A>> {
  return decodeMessage(decoder, { rejected: rejects })
}

/** @deprecated Use `detectFailures({ scheduler })`. */
export function suspect(
  options?: FailureDetectorOptions,
  scheduler?: SchedulerLike,
): OperatorFunction<Pick<Envelope, 'pid'>, Suspicion> {
  return detectFailures({ scheduler, ...options })
}
