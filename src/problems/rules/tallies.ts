/**
 * Finds intermittent problems in event counters (tallies), such as restarts, lost links and locks,
 * and failed jobs.
 */
import type { Pid } from '../../common/model/pid.ts'
import type { TallyReport, TallyType } from '../../common/ports/facilities/tallies.ts'
import { groupBy } from '../evidence.ts'
import type { Diagnosis } from '../problem.ts'

/** One node and its event counters. */
export interface ReportingNode {
  readonly pid: Pid
  readonly tallies: readonly TallyReport[]
  /** The number of voters in each of the node's Raft groups. */
  readonly voters: ReadonlyMap<string, number>
}

interface Rule {
  readonly tone: 'bad' | 'warn'
  /**
   * Minimum number of occurrences for a burst to be a problem. The problem ends `lastsMs` after the
   * last occurrence, at the latest.
   */
  readonly least: number
  readonly lastsMs: number
}

const RULES = {
  'peer-restarted': { tone: 'bad', least: 3, lastsMs: Infinity },
  'link-lost': { tone: 'bad', least: 3, lastsMs: Infinity },
  'leader-changed': { tone: 'warn', least: 4, lastsMs: Infinity },
  rejected: { tone: 'bad', least: 1, lastsMs: 30_000 },
  evicted: { tone: 'warn', least: 1, lastsMs: 60_000 },
  'job-failed': { tone: 'bad', least: 1, lastsMs: 30_000 },
  'stream-failed': { tone: 'bad', least: 1, lastsMs: 30_000 },
  'lock-lost': { tone: 'warn', least: 1, lastsMs: 60_000 },
  'lease-lost': { tone: 'warn', least: 1, lastsMs: 60_000 },
  'member-missed': { tone: 'bad', least: 4, lastsMs: 10_000 },
  'group-replaced': { tone: 'bad', least: 1, lastsMs: Infinity },
} satisfies Partial<Record<TallyType, Rule>>
/** Shorter bursts of unserved store requests are ignored, since an election can cause them. */
const MISSED_MS = 5_000

/** The bursts of one counter, on the nodes where they are a problem. */
export interface TallyDetail {
  readonly cause: keyof typeof RULES
  readonly counts: ReadonlyMap<Pid, number>
  /** The time from the first occurrence to the last. */
  readonly spanMs: number
}

/** Returns one problem per counter type and name. */
export function diagnoseTallies(nodes: readonly ReportingNode[]): Diagnosis<TallyDetail>[] {
  const found = nodes.flatMap((node) =>
    node.tallies.flatMap(({ type, name, episode }) => {
      if (!hasRule(type) || episode === undefined) return []
      const [count, firstAgeMs, lastAgeMs] = episode
      const isBrief = type === 'member-missed' && firstAgeMs - lastAgeMs < MISSED_MS
      if (lastAgeMs > RULES[type].lastsMs || isBrief) return []
      if (count < leastOf(type, name, node)) return []
      return { pid: node.pid, type, name, count, firstAgeMs, lastAgeMs }
    }),
  )
  const restarting = new Set(found.map(({ type, name }) => type === 'peer-restarted' && name))
  const unexplained = found.filter(
    ({ type, name }) => type !== 'link-lost' || !restarting.has(name),
  )
  return [...groupBy(unexplained, ({ type, name }) => `${type} ${name}`).values()].map((all) => {
    const { type, name } = all[0] as (typeof found)[number]
    const counts = new Map(all.map(({ pid, count }) => [pid, count]))
    const ageMs = Math.max(...all.map(({ firstAgeMs }) => firstAgeMs))
    const spanMs = ageMs - Math.min(...all.map(({ lastAgeMs }) => lastAgeMs))
    const isOfPeer = type === 'peer-restarted' || type === 'link-lost'
    const pids = isOfPeer ? [Number(name)] : type === 'leader-changed' ? [] : [...counts.keys()]
    const detail = { cause: type, counts, spanMs }
    return { type, subject: name, tone: RULES[type].tone, pids, ageMs, detail }
  })
}

function hasRule(type: TallyType): type is keyof typeof RULES {
  return Object.hasOwn(RULES, type)
}

/** Returns the minimum number of occurrences for a burst to count as abnormal. */
function leastOf(
  type: keyof typeof RULES,
  name: string,
  { tallies, voters }: ReportingNode,
): number {
  const { least } = RULES[type]
  // Allow one leader change per voter, as in a rolling restart.
  if (type === 'leader-changed') return Math.max(least, 1 + (voters.get(name) ?? 0))
  if (type !== 'link-lost') return least
  // Allow one more lost link per restart of the peer.
  const restarts = tallies.find((one) => one.type === 'peer-restarted' && one.name === name)
  return least + (restarts?.episode?.[0] ?? 0)
}
