/** What the command sends to its page. Times are in milliseconds since 1970, by its own clock. */
import type { DeadSample, EnvelopeSample, NodeStatus } from '../../dashboard/protocol.ts'
import type { Pid } from '../../model/pid.ts'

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

/** The event `cluster`. Each is complete, so a slow browser can skip any of them. */
export interface ClusterView {
  readonly name: string
  readonly nodes: readonly NodeView[]
  /** Newest first. */
  readonly deadLetters: readonly DeadLetterView[]
  readonly history: readonly Point[]
  readonly chosen: Pid
  readonly chosenHistory: readonly Point[]
}

export interface Marble extends Omit<EnvelopeSample, 'ageMs' | 'body'> {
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
