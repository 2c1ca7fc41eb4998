/** The random sources and clocks of Node.js that only an async simulation provides. */
import { crc32 } from 'node:zlib'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import { isOwn } from '../time/call-site.ts'
import type { Replacements } from '../time/replacements.ts'
import { type Target, forwardTo } from '../time/saved-references.ts'
import { PackageState, callerFile, packageOf } from './package-state.ts'

/**
 * What `performance.now()` returns at time 0. A real clock is never 0, and packages treat 0 as
 * unset. The value is too small to affect differences.
 */
const FIRST_READING_MS = Number.EPSILON ** 2
const HRTIME_ORIGIN_NS = 1_000_000_000n

type Draw = (random: Random, ...args: never[]) => unknown
type Done = (error: null, value: unknown) => void

/**
 * Replaces `Math.random` and the random functions of `crypto` with seeded ones.
 *
 * Each pair of process and calling file has its own sequence. So a package that keeps pregenerated
 * numbers between runs, as one in NestJS does, cannot shift the numbers of other files.
 * @param ownerName returns a key for the seed and the current process
 */
export function seedRandomSources(
  replacements: Replacements,
  ownerName: () => string,
  fail: (error: Error) => void,
): void {
  const sequences = new Map<string, Random>()
  /** How many files of each name have drawn numbers, such as two `index` files in different folders. */
  const namesakes = new Map<string, number>()
  const sequenceOf = (file: string): Random => {
    // Use one sequence for all of this library, because its bundled files may change.
    const key = `${ownerName()} ${isOwn(file) ? '' : file}`
    const known = sequences.get(key)
    if (known !== undefined) return known
    const name = `${ownerName()} ${nameOf(file)}`
    const earlier = namesakes.get(name) ?? 0
    const sequence = seededRandom(crc32(name, earlier))
    namesakes.set(name, earlier + 1)
    sequences.set(key, sequence)
    return sequence
  }
  const packages = new PackageState(replacements, ownerName)
  const replace = (object: object, key: string, target: Target): void => {
    const replaced = (...args: unknown[]): unknown => target(args, replaced)
    replacements.replace(object, key, () => replaced)
    forwardTo(replacements, key, target)
  }
  const seeded = (object: object, key: string, draw: Draw): void =>
    replace(object, key, (args, below) => {
      const file = callerFile(below)
      // Never treat an argument of `Math.random` as a callback: it may be passed to `map` or
      // `then`.
      const done =
        object !== Math && typeof args.at(-1) === 'function' ? (args.pop() as Done) : undefined
      const value = draw(packages.sequenceFor(file, sequenceOf(file)), ...(args as never[]))
      const error = packages.onDrawn(file, value)
      if (error !== undefined) throw (fail(error), error)
      return done === undefined ? value : process.nextTick(done, null, value)
    })
  const { now } = Date
  replace(Date, 'now', (_, below) => packages.timeFor(now(), below))
  const crypto = process.getBuiltinModule('node:crypto')
  const webCrypto = Object.getPrototypeOf(globalThis.crypto) as object
  seeded(Math, 'random', (random) => random())
  for (const object of [crypto, webCrypto]) seeded(object, 'randomUUID', uuid)
  seeded(webCrypto, 'getRandomValues', fill)
  for (const key of ['randomFill', 'randomFillSync']) seeded(crypto, key, fill)
  seeded(crypto, 'randomBytes', (random, size: number) => fill(random, Buffer.alloc(size)))
  seeded(crypto, 'randomInt', integer)
}

function fill<Target extends ArrayBufferView | ArrayBuffer>(
  random: Random,
  target: Target,
  offset = 0,
  size = Infinity,
): Target {
  const view: ArrayBufferView = ArrayBuffer.isView(target) ? target : new Uint8Array(target)
  const unit = (view as Partial<Uint8Array>).BYTES_PER_ELEMENT ?? 1
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  const end = Math.min(bytes.length, (offset + size) * unit)
  for (let at = offset * unit; at < end; at++) bytes[at] = random() * 256
  return target
}

function uuid(random: Random): string {
  const digit = (): string => Math.floor(random() * 16).toString(16)
  return '########-####-4###-8###-############'.replaceAll('#', digit)
}

function integer(random: Random, first: number, second?: number): number {
  const [min, max] = second === undefined ? [0, first] : [first, second]
  if (!(Number.isSafeInteger(min) && Number.isSafeInteger(max) && min < max))
    throw invalidArgument('randomInt', [
      `expected integers with min less than max, got ${min} and ${max}`,
    ])
  return min + Math.floor(random() * (max - min))
}

/** Returns a file's package and name. Its folder and extension differ between builds. */
function nameOf(file: string): string {
  if (isOwn(file)) return 'rx-cluster'
  const name = /([^/\\.]*)[^/\\]*$/.exec(file)?.[1] ?? ''
  return `${packageOf(file)?.replace('\\', '/') ?? ''}${name}`
}

/** Replaces `performance.now`, `process.hrtime`, `process.uptime` and `AbortSignal.timeout`. */
export function useProcessClocks(
  replacements: Replacements,
  nowMs: () => number,
  uptimeMs: () => number,
): void {
  const bigint = (): bigint => HRTIME_ORIGIN_NS + BigInt(Math.round(nowMs() * 1e6))
  const hrtime = ([seconds, nanos]: readonly [number, number] = [0, 0]): number[] => {
    const elapsed = bigint() - BigInt(seconds) * 1_000_000_000n - BigInt(nanos)
    return [Number(elapsed / 1_000_000_000n), Number(elapsed % 1_000_000_000n)]
  }
  replacements.replace(performance, 'now', () => () => nowMs() || FIRST_READING_MS)
  replacements.replace(process, 'hrtime', () => Object.assign(hrtime, { bigint }))
  replacements.replace(process, 'uptime', () => () => uptimeMs() / 1_000)
  replacements.replace(AbortSignal, 'timeout', () => abortAfter)
}

/** The real `AbortSignal.timeout`, used to throw Node.js's own error for an invalid delay. */
const realTimeout = AbortSignal.timeout.bind(AbortSignal)

/**
 * Replaces `AbortSignal.timeout`. Node.js retains a real timeout signal until it aborts, and the
 * signal's listeners would keep the whole simulation in memory.
 */
function abortAfter(ms: number): AbortSignal {
  if (!(Number.isInteger(ms) && ms >= 0 && ms < 2 ** 32)) return realTimeout(ms)
  const controller = new AbortController()
  const text = 'The operation was aborted due to timeout'
  setTimeout(() => controller.abort(new DOMException(text, 'TimeoutError')), ms)
  return controller.signal
}
