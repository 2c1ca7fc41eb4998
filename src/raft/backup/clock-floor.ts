/** Where revisions and log indexes continue after a restore or a recovery. */
import { ClusterError } from '../../common/model/cluster-error.ts'
import { FLOOR_MAX } from '../store/state/store-command.ts'
import { warnOfFiles } from './former-backup.ts'
import { systemDate } from '../../common/runtime/system.ts'

/** More than a lost group is likely to have handed out since its last known number. */
const GAP = 1e9

/**
 * Returns the time in microseconds since 1970. No group makes a million changes a second, so this
 * is above whatever a lost group, or an earlier restore of the same file, has handed out. If the
 * clock is behind the highest known number, it warns, and leaves a gap behind that number.
 *
 * @throws ClusterError `RESTORE_FAILED` if the result would leave too few safe integers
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
