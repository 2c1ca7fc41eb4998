/** The `concurrency` of a `ClusterServer`. */
import { Subject } from 'rxjs'
import type { Envelope } from '../../common/model/envelope.ts'
import type { HandlerLimit } from '../../services/flow/streams/serving/service.ts'
import { BATCH, PING, parsePacket } from '../shared/service.ts'

/** Slots would not do: their queue is at the callers, where events would wait behind requests. */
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

  /** Counts a handler. @returns what to call when it has ended */
  begin(): () => void {
    this.#free--
    return () => {
      this.#free++
      this.freed.next()
    }
  }
}
