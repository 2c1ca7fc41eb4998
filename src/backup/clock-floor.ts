/** Where revisions and log indexes continue after a restore or a recovery. */
import { systemDate } from '../ports/system.ts'

/**
 * Returns the time in microseconds since 1970. No group makes a million changes a second, so this
 * is above whatever a lost group, or an earlier restore of the same file, has handed out.
 */
export function clockFloor(): number {
  return systemDate().getTime() * 1_000
}
