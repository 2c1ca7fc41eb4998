/** Multiplexes a node's virtual connections (circuits) over one NATS subscription. */
import { randomBytes } from 'node:crypto'
import type { Msg } from '@nats-io/transport-node'
import { Subscription } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Broker } from './broker.ts'
import { Circuit, type CircuitHandler, type CircuitHost } from './circuit.ts'
import { PACKET, decodePacket, encodePacket } from './packets.ts'
import { type Self, addressIn, senderOf, subjectOf } from './subjects.ts'

const NO_RESPONDERS = 503

/** The part of a binding that a switchboard uses, to report unrecognized messages. */
export interface SwitchboardBinding {
  foreign(subject: string): void
}

/**
 * Routes incoming packets to a node's circuits. It closes once it has no bindings and no circuits.
 */
export class Switchboard implements CircuitHost {
  readonly broker: Broker
  readonly self: Self
  /** The bindings that are listening or starting to, keyed by their subject suffix. */
  readonly bindings = new Map<string, SwitchboardBinding>()
  /** A random address prefix, which distinguishes this process from another with the same pid. */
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

  /** Returns the address prefix that identifies the process at the other end of an open circuit. */
  processOf(address: string | undefined): string | undefined {
    const target = this.#circuits.get(address?.slice(this.#prefix.length) ?? '')?.target
    return addressIn(target)?.replace(/\w+$/, '')
  }

  closeIfUnused(): void {
    if (this.#circuits.size + this.bindings.size === 0) this.#subscription.unsubscribe()
  }

  /**
   * Sends a `close` or `refuse` packet to a peer's circuit that has no counterpart on this node.
   */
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
    // Ignore malformed headers, which the client parses on access. The caller then reports an
    // unrecognized message.
    return undefined
  }
}
