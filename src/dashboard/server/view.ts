/** The data that the server sends to the page. Times are the server's, in ms since 1970. */
import type { EnvelopeSample } from '../protocol.ts'
import type { DeadSample } from '../../status/node-status.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { NodeReport } from '../../problems/evidence.ts'
import type { DatedProblem } from '../../problems/problem.ts'
import type { CallMeasures, CallName } from '../../problems/recent-calls.ts'

/**
 * Traffic figures. Rates are envelopes per second. Round trips are the median and maximum over all
 * links.
 */
export interface Measures {
  readonly sent: number
  readonly received: number
  readonly inFlight: number
  readonly medianMs: number | null
  readonly slowestMs: number | null
}

export interface NodeView extends NodeReport {
  /** The host name, for a `joinCluster` instance: see `Hosts`. */
  readonly host?: string | undefined
  readonly measures?: Measures | undefined
}

export interface DeadLetterView extends DeadSample {
  readonly id: number
  readonly atMs: number
  readonly from: Pid
}

/** One second of a chart. It has no measures if none of the chart's nodes is reporting. */
export interface Point extends Partial<Measures> {
  readonly atMs: number
}

export interface CallPoint extends Omit<CallMeasures, 'running' | 'waiting'> {
  readonly atMs: number
}

/** One service's calls, as callers or as providers see them, combined over all nodes. */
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

/** The server-sent event `cluster`. Each is a full snapshot, so a slow browser can skip any. */
export interface ClusterView {
  readonly name: string
  /** The current problems, most severe first. */
  readonly problems: readonly DatedProblem[]
  /** The most recently ended problems, newest first. */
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

/** The server-sent event `marbles`: the new samples of the chosen node. */
export interface MarbleBatch {
  readonly atMs: number
  readonly marbles: readonly Marble[]
  readonly problem?: string
}
