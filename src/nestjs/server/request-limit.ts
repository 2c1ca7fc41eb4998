/** Implements the `concurrency` option of `ClusterServer`. */
import { Subject } from 'rxjs'
import type { Envelope } from '../../common/model/envelope.ts'
import type { HandlerLimit } from '../../services/flow/streams/serving/service.ts'
import { BATCH, PING, parsePacket } from '../shared/service.ts'

/**
 * Limits the message handlers that run at once. The stream's own `slots` limit is unsuitable: it
 * queues calls at the callers, where events would wait behind requests.
 */
export class RequestLimit implements HandlerLimit {
  readonly freed: Subject<void> = new Subject()
  #free: number

  constructor(concurrency: number) {
    this.#free = concurrency
  }

  appliesTo({ msg }: Envelope): boolean {
    const packet = parsePacket(msg)
    return (
      packet !== undefined && packet.isEvent !== true && ![PING, BATCH].includes(packet.pattern)
    )
  }

  readonly hasRoom = (): boolean => this.#free > 0

  /**
   * Counts a handler as running.
   * @returns a function to call when the handler has ended
   */
  begin(): () => void {
    this.#free--
    return () => {
      this.#free++
      this.freed.next()
    }
  }
}
