/** Deals with the state that packages for ids keep in their modules, and so from run to run. */
import { crc32 } from 'node:zlib'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Below } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'
import { loadedTooEarly } from '../time/saved-references.ts'

/** A shorter buffer is filled anew for each id. */
const POOL_BYTES_MIN = 128
/** These refill their pool if its `length` is too small. */
const MEASURE_THEIR_POOL = new Set(['nanoid', 'uuid'])

/** Names the run and the process that draws now; '' outside a run. */
let drawer = (): string => ''
let runs = 0
const filledBy = new WeakMap<object, string>()
/** The pools of other packages: the checksum of their bytes, and of those from before this run. */
const pools = new WeakMap<object, { run: number; sum: number; inherited: number | undefined }>()
const drawing = new Set<string>()

/** The packages that may be why a seed gives another trace. */
export const suspectPackages = {
  clear: (): void => drawing.clear(),
  /** Returns a line for each remedy. */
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

/** Call it for a buffer that is filled outside any run: no run may use its bytes. */
export function onFilledOutside(buffer: unknown, below: Below): void {
  const name = packageOf(callerFile(below)) ?? ''
  if (name === 'nanoid') reserveTextPool(() => undefined)
  if (isPool(buffer) && MEASURE_THEIR_POOL.has(name)) reserve(buffer)
}

/** The packages of one run. */
export class PackageState {
  readonly #run = ++runs
  /** By the sequence that has seeded it. */
  readonly #poolSequences = new Map<Random, Random>()
  #hasResetClock = false

  /** @param ownerName names the current process */
  constructor(replacements: Replacements, ownerName: () => string) {
    drawer = () => `${this.#run} ${ownerName()}`
    replacements.onRestore(() => (drawer = () => ''))
  }

  /**
   * Returns the sequence for a draw. The size of nanoid's pool depends on earlier runs, so each pool
   * has a sequence of its own, which `sequence` seeds.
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
   * Call it after each draw.
   *
   * @returns an error if a package's pool now has the bytes that it brought into the run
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
   * Returns what `Date.now` is to give a caller. uuid's v7 ignores any time that is not later than the
   * last one it saw, and that may be of an earlier run. So its first comparison in a run is told that
   * this time is later.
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

/** Makes a pool look empty to every other process and run, and to the program after the run. */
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
 * nanoid 6 turns the bytes that it has just drawn into a string, which is its pool. It gets a stand-in
 * that looks empty in every run, and afterwards if a run has filled it.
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
