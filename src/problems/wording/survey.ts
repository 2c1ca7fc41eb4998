/**
 * The texts for findings about a Raft group, shared by the `store` commands, the dashboard and
 * `health`.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { ReplicaWarning } from '../../raft/replication/admin/report.ts'
import { type Finding, type FindingDetail, hasLostFolder } from '../rules/survey.ts'

/** What to do about a replica's warning. A later release may report other types. */
const WARNING_ADVICE: Readonly<Partial<Record<ReplicaWarning['type'], string>>> = {
  'snapshot-failed':
    'fix the cause, then run "rx-cluster store compact": the log keeps growing until a ' +
    'snapshot succeeds',
  'disk-nearly-full': 'free up disk space on that node, or run "rx-cluster store compact"',
  'disk-slow': 'move the folder to a faster disk, or one that no other program keeps busy',
  'disk-stalled':
    'check the disk of that node: until it responds, the replica does not count toward a majority',
}

export const SET_ASIDE = 'stop the node, move its folder aside, and restart it with an empty folder'
const SAME_CODE = 'check that all members run the same build and that apply() is deterministic'
const UNDECIDED = `${SAME_CODE}; there is no majority to decide which state is correct`
const NO_MAJORITY = {
  absent:
    'restart the other voters; if their folders are lost, run "store recover" on a surviving folder',
  'disk-full': 'keep the members running, and follow the advice for each one that cannot write',
  recovering:
    'start a member whose log is whole; if there is none, put back the files that a copy has missed, or run ' +
    '"store recover --accept-loss" on the newest folder',
}
/** Fallbacks for a replica's own text, which may be withheld to protect user data. */
const REPLICA_TEXTS: Readonly<Record<string, string>> = {
  stalled: 'is not committing, although entries are waiting',
  diverged: 'has diverged: its state differs from the majority’s',
  failed: 'has stopped with an error',
  'snapshot-failed': 'cannot save a snapshot',
}

/** A membership change for one member. */
export type MemberAction = 'add' | 'remove' | 'replace'

/** Returns the command line that makes a membership change. */
export type CommandOf = (action: MemberAction, pid: Pid) => string

/**
 * A problem and its remedy. `owner` is the subject of the sentence, which each caller phrases
 * itself; '' means none.
 */
export type Phrase = readonly [
  owner: 'group' | 'store' | 'replica' | 'failed-replica' | 'leader' | '',
  predicate: string,
  next: string,
]

/** A finding as the CLI prints it. */
export interface Clause extends Omit<Finding, 'detail'> {
  readonly problem: string
  readonly next: string
}

/** Formats a finding for the CLI, which shows only one group and so can call it "the group". */
export function clauseOf(finding: Finding, group: string, commandOf?: CommandOf): Clause {
  const [owner, predicate, next] = phraseOf(finding, group, commandOf)
  const { detail: _, ...fields } = finding
  const name = {
    group: 'the group ',
    store: 'the store ',
    replica: `node ${finding.pid} `,
    'failed-replica': `node ${finding.pid} has a replica that `,
    leader: `the leader, node ${finding.pid}, `,
    '': '',
  }[owner]
  return { ...fields, problem: name + predicate, next }
}

/** Formats a finding as an error message. */
export function messageOfFinding(finding: Finding, group: string): string {
  const { problem, next } = clauseOf(finding, group)
  return `${problem}: ${next}`
}

