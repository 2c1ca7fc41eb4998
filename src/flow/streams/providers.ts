/** The services of a node: accepts or refuses streams, and drains them. */
import { NEVER, Observable, type Subscriber, take, throwError } from 'rxjs'
import { isCount } from '../../base/fields.ts'
import { invalidArgument } from '../../model/check-arguments.ts'
import type { Envelope } from '../../model/envelope.ts'
import { currentContext } from '../../ports/subscriber-context.ts'
import type { CallSlots } from '../../ports/flow-port.ts'
import type { Association, Feature } from '../association/association.ts'
import { describeAbsence } from '../association/flow-peer.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE, type Message, isHeaders, tryDecode } from '../association/packet.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import { type Buffering, type ServedPeer, ServedStream } from './served-stream.ts'
import { emitOrFail } from '../../operators/internal/sink.ts'
import type { Pid } from '../../model/pid.ts'

/** The open streams of one peer, in each direction. */
export const STREAMS_MAX = 4_096
/** Longer than a usual database query. */
const ACCEPT_DELAY_MS = 20

/** One subscription of `serve` or `handle`. */
export interface Service {
  /** `stream ticks` or `request price`. */
  readonly name: string
  readonly isRequest: boolean
  readonly offer: boolean
  /** Accepts a stream a little later, so that the reply of a quick async handler shares its frame. */
  readonly defersAccept?: boolean
  /** Peers can call it by pid, but it stays out of the directory, which connects to all of them. */
  readonly isUnlisted?: boolean
  readonly slots: CallSlots
  readonly buffering: Buffering
  readonly until: Observable<unknown> | undefined
  /** Returns the values of one call, or throws. An error within `guarded` ends the service. */
  readonly run: (
    request: Envelope,
    stream: ServedStream,
    guarded: (work: () => void) => void,
  ) => Observable<unknown>
}

interface Provider {
  readonly service: Service
  readonly subscriber: Subscriber<never>
  readonly streams: Set<ServedStream>
  /** Of the subscription. A local packet has the `AsyncLocalStorage` of its first caller. */
  readonly context: ReturnType<typeof currentContext>
  ref: number
  isDraining: boolean
}

/** The provider's side of streams. */
export class Providers implements Feature {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #counters: FlowCounters
  readonly #peers = new Map<Association, ServedPeer>()
  /** Those that take new calls, by name; the offered one first. */
  readonly #active = new Map<string, readonly Provider[]>()
  readonly #all = new Set<Provider>()
  readonly #draining = new Set<Provider>()
  readonly #unaccepted: ServedStream[] = []
  #isClosing = false
  #onDrained: (() => void) | undefined

  constructor(mesh: Mesh, directory: Directory, counters: FlowCounters) {
    this.#mesh = mesh
    this.#directory = directory
    this.#counters = counters
  }

  has(name: string): boolean {
    return this.#active.has(name)
  }

