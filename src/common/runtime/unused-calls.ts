/**
 * Warns of the calls and operators that were awaited, and that nobody has used since. Streams that
 * only observe, such as `listen` or `watch`, cause no warning.
 */
import { simulation } from '../ports/stand-ins.ts'
import { idleTimeout, systemEnvironment } from './system.ts'

const PAGE = 'docs/how-to/async-code.md'
/** Longer than the awaits between a middleware or a factory and its subscriber usually take. */
const GRACE_MS = 5_000
const PLACES_MAX = 100
/** Each suspect holds a stack. Beyond this many, a place gets only one. */
const SUSPECTS_MAX = 100
/** `firstValueFrom` would end these calls, and with them what they hold. */
const HOLDING = new Set(
  `durableLog durableState handle onOneNode publish replyWith serve serveDashboard store.lease
  store.singleton track whileLeader`.split(/\s+/),
)
/** `firstValueFrom` would cancel the rest of their work. */
const MANY_VALUED = new Set(['deliver', 'the pipe of store.withLock'])

/** The stack at a read of `then`, whose first `depth` frames are the library's. */
export interface Site {
  readonly error: Error
  readonly depth: number
}

interface Suspect {
  readonly name: string
  readonly site: Site
  /** Undefined in a simulation, which refuses real timers. */
  readonly cancelTimer: (() => void) | undefined
  readonly crowdedPlace: string | undefined
}

/** The places that have caused their warning. */
export const warnedCalls: Set<string> = new Set()
const suspects = new Map<object, Suspect>()
/** The places of the suspects beyond `SUSPECTS_MAX`. */
const crowdedPlaces = new Set<string | undefined>()

/** @param depth the library's frames between the reader and this function */
export function siteOfRead(depth: number): Site {
  return { error: new Error('awaited'), depth: depth + 1 }
}

/** Starts the time in which a call or an operator has to be used. Called from a trap's callback. */
export function suspectCall(call: object, name: string, given?: Site): void {
  if (warnedCalls.size >= PLACES_MAX || suspects.has(call)) return
  const site = given ?? siteOfRead(3)
  // Reading a stack costs ten times as much as making it, so a few suspects do without.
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

/** Warns of the suspects of a simulation that has ended, or of all. */
export function warnOfAwaitedCalls(warn = systemEnvironment.warn, isOfAll = false): void {
  for (const [call, { cancelTimer }] of suspects)
    if (isOfAll || cancelTimer === undefined) judge(call, warn)
}

/** `emitWarning` needs another tick, which `process.exit` does not allow. */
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
  // A framework looks for `then` in whatever it is given, and may subscribe much later.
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

/** Returns the frames of the reader and its callers; none if a promise has read `then` by itself. */
function framesOf({ error, depth }: Site): string[] {
  const frames = `${error.stack}`.split('\n').slice(1 + depth)
  return frames.filter((frame) => /:\d+/.test(frame) && !/[( ]node:/.test(frame))
}

function placeOf(name: string, frames: readonly string[]): string {
  return `${name} ${frames[0]}`
}
