/** The bus of one node, on the server's fan-out. */
import type { Bus } from '../../../common/ports/bus.ts'
import type { Broker } from './broker.ts'
import { PAYLOAD_BYTES_MIN } from './packets.ts'
import { type Addressee, type Self, senderOf, subjectOf } from './subjects.ts'

/** Only pid P may read the subject `n.P`; every node may read the others. */
export function natsBus(broker: Broker, { cluster, pid }: Self): Bus {
  const readerOf = (subject: string): Addressee =>
    /^n\.\d+$/.test(subject) ? Number(subject.slice(2)) : 'all'
  return {
    get maxBytes() {
      return Math.max(broker.maxBytes, PAYLOAD_BYTES_MIN)
    },
    publish: (subject, bytes) =>
      broker.publishBounded(subjectOf(cluster, pid, readerOf(subject), subject), bytes),
    subscribe: (pattern, handler) => {
      const own = subjectOf(cluster, '*', readerOf(pattern), pattern)
      return broker.subscribe(own, {
        message: ({ subject, data }) => {
          const from = senderOf(subject)
          if (from === undefined)
            broker.warn(`ignored an unrecognized message on a NATS subject matching ${own}`)
          else handler.message(from, data)
        },
        subscribed: () => handler.subscribed(),
      })
    },
  }
}
