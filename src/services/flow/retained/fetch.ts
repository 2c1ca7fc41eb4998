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
/** What a fetched entry takes beside its cell. */
export const FETCHED_EXTRA_BYTES = 96

/** `sums` describes what the caller has, so that equal parts are not sent. */
export type Question = readonly [topic: string, pattern: string, sums: readonly number[]]
/** The first value is the provider's clock, and has no cell. The others are entries. */
export type Fetched = readonly [Pid, Incarnation, ageMsOrClock: number, cell?: Uint8Array]

/** The key is a topic. The value changes when its node may have entries that others lack. */
export const KEEPERS: PresenceDefinition<TypeGuard<number>> = {
  kind: 'presence',
  name: 'rx-cluster/retained',
  value: isCount,
}

/** A snapshot of the subjects that match a pattern. */
export const FETCH: StreamDefinition<TypeGuard<Question>, TypeGuard<Fetched>> = {
  kind: 'stream',
  name: 'rx-cluster/retained',
  request: (value): value is Question =>
    Array.isArray(value) &&
    typeof value[0] === 'string' &&
    A_PATTERN.accepts(value[1]) &&
    Array.isArray(value[2]) &&
    value[2].length <= BUCKETS_MAX,
  value: (value): value is Fetched =>
    Array.isArray(value) &&
    isPid(value[0]) &&
    typeof value[1] === 'string' &&
    isCount(value[2]) &&
    (value[3] === undefined || isBytes(value[3])),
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
