/** The names that two limits have in the config files, recordings and marble files of 0.1.0. */
import { DEFAULT_LIMITS } from '../../common/model/limits.ts'

const NAMES = [
  ['peerGoneMs', 'peerTimeoutMs'],
  ['record', 'recordEvents'],
] as const

/**
 * Renames those limits. If a file also has the current name with a value other than the default,
 * the old name stays, so that validation rejects it.
 */
export function withCurrentLimitNames<T>(fields: Readonly<Record<string, T>>): Record<string, T> {
  let result = fields
  for (const [former, current] of NAMES) {
    const { [former]: value, ...rest } = result
    const isFree = rest[current] === undefined || rest[current] === DEFAULT_LIMITS[current]
    if (value !== undefined && isFree) result = { ...rest, [current]: value }
  }
  return result
}
