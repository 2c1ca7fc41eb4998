/** Samples the envelopes of a node at a cost that does not grow with its traffic. */
import { type Observable, defer, finalize, map, merge, mergeMap, repeat, take, timer } from 'rxjs'
import { messageOf } from '../common/base/thrown-text.ts'
import { codeOf } from '../services/flow/call-meters.ts'
import { FLOW_CHANNEL } from '../common/model/channel.ts'
import type { DeadReason } from '../common/model/dead-letter.ts'
import type { Envelope, EnvelopeHeaders, MsgId } from '../common/model/envelope.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Probe, SentHeader } from '../common/ports/probe.ts'
import type { TapPoint } from '../common/ports/tap.ts'
import { shorten } from '../status/preview.ts'
import { type EnvelopeSample, SAMPLE_MS } from './protocol.ts'
import type { WatchedNode } from './watched-node.ts'

/**
 * Maximum number of envelopes that a sampler inspects per period. It keeps the first few per peer.
 */
const LOOKS_MAX = 256
const PER_PEER_MAX = 2
const BYTES_PER_PERIOD = 256 * 1024
/** Maximum number of periods that a sampler pauses after a very large message. */
const REST_MAX = 8
const FAILURES_MAX = 4
const TEXT_MAX = 1_000
const BODY_BYTES_MAX = 16 * 1024

type Fields = Omit<EnvelopeSample, 'ageMs' | 'channel'>

/**
 * Samples a node's envelopes while subscribed. Only one such subscription per node works at a time,
 * so share the result.
 */
export function sampleEnvelopes(watched: WatchedNode): Observable<EnvelopeSample> {
  const envelopes = defer(() => {
    const samplers = new Map<TapPoint, Sampler>()
    return timer(0, SAMPLE_MS, watched.environment.scheduler).pipe(
      mergeMap(() =>
        watched.services.tapPoints().flatMap((point) => {
          const sampler = samplers.get(point) ?? new Sampler(watched, point)
          samplers.set(point, sampler)
          return sampler.nextPeriod()
        }),
      ),
      finalize(() => samplers.forEach((_, point) => point.set(undefined))),
    )
  })
  return merge(envelopes, sampleFailures(watched))
}

/**
 * Samples the errors of streams and `oneOf` calls, which cannot be recognized in their binary
 * packets.
 */
function sampleFailures({
  flow,
  environment,
  allowsPayloads,
}: WatchedNode): Observable<EnvelopeSample> {
  return flow.meters.failedAnswers.pipe(
    take(FAILURES_MAX),
    repeat({ delay: () => timer(SAMPLE_MS, environment.scheduler) }),
    map(({ meter: { side, name }, peer, id, error }) => ({
      ...{ peer, msgId: id, channel: FLOW_CHANNEL, ageMs: 0, isError: true },
      type: side === 'provider' ? 'sent' : 'received',
      call: shorten(error === undefined ? name : `${name} (${codeOf(error)})`, TEXT_MAX),
      error:
        allowsPayloads && error !== undefined ? shorten(messageOf(error), TEXT_MAX) : undefined,
    })),
  )
}

/**
 * Samples one channel, or the node's own inbox and outbox. It detaches itself once the period's
 * budget is spent.
 */
class Sampler implements Probe {
  readonly #watched: WatchedNode
  readonly #point: TapPoint
  readonly #samples: (readonly [atMs: number, fields: Fields])[] = []
  readonly #kept = new Map<Pid, number>()
  /**
   * A separate per-peer count for dead letters and error replies, so that other envelopes cannot
   * crowd them out.
   */
  readonly #keptFailed = new Map<Pid, number>()
  #looks = 0
  #bytes = 0

  constructor(watched: WatchedNode, point: TapPoint) {
    this.#watched = watched
    this.#point = point
  }

  /** Renews the budget, and returns the samples of the period that has ended. */
  nextPeriod(): EnvelopeSample[] {
    this.#kept.clear()
    this.#keptFailed.clear()
    this.#looks = 0
    this.#bytes = Math.max(0, Math.min(this.#bytes, REST_MAX * BYTES_PER_PERIOD) - BYTES_PER_PERIOD)
    if (this.#bytes < BYTES_PER_PERIOD) this.#point.set(this)
    const nowMs = this.#watched.environment.monotonicMs()
    const { channel } = this.#point
    return this.#samples.splice(0).map(([atMs, one]) => ({ ...one, channel, ageMs: nowMs - atMs }))
  }

  sent(peer: Pid, header: SentHeader, _decode: unknown, bytes: () => Uint8Array): void {
    const { msgId, re, isError, headers } = header
    if (!this.#wants(peer, isError ? this.#keptFailed : this.#kept)) return
    this.#keep({ type: 'sent', peer, msgId, re, isError, ...this.#payload(headers, bytes) })
  }

  received({ pid: peer, msgId, re, error, headers }: Envelope, bytes: () => Uint8Array): void {
    const isError = error !== undefined
    if (!this.#wants(peer, isError ? this.#keptFailed : this.#kept)) return
    this.#keep({ type: 'received', peer, msgId, re, isError, ...this.#payload(headers, bytes) })
  }

  dead(peer: Pid, msgId: MsgId, reason: DeadReason): void {
    if (this.#wants(peer, this.#keptFailed)) this.#keep({ type: 'dead', peer, msgId, reason })
  }

  #wants(peer: Pid, kept: Map<Pid, number>): boolean {
    if (this.#watched.services.watchers.has(peer)) return false
    if (++this.#looks >= LOOKS_MAX) this.#point.set(undefined)
    const count = kept.get(peer) ?? 0
    kept.set(peer, count + 1)
    return count < PER_PEER_MAX
  }

  #keep(fields: Fields): void {
    this.#samples.push([this.#watched.environment.monotonicMs(), fields])
  }

  /** Copies the payload still encoded, so that the dashboard's process pays for decoding it. */
  #payload(headers: EnvelopeHeaders | undefined, read: () => Uint8Array): Partial<Fields> {
    const { allowsPayloads, services } = this.#watched
    if (!allowsPayloads) return {}
    const borrowed = read()
    const bytes = borrowed.length
    this.#bytes += bytes
    if (this.#bytes >= BYTES_PER_PERIOD) this.#point.set(undefined)
    const fits = bytes <= Math.min(BODY_BYTES_MAX, services.limits.maxMessageBytes / 2)
    const body = fits ? new Uint8Array(borrowed) : undefined
    return { headers: headers && { ...headers }, bytes, body }
  }
}
