/** What the command sends to its page. Times are in milliseconds since 1970, by its own clock. */
import type { CallReport, DeadSample, EnvelopeSample, NodeStatus } from '../protocol.ts'
import type { Pid } from '../../common/model/pid.ts'

/** A node as the dashboard sees it. Only one that is `up` has a status. */
export type NodeState =
  | 'up'
  | 'connecting'
  | 'down'
  | 'unresponsive'
  | 'not opted in'
  | 'older release'
  | 'removed'
  | 'no data'

/** Rates are envelopes per second. Round trips are the median and the longest over all links. */
export interface Measures {
  readonly sent: number
  readonly received: number
  readonly inFlight: number
  readonly medianMs: number | null
  readonly slowestMs: number | null
}

export interface NodeView {
  readonly pid: Pid
  readonly state: NodeState
  readonly problem?: string | undefined
  /** How long it has been absent, if that is known. */
  readonly ageMs?: number
  readonly status?: NodeStatus
  readonly measures?: Measures | undefined
}

export interface DeadLetterView extends DeadSample {
  readonly id: number
  readonly atMs: number
  readonly from: Pid
}

/** A second without a report has no measures. */
export interface Point extends Partial<Measures> {
  readonly atMs: number
}

export type CallName = Pick<CallReport, 'side' | 'kind' | 'name'>

/** Calls over the last 10 s. Shares and percentiles are null if no call has ended. */
export interface CallMeasures {
  readonly perSecond: number
  readonly failedPercent: number | null
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  readonly running: number
  readonly waiting: number
}

export interface CallPoint extends Omit<CallMeasures, 'running' | 'waiting'> {
  readonly atMs: number
}

/** The calls of one name on one side, over all nodes. */
export interface ServiceView extends CallName, CallMeasures {
  readonly key: string
  readonly pids: readonly Pid[]
}

export interface ChosenService {
  readonly key: string
  readonly nodes: readonly (CallMeasures & {
    readonly pid: Pid
    readonly codes: readonly string[]
    readonly history: readonly CallPoint[]
  })[]
}

/** Something that is wrong now. */
export interface Problem {
  /** With `about`, or else with `pids`, it names the problem for as long as that lasts. */
  readonly type: string
  readonly about?: string
  /** How long it has held, if a node knows that. */
  readonly ageMs?: number | undefined
  readonly tone: 'bad' | 'warn'
  readonly text: string
  readonly next?: string | undefined
  /** The nodes that have it, and the words for their rows. */
  readonly pids: readonly Pid[]
  readonly mark?: string | undefined
  /** The key of the service that it concerns. */
  readonly service?: string
}

/** A problem with its beginning, and its end once it is over. */
export interface DatedProblem extends Problem {
  readonly sinceMs: number
  readonly untilMs?: number
}

/** The event `cluster`. Each is complete, so a slow browser can skip any of them. */
export interface ClusterView {
  readonly name: string
  /** The gravest first. */
  readonly problems: readonly DatedProblem[]
  /** The last problems that have ended, newest first. */
  readonly pastProblems: readonly DatedProblem[]
  readonly nodes: readonly NodeView[]
  readonly services: readonly ServiceView[]
  readonly service: ChosenService | undefined
  /** Newest first. */
  readonly deadLetters: readonly DeadLetterView[]
  readonly history: readonly Point[]
  readonly chosen: Pid
  readonly chosenHistory: readonly Point[]
}

export interface Marble extends Omit<EnvelopeSample, 'ageMs' | 'body' | 'error'> {
  readonly id: number
  readonly atMs: number
  readonly text: string | undefined
}

/** The event `marbles`: the new samples of the chosen node. */
export interface MarbleBatch {
  readonly atMs: number
  readonly marbles: readonly Marble[]
  readonly problem?: string
}
