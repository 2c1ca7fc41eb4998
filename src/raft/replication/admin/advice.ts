/** What to do about the warnings of a replica, for `store status` and the dashboard. */
import type { ReplicaWarning } from './report.ts'

/** A later release may report a type that is missing here. */
export const WARNING_ADVICE: Readonly<Partial<Record<ReplicaWarning['type'], string>>> = {
  'snapshot-failed':
    'fix the cause, then run "rx-cluster store compact": the log keeps growing until a ' +
    'snapshot succeeds',
  'disk-nearly-full': 'free up disk space on that node, or run "rx-cluster store compact"',
  'disk-slow': 'move the folder to a faster disk, or one that no other program keeps busy',
  'disk-stalled':
    'check the disk of that node: until it responds, the replica does not count toward a majority',
}
