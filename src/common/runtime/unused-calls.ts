/**
 * Warns about Observables and operators that were awaited, but then never subscribed to or used.
 * Read-only streams, such as `listen` or `watch`, cause no warning.
 */
import { simulation } from '../ports/stand-ins.ts'
import { idleTimeout, systemEnvironment } from './system.ts'

const PAGE = 'docs/start/essentials.md#await-a-call'
/**
 * How long an awaited call may stay unsubscribed before the warning. A middleware or an async
 * factory usually passes it on much sooner.
 */
const GRACE_MS = 5_000
const PLACES_MAX = 100
/**
 * Limits the memory for awaited calls that are being watched, since each holds a stack trace.
 * Beyond this number, only one is watched per call site.
 */
const SUSPECTS_MAX = 100
/**
 * The calls that hold something for as long as they are subscribed. The warning must not suggest
 * `firstValueFrom` for them, because it would unsubscribe.
 */
const HOLDING = new Set(
  `durableLog durableState handle onOneNode publish replyWith serve serveDashboard store.lease
  store.singleton track whileLeader`.split(/\s+/),
)
/**
 * The calls that emit several values. The warning suggests `lastValueFrom` for them, because
 * `firstValueFrom` would cancel the rest of their work.
 */
const MANY_VALUED = new Set(['the pipe of deliver', 'the pipe of store.withLock'])

/**
 * The stack trace of the code that awaited a call. Its first `depth` frames are inside the library.
 */
export interface Site {
  readonly error: Error
  readonly depth: number
}

interface Suspect {
  readonly name: string
  readonly site: Site
  /** Cancels the timer of the warning. Undefined in a simulation, which forbids real timers. */
  readonly cancelTimer: (() => void) | undefined
  readonly crowdedPlace: string | undefined
}

/** The call sites that have already caused a warning. */
export const warnedCalls: Set<string> = new Set()
const suspects = new Map<object, Suspect>()
/** The call sites of the calls that are watched beyond `SUSPECTS_MAX`. */
const crowdedPlaces = new Set<string | undefined>()

/**
 * Captures the stack trace of the code that is reading `then`.
 * @param depth the number of library frames between that code and this function
 */
export function siteOfRead(depth: number): Site {
  return { error: new Error('awaited'), depth: depth + 1 }
}

/**
 * Starts the grace period within which an awaited call or operator must be used. Without `given`,
 * it must be called from the callback of the proxy trap that detects a read of `then`.
 */
export function suspectCall(call: object, name: string, given?: Site): void {
  if (warnedCalls.size >= PLACES_MAX || suspects.has(call)) return
  const site = given ?? siteOfRead(3)
  // Format the stack trace only when many calls are watched, because that costs ten times as much
  // as capturing it.
  const crowdedPlace = suspects.size < SUSPECTS_MAX ? undefined : placeOf(name, framesOf(site))
  if (crowdedPlace !== undefined) {
    if (warnedCalls.has(crowdedPlace) || crowdedPlaces.has(crowdedPlace)) return
    crowdedPlaces.add(crowdedPlace)
  }
  const cancelTimer =
    simulation.standIns === undefined
      ? idleTimeout(() => judge(call, systemEnvironment.warn), GRACE_MS)
      : undefined
  if (suspects.size === 0) process.on('exit', warnAtExit)
  suspects.set(call, { name, site, cancelTimer, crowdedPlace })
}

export function excuseCall(call: object): void {
  const suspect = suspects.size > 0 ? suspects.get(call) : undefined
  if (suspect === undefined) return
  suspect.cancelTimer?.()
  crowdedPlaces.delete(suspect.crowdedPlace)
  suspects.delete(call)
  if (suspects.size === 0) process.off('exit', warnAtExit)
}

/**
 * Warns now about the awaited but unused calls of a simulation that has ended. With `isOfAll`, it
 * includes those outside simulations.
 */
export function warnOfAwaitedCalls(warn = systemEnvironment.warn, isOfAll = false): void {
  for (const [call, { cancelTimer }] of suspects)
    if (isOfAll || cancelTimer === undefined) judge(call, warn)
}

/**
 * Emits the pending warnings synchronously at exit. `emitWarning` would wait for a tick, which
 * never comes after `process.exit`.
 */
function warnAtExit(): void {
  const emit = (message: string): void =>
    void process.emit('warning', Object.assign(new Error(message), { name: 'ClusterWarning' }))
  warnOfAwaitedCalls(emit, true)
}

function judge(call: object, warn: ((message: string) => void) | undefined): void {
  const { name, site } = suspects.get(call) as Suspect
  excuseCall(call)
  const frames = framesOf(site)
  const place = placeOf(name, frames)
  // Do not warn if a framework read `then`: frameworks check every value for it, and may subscribe
  // much later.
  const isFramework = frames[0]?.includes('node_modules') === true
  if (isFramework || warnedCalls.has(place) || warnedCalls.size >= PLACES_MAX) return
  warnedCalls.add(place)
  const problem =
    typeof call === 'function'
      ? 'it is an operator, so it has done nothing: use it in pipe(…), and subscribe'
      : `nobody has subscribed to it, so it has not run: ${adviceFor(name)}`
  const own = frames.filter((frame) => !frame.includes('node_modules')).slice(0, 3)
  const text = `${name} was awaited or returned from an async function, but ${problem}. See ${PAGE}`
  warn?.([text, ...own].join('\n'))
}

function adviceFor(name: string): string {
  if (name === 'store.lock')
    return 'use withLock(…), or subscribe() for as long as you need the lock'
  if (HOLDING.has(name)) return 'use subscribe(), and stay subscribed for as long as you need it'
  return `use ${MANY_VALUED.has(name) ? 'lastValueFrom' : 'firstValueFrom'}(…) or subscribe()`
}

/**
 * Returns the stack frames of the code that read `then`. The list is empty if the promise machinery
 * read it with no user code on the stack.
 */
function framesOf({ error, depth }: Site): string[] {
  const frames = `${error.stack}`.split('\n').slice(1 + depth)
  return frames.filter((frame) => /:\d+/.test(frame) && !/[( ]node:/.test(frame))
}

function placeOf(name: string, frames: readonly string[]): string {
  return `${name} ${frames[0]}`
}
