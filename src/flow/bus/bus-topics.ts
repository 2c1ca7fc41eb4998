/** Topics with `via: 'bus'`: a message leaves once, and the server passes it to the listeners. */
import { noop } from 'rxjs'
import type { EnvelopeHeaders } from '../../model/envelope.ts'
import { BROADCAST, type Pid } from '../../model/pid.ts'
import { type Bus, tokenOf } from '../../ports/bus.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Bytes } from '../association/cells.ts'
import { isHeaders, tryDecode } from '../association/packet.ts'
import { isIncarnation } from './bus-messages.ts'
import type { FlowCounters } from '../counters.ts'
import { A_SUBJECT } from '../topics/subjects.ts'
import { Backlog } from '../topics/backlog.ts'
import { type Listener, type TopicCarrier, reportUnsent } from '../topics/topic-carrier.ts'

/** Both ends. Neither knows the other, so no session is opened. */
export class BusTopics implements TopicCarrier {
  readonly #mesh: Mesh
  readonly #bus: Bus
  readonly #counters: FlowCounters
  readonly #backlog: Backlog

  constructor(mesh: Mesh, bus: Bus, counters: FlowCounters) {
    this.#mesh = mesh
    this.#bus = bus
    this.#counters = counters
    this.#backlog = new Backlog(mesh.pace)
  }

  announce(): () => void {
    this.#mesh.connect()
    return noop
  }

  publish(topic: string, subject: string, value: unknown, headers?: EnvelopeHeaders): void {
    const { codec, limits, incarnation } = this.#mesh
    const { maxBytes } = this.#bus
    const msg = { topic, subject, value }
    this.#counters.published++
    const cell = codec.tryEncode([incarnation, subject, value, headers], limits)
    if ('reason' in cell) return reportUnsent(this.#mesh, cell, msg)
    const bytes = cell.memory.subarray(cell.start, cell.end)
    if (bytes.length > maxBytes) {
      const limit = `the server's max_payload allows at most ${maxBytes}`
      const detail = `the message is ${bytes.length} bytes, but ${limit}`
      return reportUnsent(this.#mesh, { reason: 'too-large', detail }, msg)
    }
    const detail = this.#bus.publish(subjectOf(topic, subject), bytes)
    codec.recycle(cell)
    if (detail !== undefined) reportUnsent(this.#mesh, { reason: 'queue-full', detail }, msg)
  }

  /** @returns stops listening */
  listen(topic: string, pattern: string, listener: Listener): () => void {
    let wasSubscribed = false
    this.#mesh.connect()
    return this.#bus.subscribe(subjectOf(topic, pattern), {
      message: (pid, memory) => {
        const lent = { memory, start: 0, end: memory.length }
        this.#backlog.addLent(lent, (cell) => this.#deliver(pid, cell, listener))
      },
      subscribed: () => {
        if (wasSubscribed)
          this.#backlog.after(() => listener.missed({ pid: BROADCAST, reason: 'lost' }))
        else listener.ready?.()
        wasSubscribed = true
      },
    })
  }

  #deliver(pid: Pid, cell: Bytes, listener: Listener): void {
    const channel = this.#mesh.connect()
    if (pid !== this.#mesh.pid && !channel.isPeer(pid)) return
    const fields = tryDecode(this.#mesh.codec, cell, false)
    const [incarnation, subject, msg, headers] = Array.isArray(fields) ? (fields as unknown[]) : []
    const isSubject = typeof subject === 'string' && A_SUBJECT.accepts(subject)
    if (!isIncarnation(incarnation) || !isSubject || !isHeaders(headers)) {
      return channel.badMessage(pid, 'a topic message received over NATS is malformed')
    }
    const message = { pid, incarnation, msgId: ++this.#counters.heard, subject, msg }
    listener.next(headers === undefined ? message : { headers, ...message })
  }
}

function subjectOf(topic: string, pattern: string): string {
  const tokens = pattern.split('.').map((one) => (one === '*' || one === '>' ? one : tokenOf(one)))
  return `t.${tokenOf(topic)}.${tokens.join('.')}`
}
