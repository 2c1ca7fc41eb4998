/** Connects the inboxes of simulated nodes to the faults on envelopes. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Envelope } from '../../../common/model/envelope.ts'
import type { GateFactory } from '../../../common/ports/loopback.ts'
import type { SimProbe } from '../cluster/sim-probe.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { EnvelopeFaults } from './envelope-faults.ts'

/** The gates of all inboxes. A delayed envelope outlives a restart of its receiver, as in a network. */
export class SimGates {
  readonly #faults: EnvelopeFaults
  /** Passes an envelope to the latest inbox of a pid and channel. */
  readonly #inboxes = new Map<string, (envelope: Envelope) => void>()

  constructor(faults: EnvelopeFaults) {
    this.#faults = faults
  }

  /** Returns the gates for the node of a process. */
  of(process: SimProcess, probe: SimProbe): GateFactory {
    return (channel, add) => {
      const admit = (envelope: Envelope): true => (probe.admitted(envelope, channel), true)
      // Do not disturb the library's channels: they assume ordered delivery.
      if (isLibraryChannel(channel)) return admit
      const key = `${process.pid} ${channel ?? ''}`
      const toThisInbox = (envelope: Envelope): void =>
        process.receive(() => add({ envelope, bytes: 0, take: () => admit(envelope) }))
      this.#inboxes.set(key, toThisInbox)
      const release = (envelope: Envelope): void => {
        // A successor numbers its requests anew, and would take the reply for that of another one.
        const inbox = envelope.re === undefined ? this.#inboxes.get(key) : toThisInbox
        inbox?.(envelope)
      }
      return (envelope) => this.#faults.admit(envelope, process.pid, release) && admit(envelope)
    }
  }
}
