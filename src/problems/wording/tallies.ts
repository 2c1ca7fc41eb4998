/** The texts for intermittent problems. */
import { type NodesText, capitalized, duration, plural, sum } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { TallyDetail } from '../rules/tallies.ts'

export function wordTally(diagnosis: Diagnosis<TallyDetail>, nodes: NodesText): Wording {
  const { subject: name = '', pids, detail } = diagnosis
  const { cause, counts, spanMs } = detail
  const [most, all] = [Math.max(...counts.values()), sum([...counts.values()])]
  const reporters = nodes(...counts.keys())
  const times = all === 1 ? 'once' : plural(all, 'time')
  const within = all === 1 ? '' : ` in ${duration(Math.max(1_000, spanMs))}`
  const lost = (what: string): Wording => ({
    text: `A ${what} in the store “${name}” was lost ${times} on ${reporters}${within}.`,
    next: 'Check for stalls and elections, or raise ttlMs.',
    mark: `lost a ${what}`,
  })
  return {
    'peer-restarted': {
      text: `${capitalized(nodes(...pids))} has restarted ${most} times${within}.`,
      next: 'Look for the cause in its log.',
      mark: 'keeps restarting',
    },
    'link-lost': {
      text: `The link from ${reporters} to ${nodes(...pids)} has failed ${most} times${within}.`,
      next: 'Check the network, and whether that process freezes.',
      mark: 'link flapping',
    },
    'leader-changed': {
      text: `The group “${name}” has had ${most} leaders${within}.`,
      next: 'Check its members for restarts, stalls and slow disks, or raise electionTimeoutMs.',
      mark: 'leader changes',
    },
    rejected: {
      text:
        `The schema of the ${name.replace(/ (.*)/s, ' “$1”')} has rejected ` +
        `${plural(all, 'value')} on ${reporters}${within}.`,
      next: 'Check that all nodes use compatible schemas.',
      mark: 'rejects values',
    },
    evicted: {
      text: `The topic “${name}” has lost ${plural(all, 'retained message')} on ${reporters}${within}.`,
      next: 'Raise its retainBytes.',
      mark: 'evicts values',
    },
    'job-failed': {
      text: `${describeJob(name)} has failed ${times} on ${reporters}${within}.`,
      next: 'Its subscriber receives the error.',
      mark: 'job fails',
    },
    'stream-failed': {
      text: `${describeStream(name)} has ended with an error ${times} on ${reporters}${within}.`,
      next: 'Look for the error in the log. The stream stays dead unless it is subscribed to again.',
      mark: 'stream died',
    },
    'lock-lost': lost('lock'),
    'lease-lost': lost('lease'),
    'member-missed': {
      text: `The store “${name}” has left ${plural(all, 'request')} from ${reporters} unserved${within}.`,
      next: 'Check that the name of the group is right, and that a majority of its members runs.',
      mark: 'store not answering',
    },
    'group-replaced': {
      text: `The store “${name}” has been recreated, so its client on ${reporters} fails with GROUP_REPLACED.`,
      next: 'Restart that process, or call connectStore again.',
      mark: 'store replaced',
    },
  }[cause]
}

function describeStream(name: string): string {
  const named = name.replace(/ (.*)/s, ' “$1”')
  return name.startsWith('outbox') ? `A stream that feeds the ${named}` : `The stream of ${named}`
}

function describeJob(name: string): string {
  if (name === 'withLock') return 'A job of withLock'
  const group = /^whileLeader (.*)/s.exec(name)?.[1]
  return group === undefined ? `The job “${name}”` : `A job of whileLeader in the group “${group}”`
}
