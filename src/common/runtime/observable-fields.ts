/**
 * Separates the user's data fields on an Observable from RxJS's internal fields. Internal fields
 * must never be sent, because they lead to the Subject behind a pipe, and so to values that the
 * pipe was meant to filter out.
 */
import { Observable, isObservable } from 'rxjs'
import { servicesOf } from '../ports/node-services.ts'
import { unmarked } from './awaited-calls.ts'

/**
 * Matches the class names of RxJS. Names are compared instead of classes, because a program may
 * have several copies of RxJS.
 */
const RXJS_CLASS =
  /^((Connectable|Grouped|Hot|Cold)?Observable|(Anonymous|Async|Behavior|Replay|WebSocket)?Subject)$/

/**
 * The internal fields of a piped Observable. RxJS stores objects in them, so a string or a number
 * under such a name belongs to the user.
 */
const PIPE_FIELDS = ['source', 'operator']
/**
 * The internal fields of the Observable subclasses in RxJS 6 and 7, keyed by a member that
 * identifies the subclass. In any other class, a field such as `closed` or `value` belongs to the
 * user.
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

/**
 * Like `isObservable`, but never reads a missing property, which would make a strict proxy throw.
 */
export function isObservableObject(value: unknown): value is Observable<unknown> {
  return typeof value === 'object' && value !== null && 'lift' in value && isObservable(value)
}

/**
 * Returns the data fields that a user's subclass of Observable has added. The result is empty for
 * any other Observable.
 */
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

/**
 * Returns whether a value is an Observable with no data to send, because it has neither `toJSON`
 * nor user-defined data fields.
 */
export function isBareObservable(value: unknown): value is Observable<unknown> {
  if (!isObservableObject(value) || typeof Reflect.get(value, 'toJSON') === 'function') return false
  return userFieldsOf(value).every(([, field]) => isObservableObject(field))
}
