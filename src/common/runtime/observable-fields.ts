/**
 * Tells the data of an Observable from its inside. The inside leads to the Subject behind a pipe,
 * and so to values that the pipe was meant to filter out: it must never be sent.
 */
import { Observable, isObservable } from 'rxjs'
import { servicesOf } from '../ports/node-services.ts'
import { unmarked } from './awaited-calls.ts'

/** The classes of RxJS are known by name, because a program may have several copies of it. */
const RXJS_CLASS =
  /^((Connectable|Grouped|Hot|Cold)?Observable|(Anonymous|Async|Behavior|Replay|WebSocket)?Subject)$/

/** In RxJS these hold objects, so a text or a number under such a name is the user's. */
const PIPE_FIELDS = ['source', 'operator']
/**
 * The fields of the subclasses in RxJS 6 and 7, each under a member that identifies the subclass. In
 * any other class, a name such as `closed` or `value` is the user's.
 */
const SUBCLASS_FIELDS: Readonly<Record<string, readonly string[]>> = {
  observers: ['observers', 'currentObservers', 'closed', 'isStopped', 'hasError', 'thrownError'],
  getValue: ['_value'],
  _hasValue: ['_value', '_hasValue', '_isComplete'],
  hasCompleted: ['hasCompleted', 'hasNext', 'value'],
  _windowTime: ['_windowTime', '_infiniteTimeWindow', '_bufferSize'],
  _timestampProvider: ['_timestampProvider', '_buffer'],
  nextTimeWindow: ['_events', 'scheduler'],
  subjectFactory: ['_subject', '_refCount', '_connection', '_isComplete'],
  multiplex: ['_config', '_socket', '_output', 'destination'],
}

/** Like `isObservable`, but reads no missing key, for which a strict proxy would throw. */
export function isObservableObject(value: unknown): value is Observable<unknown> {
  return typeof value === 'object' && value !== null && 'lift' in value && isObservable(value)
}

/** Returns the fields that a user's subclass has added; none for any other Observable. */
export function userFieldsOf(observable: Observable<unknown>): [string, unknown][] {
  const { constructor } = observable
  if (constructor === Observable || RXJS_CLASS.test(constructor?.name)) return []
  const isOfLibrary = unmarked(observable) !== observable || servicesOf(observable) !== undefined
  if (isOfLibrary) return []
  const inherited = Object.entries(SUBCLASS_FIELDS).flatMap(([member, names]) =>
    member in observable ? names : [],
  )
  const pipe = PIPE_FIELDS.filter((name) => typeof Reflect.get(observable, name) === 'object')
  const inside = new Set(['_isScalar', ...pipe, ...inherited])
  return Object.entries(observable).filter(
    ([name, value]) => !inside.has(name) && value !== undefined && typeof value !== 'function',
  )
}

/** Returns whether a value is an Observable without data to send: no `toJSON`, and no user's field. */
export function isBareObservable(value: unknown): value is Observable<unknown> {
  if (!isObservableObject(value) || typeof Reflect.get(value, 'toJSON') === 'function') return false
  return userFieldsOf(value).every(([, field]) => isObservableObject(field))
}
