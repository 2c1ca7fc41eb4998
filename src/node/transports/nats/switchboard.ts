/** The circuits of one node, under one subscription. */
import { randomBytes } from 'node:crypto'
import type { Msg } from '@nats-io/transport-node'
import { Subscription } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Broker } from './broker.ts'
import { Circuit, type CircuitHandler, type CircuitHost } from './circuit.ts'
import { PACKET, decodePacket, encodePacket } from './packets.ts'
import { type Self, addressIn, senderOf, subjectOf } from './subjects.ts'

const NO_RESPONDERS = 503

/** The binding of a node, as far as its connections are concerned. */
export interface SwitchboardBinding {
  foreign(subject: string): void
}

/** Lives while it has a binding or a circuit. */
export class Switchboard implements CircuitHost {
  readonly broker: Broker
  readonly self: Self
  /** The listeners that are bound or binding. */
  readonly bindings = new Map<string, SwitchboardBinding>()
  /** Tells this process from another one of the same pid. */
  readonly #prefix = `c.${randomBytes(8).toString('hex')}.`
  readonly #circuits = new Map<string, Circuit>()
  readonly #subscription: Subscription
  #count = 0

  constructor(broker: Broker, self: Self, onUnused: () => void) {
    this.broker = broker
    this.self = self
    this.#subscription = new Subscription(onUnused)
    this.#subscription.add(
      broker.failures.subscribe(({ reason, subject }) => this.#fail(reason, subject)),
    )
    this.#subscription.add(
      broker.subscribe(subjectOf(self.cluster, '*', self.pid, `${this.#prefix}*`), {
        message: (message) => this.#onMessage(message),
        denied: () => {
          const pattern = subjectOf(self.cluster, '*', self.pid, '>')
          this.#fail(`the NATS user has no permission to subscribe to ${pattern}`)
        },
      }),
    )
  }

  create(maxPartBytes: number, handler: CircuitHandler): Circuit {
    const id = (++this.#count).toString(36)
    const circuit = new Circuit(this, this.#prefix + id, maxPartBytes, handler)
    this.#circuits.set(id, circuit)
    return circuit
  }

  remove({ address }: Circuit): void {
    this.#circuits.delete(address.slice(this.#prefix.length))
    this.closeIfUnused()
  }

  /** Returns the prefix of the addresses of the process at the other end of an open circuit. */
  processOf(address: string | undefined): string | undefined {
    const target = this.#circuits.get(address?.slice(this.#prefix.length) ?? '')?.target
    return addressIn(target)?.replace(/\w+$/, '')
  }

  closeIfUnused(): void {
    if (this.#circuits.size + this.bindings.size === 0) this.#subscription.unsubscribe()
  }

  /** Ends a peer's circuit that has no counterpart here. */
  reject(peer: Pid, address: string, type: number, reason: string): void {
    const { cluster, pid } = this.self
    this.broker.publish(
      subjectOf(cluster, pid, peer, address),
      encodePacket(type, Buffer.from(reason)),
    )
  }

  #fail(reason: string, subject?: string): void {
    for (const circuit of this.#circuits.values()) {
      if (subject === undefined || circuit.target === subject) circuit.drop(reason)
    }
  }

  #onMessage(message: Msg): void {
    const { subject, data } = message
    const from = senderOf(subject)
    const found = this.#circuits.get(subject.slice(subject.lastIndexOf('.') + 1))
    const circuit = found?.peer === from || found?.peer === 'all' ? found : undefined
    if (data.length === 0 && statusOf(message) === NO_RESPONDERS) {
      return circuit?.drop(
        'no node with this cluster name and pid is listening there',
        'ECONNREFUSED',
      )
    }
    const packet = decodePacket(data)
    if (from === undefined || packet === undefined || packet.type === PACKET.open) {
      for (const binding of this.bindings.values()) binding.foreign(subject)
      return
    }
    if (circuit !== undefined && packet.type !== PACKET.opened) return circuit.receive(packet)
    const address = addressIn(message.reply)
    if (address === undefined) return
    if (circuit !== undefined) circuit.opened(from, address)
    else this.reject(from, address, PACKET.close, 'closed')
  }
}

function statusOf(message: Msg): number | undefined {
  try {
    return message.headers?.code
  } catch {
    // The client parses headers on access. The caller reports a foreign message.
    return undefined
  }
}
