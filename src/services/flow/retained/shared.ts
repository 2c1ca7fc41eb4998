/** What the retained topics of a node share. */
import type { BehaviorSubject, Subscription } from 'rxjs'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import type { WakeUp } from '../catch-up/wake-up.ts'
import type { Flow } from '../flow.ts'
import type { Backlog } from '../topics/backlog.ts'
import type { Handover } from './closing/handover.ts'
import type { Bypass } from './feeds/bypass.ts'

/** The node, its clocks, and the queue of what waits for subscribers. */
export interface Shared {
  readonly node: Mailbox<unknown, never>
  readonly flow: Flow
  readonly backlog: Backlog
  readonly bypass: Bypass
  readonly handover: Handover
  readonly wakeUp: WakeUp
  /** Ends when the node closes. */
  readonly life: Subscription
  /** See `InstanceView.unreached`. It stays empty without `joinCluster`. */
  readonly unreached: BehaviorSubject<readonly string[]>
  /** The highest stamp that this node has given or received. */
  clock: number
  wallMs(): number
  /** A hybrid logical clock in microseconds: near the wall clock, but above all that was received. */
  nextStamp(): number
  /** Calls back for each item behind the backlog, or earlier if that takes long: see `Bypass`. */
  soon<T>(items: readonly T[], visit: (item: T) => void): void
  /** Runs work in order, after the code of the application that is running. */
  later(work: () => void): void
  /** Runs work after a delay, unless `life` has ended. */
  after(life: Subscription, delayMs: number, work: () => void): Subscription
}
