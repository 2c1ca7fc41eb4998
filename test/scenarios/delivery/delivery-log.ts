/** Follows every envelope from its outbox to its end, and reports what no node may do. */
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type { Envelope, Incarnation, MsgId } from '../../../src/common/model/envelope.ts'
import type { Outcome } from '../../../src/common/model/dead-letter.ts'
import type { Pid } from '../../../src/common/model/pid.ts'

interface Sent {
  /** The incarnations whose inbox has taken it. */
  readonly takenBy: Incarnation[]
  outcome: 'delivered' | Outcome | undefined
}

/** A node, as far as the log needs it. */
type Receiver = Pick<ClusterNode, 'pid' | 'incarnation'>

/** What the application of one incarnation got. */
interface Received {
  /** What the inbox took, and no subscriber got yet: whether it is a reply, which may be late. */
  readonly taken: Map<string, boolean>
  /** The last `msgId` that the inbox emitted of each sender: of its replies, and of all others. */
  readonly last: Map<string, MsgId>
}

/** The truth about all envelopes of a run. */
export class DeliveryLog {
  readonly #sent = new Map<string, Sent>()
  readonly #received = new Map<Incarnation, Received>()
  readonly #report: (problem: string) => void
  readonly #isResent: boolean

  /** @param isResent whether the next incarnation of a receiver gets what is in doubt */
  constructor(isResent: boolean, report: (problem: string) => void) {
    this.#isResent = isResent
    this.#report = report
  }

  sent(from: Incarnation, to: Pid, msgId: MsgId): void {
    this.#sent.set(keyOf(from, to, msgId), { takenBy: [], outcome: undefined })
  }

  /** The inbox of `by` took an envelope. */
  taken({ pid, incarnation: by }: Receiver, { incarnation, msgId, re }: Envelope): void {
    const key = keyOf(incarnation, pid, msgId)
    const sent = this.#sent.get(key)
    if (sent === undefined) return this.#report(`${key} was never sent`)
    const { takenBy, outcome } = sent
    if (takenBy.includes(by)) this.#report(`${key} was delivered twice to ${by}`)
    else if (takenBy.length > 0 && !this.#isResent) this.#report(`${key} was delivered twice`)
    if (outcome === 'not-delivered') this.#report(`${key} was delivered after not-delivered`)
    takenBy.push(by)
    this.#receivedBy(by).taken.set(key, re !== undefined)
  }

  /** A subscriber of the inbox of `by`, or a request, got an envelope. */
  emitted(
    { pid, incarnation: by }: Receiver,
    { incarnation, msgId, re }: Envelope,
    isOrdered: boolean,
  ): void {
    const key = keyOf(incarnation, pid, msgId)
    const { taken, last } = this.#receivedBy(by)
    if (!taken.delete(key)) this.#report(`${key} was emitted, but not taken`)
    if (!isOrdered) return
    // A reply may overtake envelopes that wait for credit.
    const order = `${incarnation} ${re === undefined ? 'others' : 'replies'}`
    if (msgId <= (last.get(order) ?? -1)) this.#report(`${key} was emitted out of order`)
    last.set(order, msgId)
  }

  /** The sender learned the end of an envelope. */
  settled(from: Incarnation, to: Pid, msgId: MsgId, outcome: 'delivered' | Outcome): void {
    const key = keyOf(from, to, msgId)
    const sent = this.#sent.get(key)
    if (sent === undefined) return this.#report(`${key} was settled, but never sent`)
    if (sent.outcome !== undefined) this.#report(`${key} is ${outcome}, and was ${sent.outcome}`)
    sent.outcome = outcome
    const isTaken = sent.takenBy.length > 0
    if (outcome === 'delivered' && !isTaken) this.#report(`${key} is delivered, but was lost`)
    if (outcome === 'not-delivered' && isTaken) this.#report(`${key} is not-delivered, but arrived`)
  }

  /** Checks a sender that has nothing in flight: what is not dead was delivered. */
  checkSettled(from: Incarnation): void {
    for (const [key, { takenBy, outcome }] of this.#sent) {
      if (!key.startsWith(from) || takenBy.length > 0) continue
      if (outcome === undefined) this.#report(`${key} was lost in silence`)
    }
  }

  /** Checks a receiver with subscribers: they got everything that the inbox took. */
  checkEmitted(by: Incarnation): void {
    for (const [key, isReply] of this.#receivedBy(by).taken) {
      if (!isReply) this.#report(`${key} was taken, but not emitted`)
    }
  }

  #receivedBy(by: Incarnation): Received {
    let received = this.#received.get(by)
    if (received === undefined) {
      received = { taken: new Map(), last: new Map() }
      this.#received.set(by, received)
    }
    return received
  }
}

function keyOf(from: Incarnation, to: Pid, msgId: MsgId): string {
  return `${from} to ${to}: ${msgId}`
}
