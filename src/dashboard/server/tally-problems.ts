/** Finds the problems that come and go: restarts, lost links and locks, failed jobs, bad values. */
import type { Pid } from '../../common/model/pid.ts'
import type { TallyReport, TallyType } from '../../common/ports/tallies.ts'
import { duration, nodesText, plural, sum } from './format.ts'
import { groupBy } from './model.ts'
import type { Problem } from './view.ts'

/** What one node has counted. */
export interface Witness {
  readonly pid: Pid
  readonly tallies: readonly TallyReport[]
  /** The number of voters in each of its groups. */
  readonly voters: ReadonlyMap<string, number>
}

/** The episodes of one type and name, over the nodes where they are a problem. */
interface Episodes {
  readonly name: string
  /** `node 2` or `nodes 1–3`. */
  readonly nodes: string
  /** The highest count, and the sum of all. */
  readonly most: number
  readonly all: number
  /** ` in 2 min`, or nothing for a single occurrence. */
  readonly within: string
}

interface Rule {
  readonly tone: Problem['tone']
  /** It is a problem from this many occurrences on, until the last one is this old. */
  readonly least: number
  readonly lastsMs: number
  /** Whether the name is the pid of the node that has the problem. */
  readonly isOfPeer?: true
  readonly mark: string
  text(episodes: Episodes): string
  readonly next: string
}

const REPEATED = { least: 3, lastsMs: Infinity } as const
const RULES: Readonly<Partial<Record<TallyType, Rule>>> = {
  'peer-restarted': {
    ...{ ...REPEATED, tone: 'bad', isOfPeer: true, mark: 'keeps restarting' },
    text: ({ name, most, within }) => `Node ${name} has restarted ${most} times${within}.`,
    next: 'Look for the cause in its log.',
  },
  'link-lost': {
    ...{ ...REPEATED, tone: 'bad', isOfPeer: true, mark: 'link flapping' },
    text: ({ name, nodes, most, within }) =>
      `The link from ${nodes} to node ${name} has failed ${most} times${within}.`,
    next: 'Check the network, and whether that process freezes.',
  },
  'leader-changed': {
    ...{ ...REPEATED, tone: 'warn', mark: 'leader changes' },
    text: ({ name, most, within }) => `The group “${name}” has had ${most} leaders${within}.`,
    next: 'Check its members for restarts, stalls and slow disks, or raise electionTimeoutMs.',
  },
  rejected: {
    ...{ least: 1, lastsMs: 30_000, tone: 'bad', mark: 'rejects values' },
    text: ({ name, nodes, all, within }) =>
      `The schema of the ${name.replace(/ (.*)/s, ' “$1”')} has rejected ` +
      `${plural(all, 'value')} on ${nodes}${within}.`,
    next: 'Check that all nodes use compatible schemas.',
  },
  'job-failed': {
    ...{ least: 1, lastsMs: 30_000, tone: 'bad', mark: 'job fails' },
    text: ({ name, nodes, all, within }) =>
      `${name === 'withLock' ? 'A job of withLock' : `The job “${name}”`} has failed ` +
      `${times(all)} on ${nodes}${within}.`,
    next: 'Its subscriber receives the error.',
  },
  'lock-lost': lost('lock'),
  'lease-lost': lost('lease'),
  'member-missed': {
    ...{ least: 4, lastsMs: 10_000, tone: 'bad', mark: 'store not answering' },
    text: ({ name, nodes, all, within }) =>
      `The store “${name}” has left ${plural(all, 'request')} from ${nodes} unserved${within}.`,
    next: 'Check that the name of the group is right, and that a majority of its members runs.',
  },
}
/** An election makes clients ask again for less long than this. */
const MISSED_MS = 5_000

/** Returns one problem for each type and name. */
export function tallyProblems(witnesses: readonly Witness[]): Problem[] {
  const found = witnesses.flatMap(({ pid, tallies, voters }) =>
    tallies.flatMap(({ type, name, episode }) => {
      const rule = RULES[type]
      if (rule === undefined || episode === undefined) return []
      const [count, firstAgeMs, lastAgeMs] = episode
      // A rolling restart may bring one leader for each voter.
      const least = type === 'leader-changed' ? 1 + Math.max(3, voters.get(name) ?? 0) : rule.least
      const isBrief = type === 'member-missed' && firstAgeMs - lastAgeMs < MISSED_MS
      if (count < least || lastAgeMs > rule.lastsMs || isBrief) return []
      return { pid, type, name, rule, count, firstAgeMs, lastAgeMs }
    }),
  )
  const restarting = new Set(found.map(({ type, name }) => type === 'peer-restarted' && name))
  const unexplained = found.filter(
    ({ type, name }) => type !== 'link-lost' || !restarting.has(name),
  )
  return [...groupBy(unexplained, ({ type, name }) => `${type} ${name}`).values()].map((all) => {
    const { type, name, rule } = all[0] as (typeof found)[number]
    const [pids, counts] = [all.map(({ pid }) => pid), all.map(({ count }) => count)]
    const ageMs = Math.max(...all.map(({ firstAgeMs }) => firstAgeMs))
    const spanMs = ageMs - Math.min(...all.map(({ lastAgeMs }) => lastAgeMs))
    const within = sum(counts) === 1 ? '' : ` in ${duration(Math.max(1_000, spanMs))}`
    const nodes = nodesText(pids)
    const text = rule.text({ name, nodes, most: Math.max(...counts), all: sum(counts), within })
    const { tone, mark, next, isOfPeer } = rule
    const owners = isOfPeer ? [Number(name)] : type === 'leader-changed' ? [] : pids
    return { type, about: name, tone, pids: owners, mark, text, next, ageMs }
  })
}

function lost(what: string): Rule {
  return {
    ...{ least: 1, lastsMs: 60_000, tone: 'warn', mark: `lost a ${what}` },
    text: ({ name, nodes, all, within }) =>
      `A ${what} in the store “${name}” was lost ${times(all)} on ${nodes}${within}.`,
    next: 'Check for stalls and elections, or raise ttlMs.',
  }
}

function times(count: number): string {
  return count === 1 ? 'once' : plural(count, 'time')
}
