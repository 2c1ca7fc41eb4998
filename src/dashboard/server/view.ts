/** The data that the server sends to the page. Times are the server's, in ms since 1970. */
import type { EnvelopeSample } from '../protocol.ts'
import type { DeadSample } from '../../status/node-status.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { NodeReport } from '../../problems/evidence.ts'
import type { DatedProblem } from '../../problems/problem.ts'
import type { CallMeasures, CallName } from '../../problems/recent-calls.ts'

/** Rates are envelopes per second. Round trips are the median and the longest over all links. */
export interface Measures {
  readonly sent: number
  readonly received: number
  readonly inFlight: number
  readonly medianMs: number | null
  readonly slowestMs: number | null
}

export interface NodeView extends NodeReport {
  /** The host of an instance: see `Hosts`. */
  readonly host?: string | undefined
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
