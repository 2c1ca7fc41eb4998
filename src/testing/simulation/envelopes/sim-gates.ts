/** Connects the inboxes of simulated nodes to the faults on envelopes. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Envelope } from '../../../common/model/envelope.ts'
import type { GateFactory } from '../../../common/ports/loopback.ts'
import type { SimProbe } from '../cluster/sim-probe.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { EnvelopeFaults } from './envelope-faults.ts'

/**
 * Creates the gates that apply envelope faults in front of the application's inboxes. As in a real
 * network, a delayed envelope survives a restart of its receiver, unless it is a reply.
 */
export class SimGates {
  readonly #faults: EnvelopeFaults
  /** The function that delivers an envelope to the newest inbox, keyed by pid and channel. */
  readonly #inboxes = new Map<string, (envelope: Envelope) => void>()

  constructor(faults: EnvelopeFaults) {
    this.#faults = faults
  }

  /** Returns the factory for the inbox gates of a process's node. */
  of(process: SimProcess, probe: SimProbe): GateFactory {
    return (channel, add) => {
      const admit = (envelope: Envelope): true => (probe.admitted(envelope, channel), true)
      // Inject no faults into the library's own channels, which assume ordered delivery.
      if (isLibraryChannel(channel)) return admit
      const key = `${process.pid} ${channel ?? ''}`
      const toThisInbox = (envelope: Envelope): void =>
        process.receive(() => add({ envelope, bytes: 0, take: () => admit(envelope) }))
      this.#inboxes.set(key, toThisInbox)
      const release = (envelope: Envelope): void => {
        // Never deliver a held reply to a restarted process. It reuses request ids, and would match
        // the reply to the wrong request.
        const inbox = envelope.re === undefined ? this.#inboxes.get(key) : toThisInbox
        inbox?.(envelope)
      }
      return (envelope) => this.#faults.admit(envelope, process.pid, release) && admit(envelope)
    }
  }
}
