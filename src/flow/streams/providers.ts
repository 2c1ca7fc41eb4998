/** The services of a node: accepts or refuses streams, and drains them. */
import { NEVER, Observable, type Subscriber, take } from 'rxjs'
import { ChurnMap, ChurnSet } from '../../base/churn-map.ts'
import { countIn } from '../../base/count-in.ts'
import { isCount } from '../../base/fields.ts'
import { invalidArgument } from '../../model/check-arguments.ts'
import type { Envelope } from '../../model/envelope.ts'
import { currentContext } from '../../ports/subscriber-context.ts'
import { type Association, type Feature, patienceMs } from '../association/association.ts'
import { describeAbsence } from '../association/flow-peer.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE, type Message, isHeaders, tryDecode } from '../association/packet.ts'
import type { CallMeter } from '../call-meters.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import { quoteService } from './call.ts'
import { type Buffering, type ServedPeer, ServedStream } from './served-stream.ts'
import { emitOrFail } from '../../messaging/sink.ts'
import type { Limits } from '../../model/limits.ts'
import type { Pid } from '../../model/pid.ts'
import { PacedQueue } from '../pace.ts'
import {
  ABANDONED_ADVICE,
  type CallSlots,
  Line,
  describeHolders,
  freeSlot,
  takeSlot,
} from './slots.ts'
import { scheduleAfter } from '../../ports/long-timer.ts'

const STREAMS_MAX = 4_096
/** Longer than a usual database query. */
const ACCEPT_DELAY_MS = 20
/** A handler that keeps its slot this long without a caller causes a warning. */
const ABANDONED_WARNING_MS = 10_000

/** Returns how many calls of one service may be open between two nodes, in each direction. */
export function streamsMaxOf({ maxStreams = STREAMS_MAX }: Limits): number {
  return maxStreams
}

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
  /** Whether its streams outlast `graceMs` while their subscriber is connected but busy. */
  readonly waitsIfBusy?: boolean
  /** For a request: the channel that it is handled on, or '' for the node. */
  readonly channel?: string
  /** Counts its calls, unless they are the library's, or `run` counts them. */
  readonly meter?: CallMeter | undefined
  readonly slots: CallSlots
  readonly buffering: Buffering
  readonly until: Observable<unknown> | undefined
  /**
   * Returns the values of one call, or throws. An error within `guarded` ends the service.
   * It returns undefined if it calls `reply` or `fail` of the stream itself.
   */
  readonly run: (
    request: Envelope,
    stream: ServedStream,
    guarded: (work: () => void) => void,
  ) => Observable<unknown> | undefined
}

interface Provider {
  readonly service: Service
  readonly subscriber: Subscriber<never>
  /** The unfinished calls: those that are open, and those whose handler has not settled. */
  readonly streams: ChurnSet<ServedStream>
  /** Of the subscription. A local packet has the `AsyncLocalStorage` of its first caller. */
  readonly context: ReturnType<typeof currentContext>
  hasWarned: boolean
  ref: number
}

/** One caller. */
interface Caller extends ServedPeer {
  /** Its handlers start in the order of its calls. */
  readonly starts: PacedQueue
}

type Refusal = readonly [code: string, message: string, mayWait?: true]

/** The provider's side of streams. */
export class Providers implements Feature {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #counters: FlowCounters
  readonly #callers = new Map<Association, Caller>()
  /**
   * Those that take new calls, by name; the offered one first. While the node closes, they take only
   * the requests of this node, which its running handlers may need.
   */
  readonly #active = new Map<string, readonly Provider[]>()
  readonly #all = new Set<Provider>()
  /** Those whose `until` has emitted. */
  readonly #draining = new Set<Provider>()
  /** The requests that were running when the node began to close. */
  readonly #awaited = new Set<ServedStream>()
  readonly #unaccepted: ServedStream[] = []
  #isClosing = false
  #onDrained: (() => void) | undefined

  constructor(mesh: Mesh, directory: Directory, counters: FlowCounters) {
    this.#mesh = mesh
    this.#directory = directory
    this.#counters = counters
  }

  /** The services that take new calls. */
  get services(): readonly Service[] {
    return this.#isClosing ? [] : [...this.#active.values()].flat().map(({ service }) => service)
  }

