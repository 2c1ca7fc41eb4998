/**
 * Handles the module-level state of id generators such as nanoid and uuid, which would leak between
 * runs.
 */
import { crc32 } from 'node:zlib'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Below } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'
import { loadedTooEarly } from '../time/saved-references.ts'

/**
 * The minimum size of a buffer that counts as a pool of random bytes. Smaller ones are refilled for
 * each id.
 */
const POOL_BYTES_MIN = 128
/** The packages that refill their pool of random bytes when its `length` is too small. */
const MEASURE_THEIR_POOL = new Set(['nanoid', 'uuid'])

/** Returns a key for the current run and process, or `''` outside a run. */
let drawer = (): string => ''
let runs = 0
const filledBy = new WeakMap<object, string>()
/**
 * Tracks the random pools of packages other than nanoid and uuid. `sum` is the checksum of a pool's
 * current bytes, and `inherited` is its checksum before this run.
 */
const pools = new WeakMap<object, { run: number; sum: number; inherited: number | undefined }>()
const drawing = new Set<string>()

/** The packages that may be the reason why the same seed produced two different traces. */
export const suspectPackages = {
  clear: (): void => drawing.clear(),
  /** Returns one line of advice per possible fix. */
  advice(): readonly string[] {
    const early = loadedTooEarly.size > 0 ? [...loadedTooEarly].join(', ') : undefined
    const lines = [
      early === undefined
        ? 'Import rx-cluster/testing before the packages that make ids or random numbers.'
        : `${early} loaded before rx-cluster/testing, and kept the real random sources: import ` +
          'rx-cluster/testing first.',
    ]
    if (drawing.size === 0) return lines
    const found = `These packages drew random numbers: ${[...drawing].join(', ')}.`
    return [...lines, `${found} If one keeps a pool or a counter, ${REMEDY}.`]
  },
}

const REMEDY =
  'create its generator in the protocol, or let the test pass crypto.randomUUID in its place'

/** Returns the file of the function that has called `below`. */
export function callerFile(below: Below): string {
  const { prepareStackTrace, stackTraceLimit } = Error
  Error.prepareStackTrace = (_, [site]) => site?.getFileName() ?? ''
  Error.stackTraceLimit = 1
  const captured = { stack: '' }
  Error.captureStackTrace(captured, below)
  const file = captured.stack
  Error.prepareStackTrace = prepareStackTrace
  Error.stackTraceLimit = stackTraceLimit
  return file
}

/** Returns the package that a path or a line of a stack is in. */
export function packageOf(file: string): string | undefined {
  return /.*node_modules[/\\]((?:@[^/\\]+[/\\])?[^/\\]+)/.exec(file)?.[1]
}

/**
 * Called when a buffer is filled with real random bytes outside an async run. If it is the pool of
 * nanoid or uuid, keeps runs from using those bytes.
 */
export function onFilledOutside(buffer: unknown, below: Below): void {
  const name = packageOf(callerFile(below)) ?? ''
  if (name === 'nanoid') reserveTextPool(() => undefined)
  if (isPool(buffer) && MEASURE_THEIR_POOL.has(name)) reserve(buffer)
}

/** Isolates the random pools and clocks of id packages for one run. */
export class PackageState {
  readonly #run = ++runs
  /** The random sequence for nanoid's current pool, keyed by the sequence that seeded it. */
  readonly #poolSequences = new Map<Random, Random>()
  #hasResetClock = false

  /** @param ownerName returns a name for the current process */
  constructor(replacements: Replacements, ownerName: () => string) {
    drawer = () => `${this.#run} ${ownerName()}`
    replacements.onRestore(() => (drawer = () => ''))
  }

  /**
   * Returns the random sequence for a call from `file`. The size of nanoid's pool depends on
   * earlier runs, so each of its pools gets a separate sequence, seeded from `sequence`.
   */
  sequenceFor(file: string, sequence: Random): Random {
    if (packageOf(file) !== 'nanoid') return sequence
    const own =
      this.#poolSequences.get(sequence) ?? seededRandom(sequence() * 2 ** 32 + sequence() * 2 ** 52)
    this.#poolSequences.set(sequence, own)
    reserveTextPool(() => this.#poolSequences.delete(sequence))
    return own
  }

  /**
   * Records that `file` has drawn the random `value`. Call it after each draw.
   * @returns an error if a package's pool was refilled with the same bytes that it had before this
   *   run
   */
  onDrawn(file: string, value: unknown): Error | undefined {
    const name = packageOf(file)
    if (name === undefined || name === 'rx-cluster') return undefined
    drawing.add(name)
    if (!isPool(value)) return undefined
    if (MEASURE_THEIR_POOL.has(name)) return reserve(value)
    const before = pools.get(value)
    const inherited = before?.run === this.#run ? before.inherited : before?.sum
    const sum = crc32(value)
    pools.set(value, { run: this.#run, sum, inherited })
    if (sum !== inherited) return undefined
    const what = `${name} would repeat ids, because it keeps random bytes`
    return nondeterminismError(what, 'from an earlier run', REMEDY)
  }

  /**
   * Returns the result of `Date.now` for a caller. uuid's v7 ignores any time that is not later
   * than the last one it saw, possibly in an earlier run. So its first call in a run gets an object
   * that compares as `Infinity` once.
   */
  timeFor(nowMs: number, below: Below): number {
    if (this.#hasResetClock || !/[/\\]uuid[/\\].*v7\.js$/.test(callerFile(below))) return nowMs
    this.#hasResetClock = true
    let reads = 0
    return { valueOf: () => (reads++ === 0 ? Infinity : nowMs) } as number
  }
}

function isPool(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && value.byteLength >= POOL_BYTES_MIN
}

/**
 * Reserves a pool for the current process and run, or for the code outside any run. To all other
 * code, its `length` is 0.
 */
function reserve(pool: Uint8Array): undefined {
  if (!filledBy.has(pool)) {
    const { length } = pool
    const get = (): number => (filledBy.get(pool) === drawer() ? length : 0)
    Object.defineProperty(pool, 'length', { get, configurable: true })
  }
  filledBy.set(pool, drawer())
}

let onTextPool: (() => void) | undefined

/**
 * Intercepts the next `Buffer.toString`, by which nanoid 6 turns fresh random bytes into a string
 * pool. nanoid gets a substitute whose `length` is 0 during any run, and also afterwards if a run
 * filled it.
 */
function reserveTextPool(onReserved: () => void): void {
  const isArmed = onTextPool !== undefined
  onTextPool = onReserved
  if (isArmed) return
  const prototype = Buffer.prototype as { toString: (this: Buffer, ...args: unknown[]) => unknown }
  const { toString } = prototype
  prototype.toString = function once(...args) {
    const notify = onTextPool
    prototype.toString = toString
    onTextPool = undefined
    const text = toString.apply(this, args) as string
    if (packageOf(callerFile(once)) !== 'nanoid') return text
    notify?.()
    const isReal = drawer() === ''
    return {
      substring: (from: number, to: number) => text.slice(from, to),
      get length() {
        return isReal && drawer() === '' ? text.length : 0
      },
    }
  }
}
