/** Finds V8's heap limit for long-lived data in this thread. */
import { getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

const MIB = 1_048_576
/** The size of V8's young generation, in semi-spaces. */
const SEMI_SPACES = 3
/** The largest default size of a semi-space, which Node.js 24 uses. */
const SEMI_SPACE_MIB_MAX = 64

/**
 * Returns the size limit of V8's old generation, or undefined on Bun, which has none.
 *
 * V8 reports only the sum of the young and old generations. The young generation is under a tenth
 * of a default heap, but does not shrink when the old generation is configured to be small.
 */
export function heapLimitBytes(): number | undefined {
  if ('bun' in process.versions) return undefined
  const totalMib = getHeapStatistics().heap_size_limit / MIB
  const oldMib = flagMib('old') || (resourceLimits?.maxOldGenerationSizeMb ?? Infinity)
  const semiMib = flagMib('semi')
  // Trust the flag only if it is consistent with V8's total. It has no effect if `NODE_OPTIONS` was
  // set after the process started.
  const youngMib = totalMib - oldMib
  if (youngMib >= 0 && youngMib <= SEMI_SPACES * (semiMib || SEMI_SPACE_MIB_MAX))
    return oldMib * MIB
  const restMib = totalMib - SEMI_SPACES * semiMib
  return (restMib > 0 ? restMib : totalMib) * MIB
}

/**
 * Returns the value of the last `--max-old-space-size` or `--max-semi-space-size` flag, or 0 if
 * there is none.
 */
function flagMib(space: 'old' | 'semi'): number {
  const flags = `${process.env['NODE_OPTIONS']} ${process.execArgv.join(' ')}`
  const pattern = new RegExp(`--max[-_]${space}[-_]space[-_]size=(\\d+)`, 'g')
  return Number([...flags.matchAll(pattern)].at(-1)?.[1] ?? 0)
}