  /** Whether `close` would wait for a handler. */
  get hasCallsToDrain(): boolean {
    if (this.#draining.size > 0) return true
    return [...this.#all].some(({ service, streams }) => service.isRequest && streams.size > 0)
  }

  /** Returns whether a request is handled on a channel, or with '' on the node itself. */
  handles(name: string, channel: string): boolean {
    return this.#find(name, channel) !== undefined
  }

  drainsOwn(name: string): boolean {
    return this.#isClosing && this.#find(name)?.service.offer === true
  }

  lastOpened(association: Association): number {
    return this.#callers.get(association)?.lastOpened ?? 0
  }

  /** Serves while subscribed, and completes once drained. */
  provide(service: Service): Observable<never> {
    return new Observable((subscriber) => {
      if (this.#isClosing) return subscriber.complete()
      const { name, offer, slots, until = NEVER } = service
      const others = this.#active.get(name) ?? []
      if (offer && others[0]?.service.offer === true) {
        const problem =
          `${quoteService(name)} is already served on node ${this.#mesh.pid}: ` +
          'subscribe only once'
        throw invalidArgument(service.isRequest ? 'handle' : 'serve', [problem])
      }
      const provider: Provider = {
        service,
        subscriber,
        streams: new ChurnSet(),
        context: currentContext(),
        hasWarned: false,
        ref: 0,
      }
      this.#active.set(name, offer ? [provider, ...others] : [...others, provider])
      this.#all.add(provider)
      subscriber.add(() => this.#stop(provider))
      if (service.isUnlisted === true) this.#mesh.listen()
      else if (offer) {
        provider.ref = this.#directory.add({ kind: 'offer', name, key: `${slots.concurrency}` })
        const { scheduler } = this.#mesh.environment
        if (slots.concurrency < Infinity) slots.line = new Line(name, slots, scheduler)
      }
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
      if (provider.service.isRequest) {
        this.#stopOffering(provider)
        for (const stream of provider.streams) this.#awaited.add(stream)
        continue
      }
      // A stream may be endless: only `until` makes a node wait for it.
      this.#withdraw(provider)
      for (const stream of provider.streams) stream.stopSource('it is closing')
    }
    this.#onDrained = onDrained
    this.#checkDrained()
  }

  /** Names the handlers that `close` has waited for in vain. */
  warnOfUndrained(): void {
    const isLeft = (one: Provider): boolean =>
      this.#draining.has(one) || [...one.streams].some((stream) => this.#awaited.has(stream))
    const left = [...this.#all].filter(isLeft)
    if (left.length === 0) return
    const { pid, environment } = this.#mesh
    const calls = left
      .map(({ service }) => `${service.slots.running} for ${quoteService(service.name)}`)
      .join(', ')
    const advice = 'raise closeTimeoutMs, or end the calls when the node starts closing'
    environment.warn?.(`node ${pid} closed while calls were still running (${calls}): ${advice}`)
  }

  /** Completes all services: the node has closed. */
  complete(): void {
    this.#isClosing = true
    for (const { subscriber } of this.#all) subscriber.complete()
  }

  opened(association: Association): void {
    const { codec, pace } = this.#mesh
    this.#callers.set(association, {
      association,
      codec,
      pace,
      counters: this.#counters,
      streams: new ChurnMap(),
      counts: new Map(),
      starts: new PacedQueue(pace),
      bytes: 0,
      lastOpened: 0,
    })
  }

  received(association: Association, message: Message): boolean {
    const [type, id, limit, byteLimit] = message.fields
    const caller = this.#callers.get(association)
    if (typeof id === 'string' && isCount(limit)) return this.#onTurns(association, type, id, limit)
    if (caller === undefined || !isCount(id)) return false
    if (type === MESSAGE.open) return this.#open(caller, id, message)
    const stream = caller.streams.get(id)
    if (type === MESSAGE.cancel) stream?.release()
    else if (type !== MESSAGE.demand) return false
    else if (isCount(limit) && isCount(byteLimit)) stream?.demand(limit, byteLimit)
    else {
      const problem = 'the request for more values is malformed'
      stream?.abort({ code: 'REQUEST_INVALID', message: problem })
    }
    return true
  }

  uses(_: Pid, association: Association | undefined): boolean {
    if (association === undefined) return false
    if ((this.#callers.get(association)?.streams.size ?? 0) > 0) return true
    return [...this.#all].some(({ service }) => service.slots.line?.has(association))
  }

  away(association: Association, awayMs: number): number {
    let nextMs = Infinity
    for (const stream of this.#callers.get(association)?.streams.values() ?? []) {
      const { id, graceMs, waitsIfBusy } = stream.setup
      const untilMs = patienceMs(association, awayMs, graceMs, waitsIfBusy)
      if (untilMs > awayMs) nextMs = Math.min(nextMs, untilMs)
      else stream.release([MESSAGE.abort, id, describeAbsence(association.pid, awayMs)])
    }
    return nextMs
  }

  lost(association: Association): void {
    const caller = this.#callers.get(association)
    this.#callers.delete(association)
    for (const { service } of this.#all) service.slots.line?.dismiss(association)
    for (const stream of caller?.streams.values() ?? []) stream.release()
  }

  #find(name: string, channel?: unknown): Provider | undefined {
    const all = this.#active.get(name)
    return channel === undefined
      ? all?.[0]
      : all?.find(({ service }) => service.channel === channel)
  }

  #onTurns(association: Association, type: unknown, name: string, count: number): boolean {
    const line = this.#find(name)?.service.slots.line
    if (type === MESSAGE.pass) line?.pass(association, count)
    else if (type !== MESSAGE.wait) return false
    else if (line === undefined) association.send([MESSAGE.turn, name, count])
    else line.wait(association, count)
    return true
  }

  #open(caller: Caller, id: number, { fields, values }: Message): boolean {
    if (id <= caller.lastOpened) return false
    caller.lastOpened = id
    const { association, pace } = caller
    const { pid, incarnation } = association
    const [, , limit, byteLimit, name, graceMs, headers, channel] = fields
    const msg = tryDecode(caller.codec, values[0])
    const hasCounts = isCount(limit) && isCount(byteLimit) && isCount(graceMs)
    if (!hasCounts || typeof name !== 'string' || !isHeaders(headers) || msg instanceof Error) {
      association.send([MESSAGE.end, id, 0, 'REQUEST_INVALID', 'the request is malformed'])
      return false
    }
    const provider = this.#admit(caller, name, channel)
    if (!('service' in provider)) {
      this.#counters.streamsRefused++
      association.send([MESSAGE.refuse, id, ...provider])
      return true
    }
    const request = { pid, incarnation, msgId: id, ...(headers && { headers }), msg }
    const stream = this.#createStream(provider, caller, request, graceMs)
    stream.demand(limit, byteLimit)
    if (provider.service.defersAccept === true) this.#deferAccept(stream)
    else if (!provider.service.isRequest) stream.accept()
    const { meter } = provider.service
    meter?.wait(1)
    caller.starts.push(() => {
      if (!stream.isRunning) return true
      stream.isStarted = true
      meter?.wait(-1)
      // The handler may end its own call, before it has returned its promise.
      const started = stream.hold()
      provider.context.runInAsyncScope(() => runHandler(provider, request, stream))
      started()
      if (stream.hasSettled) pace.refund()
      pace.spend()
      return true
    })
    return true
  }

  #deferAccept(stream: ServedStream): void {
    if (this.#unaccepted.push(stream) > 1) return
    this.#mesh.environment.scheduler.schedule(() => {
      for (const one of this.#unaccepted.splice(0)) one.accept()
    }, ACCEPT_DELAY_MS)
  }

  /** Takes a slot for a call, or returns why it is refused. */
  #admit({ association, counts }: Caller, name: string, channel: unknown): Provider | Refusal {
    const { pid, limits } = this.#mesh
    const isOwn = association.pid === pid
    const provider = this.#find(name, isOwn ? channel : undefined)
    if (provider === undefined || (!isOwn && (this.#isClosing || !provider.service.offer))) {
      const service = quoteService(name.slice(0, 300).toWellFormed())
      return ['NOT_SERVED', `node ${pid} does not serve ${service}`]
    }
    const open = counts.get(name) ?? 0
    if (open >= streamsMaxOf(limits)) {
      return [
        'OVERLOADED',
        `node ${pid} accepts at most ${streamsMaxOf(limits)} open calls to ${quoteService(name)} ` +
          `from each node: raise maxStreams on node ${pid}`,
      ]
    }
    const { slots } = provider.service
    if (takeSlot(slots, association)) return provider
    const service = quoteService(name)
    const full = `${service} on node ${pid} is at its concurrency limit of ${slots.concurrency}`
    const message = full + describeHolders(slots)
    return slots.line === undefined ? ['OVERLOADED', message] : ['OVERLOADED', message, true]
  }

  #createStream(
    provider: Provider,
    caller: Caller,
    request: Envelope,
    graceMs: number,
  ): ServedStream {
    const { service, streams } = provider
    const { meter } = service
    const startMs = meter?.start() ?? 0
    // A drain waits for the handler and for its reply, which may end in either order.
    let left = 2
    let endAbandonment: (() => void) | undefined
    const ended = (): void => {
      if (--left > 0) return
      streams.delete(stream)
      service.slots.onFreed?.()
      if (this.#awaited.delete(stream)) this.#checkDrained()
    }
    const stream: ServedStream = new ServedStream(caller, {
      id: request.msgId,
      graceMs,
      waitsIfBusy: service.isRequest || service.waitsIfBusy === true,
      isRequest: service.isRequest,
      buffering: service.buffering,
      context: provider.context,
      onReleased: () => {
        this.#counters.streamsServed--
        countIn(caller.counts, service.name, -1)
        ended()
      },
      onSettled: () => {
        if (meter !== undefined) countEnd(meter, startMs, stream, request)
        endAbandonment?.()
        freeSlot(service.slots)
        ended()
      },
      onAbandoned: () => {
        if (service.slots.abandonAfterMs === 0) stream.stopWaiting()
        else endAbandonment = this.#watchAbandoned(provider, stream)
      },
    })
    this.#counters.streamsServed++
    countIn(caller.counts, service.name, 1)
    streams.add(stream)
    caller.streams.set(request.msgId, stream)
    return stream
  }

  /** Counts a handler that runs without a caller. @returns what to call when it has ended */
  #watchAbandoned(provider: Provider, stream: ServedStream): () => void {
    const { slots } = provider.service
    const { scheduler } = this.#mesh.environment
    const mayWarn = slots.concurrency < Infinity && !provider.hasWarned
    const delayMs = slots.abandonAfterMs ?? (mayWarn ? ABANDONED_WARNING_MS : Infinity)
    const onDue = (): void =>
      slots.abandonAfterMs === undefined ? this.#warnOfAbandoned(provider) : stream.stopWaiting()
    const timer = delayMs < Infinity ? scheduleAfter(scheduler, onDue, delayMs) : undefined
    provider.subscriber.add(timer)
    slots.abandoned = (slots.abandoned ?? 0) + 1
    return () => {
      timer?.unsubscribe()
      ;(slots.abandoned as number)--
    }
  }

  #warnOfAbandoned(provider: Provider): void {
    if (provider.hasWarned) return
    provider.hasWarned = true
    const { pid, environment } = this.#mesh
    const { name, slots } = provider.service
    environment.warn?.(
      `a handler of ${quoteService(name)} on node ${pid} is still running ` +
        `${ABANDONED_WARNING_MS / 1_000} s after its caller left, and such handlers hold ` +
        `${slots.abandoned} of its ${slots.concurrency} slots: ${ABANDONED_ADVICE}`,
    )
  }

  #stopOffering({ service: { slots }, ref }: Provider): void {
    this.#directory.remove(ref)
    slots.line?.close()
    slots.line = undefined
  }

  #withdraw(provider: Provider): void {
    const { name } = provider.service
    const others = this.#active.get(name)?.filter((other) => other !== provider) ?? []
    if (others.length > 0) this.#active.set(name, others)
    else this.#active.delete(name)
    this.#stopOffering(provider)
  }

  #drain(provider: Provider): void {
    const { subscriber, service } = provider
    if (subscriber.closed) return
    this.#draining.add(provider)
    this.#withdraw(provider)
    service.slots.onFreed = () => {
      if (service.slots.running + provider.streams.size === 0) subscriber.complete()
    }
    service.slots.onFreed()
  }

  #stop(provider: Provider): void {
    this.#all.delete(provider)
    this.#draining.delete(provider)
    this.#withdraw(provider)
    const message = `node ${this.#mesh.pid} stopped serving ${quoteService(provider.service.name)}`
    for (const stream of provider.streams) {
      this.#awaited.delete(stream)
      stream.abort({ code: 'NOT_SERVED', message })
    }
    this.#checkDrained()
  }

  #checkDrained(): void {
    const onDrained = this.#onDrained
    if (onDrained === undefined || this.#draining.size + this.#awaited.size > 0) return
    this.#onDrained = undefined
    onDrained()
  }
}

function countEnd(
  meter: CallMeter,
  startMs: number,
  { isStarted, outcome }: ServedStream,
  { pid, msgId }: Envelope,
): void {
  if (!isStarted) meter.wait(-1)
  if (outcome === 'succeeded') meter.succeed(startMs)
  else if (outcome === 'cancelled') meter.cancel(startMs)
  else {
    meter.fail(startMs, outcome.error)
    meter.onFailedAnswer(pid, msgId, outcome.error)
  }
}

function runHandler(provider: Provider, request: Envelope, stream: ServedStream): void {
  const guarded = (work: () => void): void => emitOrFail(provider.subscriber, work, undefined)
  let values: Observable<unknown> | undefined
  try {
    values = provider.service.run(request, stream, guarded)
  } catch (error) {
    stream.fail(error)
  }
  if (values !== undefined) stream.start(values)
}
