/** Known mistakes in the leases of a store, as edits of the sources. `leaseRun` finds them. */
import type { Edit } from '../../consensus/edited-copy.ts'

/** The edits of bugs by their names. */
export const PLANTED_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a late entry of a former leader that moves the clock': [
    ['raft/store/state/leases', 'if (leader < latest) return []', ''],
    ['raft/store/state/leases', 'if (leader === latest) ', ''],
  ],
}
