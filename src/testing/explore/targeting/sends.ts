/** Groups envelopes into sends. A send is one broadcast, or one loop over the peers. */
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import type { Route } from '../../simulation/envelopes/envelope-faults.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import { kindOf } from './novel-messages.ts'

/** Consecutive messages with the same name from one node, each to a different receiver. */
export interface Send {
  readonly from: Pid
  readonly name: string
  readonly atMs: number
  readonly receivers: Pid[]
}

/** Maps each envelope in the trace to its `Send`. */
export class Sends {
  readonly #byEnvelope = new Map<string, Send>()
  readonly #kinds = new Map<string, string>()
  #current: Send | undefined

  note(event: TraceEvent): void {
    if (event.type !== 'sent') return void (this.#current = undefined)
    const { pid: from, to, msgId, atMs } = event
    const name = messageName(event)
    const last = this.#current
    const continues =
      last?.from === from &&
      last.name === name &&
      last.atMs === atMs &&
      !last.receivers.includes(to)
    const send = (this.#current = continues ? last : { from, name, atMs, receivers: [] as Pid[] })
    send.receivers.push(to)
    this.#kinds.set(`${from} ${to} ${msgId}`, kindOf(event.msg).kind)
    this.#byEnvelope.set(`${from} ${to} ${msgId}`, send)
  }

  /** Returns the kind of an arriving envelope. */
  kindOf({ from, to, msgId, name }: Route): string {
    return this.#kinds.get(`${from} ${to} ${msgId}`) ?? name
  }

  /** Returns the `Send` of an arriving envelope, or undefined unless it had several receivers. */
  of({ from, to, msgId }: Route): Send | undefined {
    const send = this.#byEnvelope.get(`${from} ${to} ${msgId}`)
    return send !== undefined && send.receivers.length > 1 ? send : undefined
  }
}