  /** The services that take new calls. */
  get services(): readonly Service[] {
    return [...this.#active.values()].flat().map(({ service }) => service)
  }

  lastOpened(association: Association): number {
    return this.#peers.get(association)?.lastOpened ?? 0
  }

  /** Serves while subscribed, and completes once drained. */
  provide(service: Service): Observable<never> {
    return new Observable((subscriber) => {
      if (this.#isClosing) return subscriber.complete()
      const { name, offer, slots, until = NEVER } = service
      const others = this.#active.get(name) ?? []
      if (offer && others[0]?.service.offer === true) {
        const problem = `${name} is already served on node ${this.#mesh.pid}: subscribe once`
        throw invalidArgument(service.isRequest ? 'handle' : 'serve', [problem])
      }
      const provider: Provider = {
        service,
        subscriber,
        streams: new Set(),
        context: currentContext(),
        ref: 0,
        isDraining: false,
      }
      this.#active.set(name, offer ? [provider, ...others] : [...others, provider])
      this.#all.add(provider)
      subscriber.add(() => this.#stop(provider))
      if (service.isUnlisted === true) this.#mesh.listen()
      else if (offer)
        provider.ref = this.#directory.add({ kind: 'offer', name, key: `${slots.concurrency}` })
      return until.pipe(take(1)).subscribe({
        next: () => this.#drain(provider),
        error: (error: unknown) => subscriber.error(error),
      })
    })
  }

  /** Refuses new calls, and calls back once requests and draining services have finished. */
  close(onDrained: () => void): void {
    this.#isClosing = true
    for (const provider of [...this.#active.values()].flat()) {
      if (provider.service.isRequest) this.#drain(provider)
      else {
        // A stream may be endless: only `until` makes a node wait for it.
        this.#withdraw(provider)
        for (const stream of provider.streams) stream.stopSource()
      }
    }
    if (this.#draining.size === 0) onDrained()
    else this.#onDrained = onDrained
  }

  /** Completes all services: the node has closed. */
  complete(): void {
    this.#isClosing = true
    for (const { subscriber } of this.#all) subscriber.complete()
  }

  opened(association: Association): void {
    const shared = { association, codec: this.#mesh.codec, counters: this.#counters }
    this.#peers.set(association, { streams: new Map(), bytes: 0, lastOpened: 0, ...shared })
  }

  received(association: Association, message: Message): boolean {
    const [type, id, limit, byteLimit] = message.fields
    const peer = this.#peers.get(association)
    if (peer === undefined || !isCount(id)) return false
    if (type === MESSAGE.open) return this.#open(peer, id, message)
    const stream = peer.streams.get(id)
    if (type === MESSAGE.cancel) stream?.release()
    else if (type !== MESSAGE.demand) return false
    else if (isCount(limit) && isCount(byteLimit)) stream?.demand(limit, byteLimit)
    else stream?.abort({ code: 'REQUEST_INVALID', message: 'the demand is malformed' })
    return true
  }

  uses(_: Pid, association: Association | undefined): boolean {
    return association !== undefined && (this.#peers.get(association)?.streams.size ?? 0) > 0
  }

  away(association: Association, awayMs: number): number {
    let nextMs = Infinity
    for (const [id, stream] of this.#peers.get(association)?.streams ?? []) {
      const { graceMs } = stream.setup
      if (graceMs > awayMs) nextMs = Math.min(nextMs, graceMs)
      else stream.release([MESSAGE.abort, id, describeAbsence(association.pid, awayMs)])
    }
    return nextMs
  }

  lost(association: Association): void {
    const peer = this.#peers.get(association)
    this.#peers.delete(association)
    for (const stream of peer?.streams.values() ?? []) stream.release()
  }

  #open(peer: ServedPeer, id: number, { fields, values }: Message): boolean {
    if (id <= peer.lastOpened) return false
    peer.lastOpened = id
    const { association } = peer
    const { pid, incarnation } = association
    const [, , limit, byteLimit, name, graceMs, headers] = fields
    const msg = tryDecode(peer.codec, values[0])
    const hasCounts = isCount(limit) && isCount(byteLimit) && isCount(graceMs)
    if (!hasCounts || typeof name !== 'string' || !isHeaders(headers) || msg instanceof Error) {
      association.send([MESSAGE.end, id, 0, 'REQUEST_INVALID', 'the request is malformed'])
      return false
    }
    const provider = this.#admit(peer, name)
    if (!('service' in provider)) {
      this.#counters.streamsRefused++
      association.send([MESSAGE.refuse, id, ...provider])
      return true
    }
    const request = { pid, incarnation, msgId: id, ...(headers && { headers }), msg }
    const stream = this.#createStream(provider, peer, request, graceMs)
    stream.demand(limit, byteLimit)
    if (provider.service.defersAccept === true) this.#deferAccept(stream)
    else if (!provider.service.isRequest) stream.accept()
    provider.context.runInAsyncScope(() => stream.start(valuesOf(provider, request, stream)))
    return true
  }

  #deferAccept(stream: ServedStream): void {
    if (this.#unaccepted.push(stream) > 1) return
    this.#mesh.environment.scheduler.schedule(() => {
      for (const one of this.#unaccepted.splice(0)) one.accept()
    }, ACCEPT_DELAY_MS)
  }

  #admit(peer: ServedPeer, name: string): Provider | readonly [code: string, message: string] {
    const { pid } = this.#mesh
    const provider = this.#active.get(name)?.[0]
    if (provider === undefined || (!provider.service.offer && peer.association.pid !== pid)) {
      return ['NOT_SERVED', `node ${pid} does not serve ${name.slice(0, 300).toWellFormed()}`]
    }
    const { running, concurrency } = provider.service.slots
    if (running >= concurrency) {
      return [
        'OVERLOADED',
        `node ${pid} runs ${running} calls of ${name}, which is its concurrency`,
      ]
    }
    if (peer.streams.size < STREAMS_MAX) return provider
    return [
      'OVERLOADED',
      `node ${pid} serves ${STREAMS_MAX} streams to this node, which is the limit`,
    ]
  }

  #createStream(
    provider: Provider,
    peer: ServedPeer,
    request: Envelope,
    graceMs: number,
  ): ServedStream {
    const { service, streams, subscriber } = provider
    const stream: ServedStream = new ServedStream(peer, {
      id: request.msgId,
      graceMs,
      isRequest: service.isRequest,
      buffering: service.buffering,
      context: provider.context,
      onReleased: () => {
        service.slots.running--
        this.#counters.streamsServed--
        streams.delete(stream)
        if (provider.isDraining && streams.size === 0) subscriber.complete()
      },
    })
    service.slots.running++
    this.#counters.streamsServed++
    streams.add(stream)
    peer.streams.set(request.msgId, stream)
    return stream
  }

  #withdraw(provider: Provider): void {
    const { name } = provider.service
    const others = this.#active.get(name)?.filter((other) => other !== provider) ?? []
    if (others.length > 0) this.#active.set(name, others)
    else this.#active.delete(name)
    this.#directory.remove(provider.ref)
  }

  #drain(provider: Provider): void {
    if (provider.subscriber.closed) return
    provider.isDraining = true
    this.#draining.add(provider)
    this.#withdraw(provider)
    if (provider.streams.size === 0) provider.subscriber.complete()
  }

  #stop(provider: Provider): void {
    this.#all.delete(provider)
    this.#withdraw(provider)
    const message = `node ${this.#mesh.pid} has stopped serving ${provider.service.name}`
    for (const stream of provider.streams) stream.abort({ code: 'NOT_SERVED', message })
    if (this.#draining.delete(provider) && this.#draining.size === 0) this.#onDrained?.()
  }
}

function valuesOf(
  provider: Provider,
  request: Envelope,
  stream: ServedStream,
): Observable<unknown> {
  const guarded = (work: () => void): void => emitOrFail(provider.subscriber, work, undefined)
  try {
    return provider.service.run(request, stream, guarded)
  } catch (error) {
    return throwError(() => error)
  }
}
