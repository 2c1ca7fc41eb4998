/** Logs the events that are lost after their `emit` has completed. */
import { Logger } from '@nestjs/common'
import { Subscription } from 'rxjs'
import { countIn } from '../../common/base/count-in.ts'
import type { Flow } from '../../services/flow/flow.ts'

/** Drops within this time share one log line. */
const REPORT_MS = 1_000

/** Counts the dropped events of one service by reason. */
export class DroppedEvents {
  readonly #flow: Flow
  readonly #receiver: string
  readonly #counts = new Map<string, number>()
  #report = Subscription.EMPTY

  /** @param receiver the text after "dropped 2 events for" in the log line */
  constructor(flow: Flow, receiver: string) {
    this.#flow = flow
    this.#receiver = receiver
  }

  add(reason: string): void {
    countIn(this.#counts, reason, 1)
    const { environment } = this.#flow.mesh
    // Log without delay once the node has closed, because the process may exit.
    if (this.#flow.isEnded) environment.microtask(() => this.log())
    else if (this.#report.closed)
      this.#report = environment.scheduler.schedule(() => this.log(), REPORT_MS)
  }

  log(): void {
    this.#report.unsubscribe()
    for (const [reason, count] of this.#counts) {
      const events = count === 1 ? '1 event' : `${count} events`
      new Logger('ClusterClient').error(`dropped ${events} for ${this.#receiver}: ${reason}`)
    }
    this.#counts.clear()
  }
}