export function phraseOf(
  { pid, detail }: Finding,
  group: string,
  commandOf: CommandOf = (action, one) => `rx-cluster store member ${action} <config> ${one}`,
): Phrase {
  switch (detail.cause) {
    case 'member':
      return phraseOfMember(detail, commandOf)
    case 'foreign': {
      const replace = detail.canChange ? `, then: ${commandOf('replace', pid as Pid)}` : ''
      return ['replica', 'has a folder from a different group', SET_ASIDE + replace]
    }
    case 'warning': {
      const { type, problem } = detail.warning
      return [
        'replica',
        problem || (REPLICA_TEXTS[type] ?? type),
        WARNING_ADVICE[type] ?? 'see its log',
      ]
    }
    case 'mismatch': {
      const next = `${SAME_CODE} (even a fix of it needs a new version); then replace the folder of the wrong replica with an empty one`
      return ['', `nodes ${detail.pids.join(' and ')} have different states`, next]
    }
    case 'store-full': {
      const next = 'delete keys, or give every replica a larger heap or maxStoreBytes'
      return ['store', `has reached ${detail.percent}% of its size limit`, next]
    }
    case 'lock-stuck': {
      const next = 'run "rx-cluster store locks"'
      return ['store', 'has a lock whose holder keeps others waiting', next]
    }
    case 'split': {
      const sides = detail.sides.map(({ pids, term }) => `${nodesText(pids)} in term ${term}`)
      return [
        '',
        `${sides.length} different groups are using the name "${group}": ${sides.join('; ')}`,
        'stop the nodes of the wrong group, and move their folders aside; if one group was ' +
          'recovered from the other, the recovered group has the higher term',
      ]
    }
    case 'stalled': {
      const next =
        'check the disks and logs of the followers; if they are healthy, restart the leader'
      return ['leader', `${detail.leader.problem ?? REPLICA_TEXTS['stalled']}`, next]
    }
    case 'no-answer': {
      const next =
        detail.otherGroups.length > 0
          ? `pass --group with one of: ${detail.otherGroups.join(', ')}`
          : 'check that the nodes are running with this config, and that --group is right'
      return ['', `no replica of the group "${group}" answered`, next]
    }
    case 'founding': {
      const next = `start the missing nodes (${detail.pids.join(', ')}) with the same group and members`
      return ['group', 'is waiting for its founding members', next]
    }
    case 'election': {
      const { silentLeader, waiting } = detail
      const cause = waiting ? `; node ${waiting.pid} ${waiting.problem}` : ''
      const next = `wait for the election; if this persists, check that the nodes can reach each other${cause}`
      if (silentLeader === undefined) return ['group', 'has no leader', next]
      return ['', `the leader, node ${silentLeader}, is not responding`, next]
    }
    case 'starting': {
      const next = 'let its replicas start; if this persists, check that they reach each other'
      return ['group', 'has no replica that knows its members yet', next]
    }
    case 'no-majority':
      return [
        'group',
        `has no majority (voters available: ${detail.available} of ${detail.voters})`,
        NO_MAJORITY[detail.hindrance ?? 'absent'],
      ]
  }
}

function phraseOfMember(
  { member, canChange, isUndecided }: FindingDetail & { cause: 'member' },
  commandOf: CommandOf,
): Phrase {
  const { pid, state, problem = REPLICA_TEXTS[state] ?? `is ${state}` } = member
  const orRemove = canChange ? `; if it is gone for good: ${commandOf('remove', pid)}` : ''
  const replace = commandOf('replace', pid)
  const says = (predicate: string, next: string): Phrase => ['replica', predicate, next]
  switch (state) {
    case 'unreachable':
      return says(`is unreachable (${problem})`, `start it or restore the connection${orRemove}`)
    case 'no-replica': {
      const next = `open the replica on that node${orRemove}`
      return ['', `node ${pid} is running without its replica`, next]
    }
    case 'excluded': {
      const next = canChange ? replace : 'run "store member replace" once the group has a leader'
      return says('has a folder that the group does not recognize', next)
    }
    case 'failed': {
      const next =
        member.errorCode === 'INVARIANT_VIOLATED'
          ? 'its folder may have writes that the others lack: to keep them, run "store recover" on it; ' +
            `to give them up, set it aside, start the node with an empty one, then: ${replace}`
          : 'fix the cause, then restart the replica'
      return ['failed-replica', problem, next]
    }
    case 'diverged': {
      const next =
        'make sure it runs the same build as the others; if its state still differs, ' +
        `${SET_ASIDE}${canChange ? `, then: ${replace}` : ''}`
      return says(problem, isUndecided ? UNDECIDED : next)
    }
    case 'disk-full':
      if (hasLostFolder(member)) {
        const next =
          'before any member stops, run "rx-cluster store backup <config> <file> --local"; then put ' +
          'the folder back if it was moved, or else ' +
          (canChange
            ? `start the node with an empty one, then: ${replace}`
            : 'restore that backup into a new group')
        return says('has lost its folder, which was deleted, emptied, moved or replaced', next)
      }
      return says('cannot write to its disk', 'free disk space or file descriptors on that node')
    case 'cut-off':
      return says('is not hearing from the leader', 'check its links to and from the leader')
    default: {
      const next = 'let it catch up; if this persists, check its log and disk'
      return says(member.isReceiving ? problem : `is ${state}`, next)
    }
  }
}

export function nodesText(pids: readonly Pid[]): string {
  return `${pids.length === 1 ? 'node' : 'nodes'} ${pids.join(', ')}`
}
