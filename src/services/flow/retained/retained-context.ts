/** What the retained topics of a node share. */
import type { BehaviorSubject, Subscription } from 'rxjs'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import type { WakeUp } from '../catch-up/wake-up.ts'
import type { Flow } from '../flow.ts'
import type { Backlog } from '../topics/backlog.ts'
import type { Handover } from './closing/handover.ts'
import type { Bypass } from './feeds/bypass.ts'

/** What all retained topics of a node use: the node, its clocks, and their one backlog. */
export interface RetainedContext {
  readonly node: Mailbox<unknown, never>
  readonly flow: Flow
  readonly backlog: Backlog
  readonly bypass: Bypass
  readonly handover: Handover
  readonly wakeUp: WakeUp
  /** Ends when the node closes. */
  readonly lifetime: Subscription
  /**
   * The addresses of the members that `joinCluster` has not reached. Without `joinCluster`, the
   * list stays empty.
   */
  readonly unreached: BehaviorSubject<readonly string[]>
  /** This node's logical clock: the highest stamp that it has given or received. */
  clock: number
  wallMs(): number
  /**
   * Returns a new stamp of the hybrid logical clock: the wall clock in microseconds, or just above
   * `clock`.
   */
  nextStamp(): number
  /**
   * Calls `visit` for each item once the backlog has been delivered, or earlier if the bypass lets
   * it pass.
   */
  soon<T>(items: readonly T[], visit: (item: T) => void): void
  /**
   * Runs work in a microtask, in the order of the calls, so that it interrupts no code of the
   * application.
   */
  later(work: () => void): void
  /** Runs work after a delay, unless `lifetime` has ended. */
  after(lifetime: Subscription, delayMs: number, work: () => void): Subscription
}
