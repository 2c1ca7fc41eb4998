/** Chooses the number at which revisions and log indexes continue after a restore or a recovery. */
import { ClusterError } from '../../common/model/cluster-error.ts'
import { FLOOR_MAX } from '../store/state/store-command.ts'
import { warnOfFiles } from './former-backup.ts'
import { systemDate } from '../../common/runtime/system.ts'

/**
 * The jump to use if the clock is behind: more numbers than a lost group is likely to have issued
 * after its last known one.
 */
const GAP = 1e9

/**
 * Returns a starting number above `highest`, normally the time in microseconds since 1970. No group
 * makes a million changes per second, so that exceeds any number that a lost group, or an earlier
 * restore of the same file, has issued. If the clock is behind `highest`, it warns and adds `GAP`
 * instead.
 * @throws ClusterError `RESTORE_FAILED` if the clock is so far ahead that too few safe integers are
 *   left
 */
export function floorAbove(highest: number, warn: (problem: string) => void = warnOfFiles): number {
  const now = systemDate()
  const floor = now.getTime() * 1_000
  if (floor > FLOOR_MAX) {
    const problem = `this machine's clock says that the year is ${now.getUTCFullYear()}`
    throw new ClusterError(
      'RESTORE_FAILED',
      `${problem}, and revisions are derived from the current time: correct the clock`,
    )
  }
  if (floor > highest) return floor
  warn(
    "new revisions and log indexes are derived from the current time, but this machine's clock " +
      'is behind the highest one in the restored data, so fencing tokens may be reused',
  )
  return Math.max(highest + 1, Math.min(FLOOR_MAX, highest + GAP))
}
