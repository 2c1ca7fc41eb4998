/** Tracks the peers that a node waits for after a long stall of its process. */
import { Subject, type Unsubscribable } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import { GRACE_MS } from '../tuning.ts'
import type { StallClock } from './stall-clock.ts'

/** The peers expected to reconnect. Each is awaited for `GRACE_MS`, unless it closes or is removed. */
export class ExpectedPeers {
  /** Emits when the process wakes from a stall, before it notices that any peer is lost. */
  readonly woken = new Subject<void>()
  /** Emits the pid of each peer that is no longer awaited. */
  readonly ended = new Subject<Pid>()
  readonly #clock: StallClock
  readonly #pids = new Set<Pid>()
  #timer: Unsubscribable | undefined

  constructor(clock: StallClock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#pids.size === 0
  }

  has(pid: Pid): boolean {
    return this.#pids.has(pid)
  }

  begin(pids: Iterable<Pid>): void {
    for (const pid of pids) this.#pids.add(pid)
    this.#timer?.unsubscribe()
    this.#timer = this.#clock.after(GRACE_MS).subscribe(() => {
      for (const pid of [...this.#pids]) this.end(pid)
    })
    this.woken.next()
  }

  end(pid: Pid): void {
    if (this.#pids.delete(pid)) this.ended.next(pid)
  }

  close(): void {
    this.#timer?.unsubscribe()
  }
}
