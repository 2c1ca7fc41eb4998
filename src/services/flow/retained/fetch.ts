/** The stream by which a node fetches retained entries, and the presence of the nodes that have any. */
import { isBytes } from '../../../common/base/built-ins.ts'
import { isCount } from '../../../common/base/fields.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import { type Pid, isPid } from '../../../common/model/pid.ts'
import type { TypeGuard } from '../../../common/ports/schema.ts'
import type { PresenceDefinition, StreamDefinition } from '../definitions.ts'
import { fnv1a } from '../streams/key-owner.ts'
import { A_PATTERN } from '../topics/subjects.ts'
import type { Entry } from './entry.ts'

const BUCKETS_MAX = 64
/** The bytes that a fetched entry needs in addition to its cell. */
export const FETCHED_EXTRA_BYTES = 96

/**
 * `sums` describes what the caller has, so that equal parts are not sent. `more` has further
 * patterns, separated by spaces, which a node of 0.5.0 ignores.
 */
export type Question = readonly [
  topic: string,
  pattern: string,
  sums: readonly number[],
  more?: string,
]
/**
 * The first value of an answer is its head, which has the provider's clock and no cell. A head with a
 * `version`, as in `KEEPERS`, tells that `more` was understood. The other values are entries.
 */
export type Fetched = readonly [
  Pid,
  Incarnation,
  ageMsOrClock: number,
  cell?: Uint8Array | undefined,
  version?: number,
]

/** The key is a topic. The value is a version, which grows when its node may have entries that others lack. */
export const KEEPERS: PresenceDefinition<TypeGuard<number>> = {
  kind: 'presence',
  name: 'rx-cluster/retained',
  value: isCount,
}

/** A snapshot of the subjects that match some patterns. */
export const FETCH: StreamDefinition<TypeGuard<Question>, TypeGuard<Fetched>> = {
  kind: 'stream',
  name: 'rx-cluster/retained',
  request: (value): value is Question =>
    Array.isArray(value) &&
    typeof value[0] === 'string' &&
    A_PATTERN.accepts(value[1]) &&
    Array.isArray(value[2]) &&
    value[2].length <= BUCKETS_MAX &&
    (value[3] === undefined ||
      (typeof value[3] === 'string' &&
        value[3].split(' ').every((pattern) => A_PATTERN.accepts(pattern)))),
  value: (value): value is Fetched =>
    Array.isArray(value) &&
    isPid(value[0]) &&
    typeof value[1] === 'string' &&
    isCount(value[2]) &&
    (value[3] === undefined || isBytes(value[3])) &&
    (value[4] === undefined || isCount(value[4])),
}

/** Returns each entry that matches any of the patterns, once. */
export function entriesOfAll(
  topic: { entriesOf(pattern: string): readonly Entry[] },
  patterns: readonly string[],
): Entry[] {
  return [...new Set(patterns.flatMap((pattern) => topic.entriesOf(pattern)))]
}

/** Returns a checksum for each bucket of subjects. */
export function sumsOf(
  entries: readonly Entry[],
  count: number = Math.min(BUCKETS_MAX, Math.ceil(entries.length / 16)),
): number[] {
  const sums = Array.from({ length: count }, () => 0)
  for (const { subject, stamp, incarnation } of count === 0 ? [] : entries) {
    const at = fnv1a(subject) % count
    sums[at] = ((sums[at] as number) + fnv1a(`${incarnation} ${stamp}`)) >>> 0
  }
  return sums
}

/** Returns the entries of the buckets whose checksums differ. */
export function differing(entries: readonly Entry[], sums: readonly number[]): readonly Entry[] {
  if (sums.length === 0) return entries
  const differs = sumsOf(entries, sums.length).map((sum, at) => sum !== sums[at])
  return entries.filter(({ subject }) => differs[fnv1a(subject) % sums.length])
}
