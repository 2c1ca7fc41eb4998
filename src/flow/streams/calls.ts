/** The calls of a node: sends them, reads the answers, and moves them on when a provider is lost. */
import { Observable, type Unsubscribable } from 'rxjs'
import { ClusterError } from '../../model/cluster-error.ts'
import { remoteError } from '../../operators/internal/reply-error.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import { scheduleAfter } from '../../ports/long-timer.ts'
import {
  type Association,
  type Feature,
  type Loss,
  PEER_BYTES_MAX,
} from '../association/association.ts'
import { excessOf } from '../association/cells.ts'
import { describeAbsence } from '../association/flow-peer.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE, type Message } from '../association/packet.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import { Call, type CallSetup } from './call.ts'
import { STREAMS_MAX } from './providers.ts'
import { type CallSender, type Outcome, Router, notSent } from './router.ts'
import type { Pid } from '../../model/pid.ts'

const ANSWERS = new Set<unknown>([MESSAGE.values, MESSAGE.end, MESSAGE.refuse, MESSAGE.abort])
const PROBE_MS = 500

/** The subscriber's side of streams. */
export class Calls implements Feature, CallSender {
  readonly #mesh: Mesh
  readonly #router: Router
  readonly #counters: FlowCounters
  readonly #all = new Set<Call>()
  readonly #sent = new Map<Association, Map<unknown, Call>>()
  #probeTimer: Unsubscribable | undefined
  #lastId = 0
  #isClosed = false

  constructor(mesh: Mesh, directory: Directory, counters: FlowCounters) {
    this.#mesh = mesh
    this.#counters = counters
    this.#router = directory.indexes.offer = new Router(mesh, directory, this)
  }

  call(setup: CallSetup): Observable<unknown> {
    return new Observable((subscriber) => {
      if (this.#isClosed) throw this.#closedError()
      const { codec, limits } = this.#mesh
      const request = codec.tryEncode(setup.value, limits)
      if ('reason' in request) throw notSent(setup.name, request.reason, request.detail)
      const call = new Call(setup, subscriber, request, codec)
      this.#counters.streamsObserved = this.#all.add(call).size
      subscriber.add(() => {
        this.#all.delete(call)
        this.#counters.streamsObserved = this.#all.size
        call.timer?.unsubscribe()
        this.#cancel(call, 'done')
      })
      if (!subscriber.closed) this.#route(call)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#router.close()
    this.#probeTimer?.unsubscribe()
    for (const { subscriber, context } of this.#all) {
      context.runInAsyncScope(() => subscriber.error(this.#closedError()))
    }
  }

  hasRoom(association: Association): boolean {
    const open = this.#sent.get(association)?.size ?? Infinity
    return open < STREAMS_MAX && association.controlBytes < PEER_BYTES_MAX
  }

  send(call: Call, association: Association): void {
    const excess = excessOf(call.request as EncodedMessage, association.carrier.limits)
    if (excess !== undefined)
      return call.end(notSent(call.setup.name, excess.reason, excess.detail))
    if (!this.hasRoom(association)) {
      const limit = `${STREAMS_MAX} open streams, or ${PEER_BYTES_MAX} bytes of unsent requests`
      return call.end(
        new ClusterError('OVERLOADED', `peer ${association.pid} has reached the limit of ${limit}`),
      )
    }
    this.#sent.get(association)?.set(++this.#lastId, call)
    call.open(association, this.#lastId)
    if (call.setup.graceMs === 0 && this.#mesh.bus !== undefined) this.#scheduleProbe()
  }

  opened(association: Association): void {
    this.#sent.set(association, new Map())
  }

  uses(_: Pid, association: Association | undefined): boolean {
    return association !== undefined && (this.#sent.get(association)?.size ?? 0) > 0
  }

  changed(): void {
    this.#router.retryAll()
  }

  received(association: Association, message: Message): boolean {
    const [type, id] = message.fields
    if (!ANSWERS.has(type)) return false
    const call = this.#sent.get(association)?.get(id)
    // Otherwise it was cancelled.
    const problem = call && this.#onAnswer(association, call, message)
    if (call !== undefined && problem !== undefined) {
      this.#cancel(call, 'failed')
      this.#fail(call, call.invalid(problem))
    }
    return true
  }

  away(association: Association, awayMs: number): number {
    let nextMs = Infinity
    for (const call of this.#sent.get(association)?.values() ?? []) {
      const { graceMs } = call.setup
      if (graceMs > awayMs) nextMs = Math.min(nextMs, graceMs)
      else this.#onLost(call, describeAbsence(association.pid, awayMs), true)
    }
    return nextMs
  }

  lost(association: Association, { message, lastOpened = Infinity }: Loss): void {
    for (const call of this.#sent.get(association)?.values() ?? []) {
      this.#onLost(call, message, call.id <= lastOpened)
    }
    this.#sent.delete(association)
  }

  /** A broker reveals a crash only to a sender, so calls without grace keep sending a no-op. */
  #scheduleProbe(): void {
    this.#probeTimer ??= this.#mesh.environment.scheduler.schedule(() => {
      this.#probeTimer = undefined
      for (const [association, calls] of this.#sent) {
        if (![...calls.values()].some(({ setup }) => setup.graceMs === 0)) continue
        association.send([MESSAGE.cancel, 0])
        this.#scheduleProbe()
      }
    }, PROBE_MS)
  }

  /** @returns what is wrong with the message, if anything */
  #onAnswer({ pid }: Association, call: Call, { fields, values }: Message): string | undefined {
    const [type, , first, second, third] = fields
    const isRequest = call.setup.decode === undefined
    if (type === MESSAGE.values && first === call.received) {
      if (!isRequest) {
        call.timer?.unsubscribe()
        call.timer = undefined
      }
      this.#counters.valuesReceived += values.length
      return call.receive(values) ? undefined : 'has sent values beyond the demand'
    }
    if (type === MESSAGE.end && first === call.received && second === undefined) {
      if (isRequest && first === 0) return 'has completed without a reply'
      this.#release(call, 'done')
      call.end()
    } else if (type === MESSAGE.abort && typeof first === 'string') {
      this.#onLost(call, `peer ${pid} has given up: ${first}`, true)
    } else if (typeof second !== 'string') return 'has sent a malformed or misnumbered message'
    else if (type === MESSAGE.end && typeof third === 'string') {
      this.#release(call, 'failed')
      this.#fail(call, remoteError(pid, { code: second, message: third }))
    } else if (type === MESSAGE.refuse && call.received === 0) {
      this.#onRefused(call, first === 'OVERLOADED' ? first : 'NOT_SERVED', second)
    } else return 'has sent a malformed message'
    return undefined
  }

  #onRefused(call: Call, code: 'OVERLOADED' | 'NOT_SERVED', message: string): void {
    const { target } = call.setup
    const isFinal =
      typeof target === 'number' || (target.key !== undefined && code === 'OVERLOADED')
    this.#release(call, isFinal ? 'failed' : 'refused')
    if (isFinal) this.#fail(call, new ClusterError(code, message))
    else this.#route(call)
  }

  #onLost(call: Call, message: string, mayHaveRun: boolean): void {
    const { name, target, idempotent } = call.setup
    this.#cancel(call, 'failed')
    const error = new ClusterError('PEER_DOWN', `${name} has ended: ${message}`)
    // After a value, another provider would break the order.
    const canMove = typeof target !== 'number' && call.received === 0
    if (!canMove || (mayHaveRun && !idempotent)) return this.#fail(call, error)
    if (mayHaveRun) {
      // The grace period must not have used up the time of the next provider.
      call.loss = error
      call.timer?.unsubscribe()
      call.timer = undefined
    }
    this.#route(call)
  }

  #route(call: Call): void {
    const { scheduler } = this.#mesh.environment
    call.timer ??= scheduleAfter(scheduler, () => this.#onTimeout(call), call.setup.timeoutMs)
    this.#router.route(call)
  }

  #onTimeout(call: Call): void {
    const { association, setup } = call
    if (association === undefined)
      return this.#fail(call, call.loss ?? this.#router.timeoutError(call))
    const { pid, carrier } = association
    if (carrier.isAway) return this.#onLost(call, `peer ${pid} is unreachable`, true)
    const message = `peer ${pid} has not answered ${setup.name} within ${setup.timeoutMs} ms`
    this.#cancel(call, 'failed')
    this.#fail(call, new ClusterError('REQUEST_TIMEOUT', message))
  }

  #fail(call: Call, error: ClusterError): void {
    this.#counters.streamsFailed++
    call.end(error)
  }

  #cancel(call: Call, outcome: Outcome): void {
    call.association?.send([MESSAGE.cancel, call.id])
    this.#release(call, outcome)
  }

  #release(call: Call, outcome: Outcome): void {
    if (call.association !== undefined) this.#sent.get(call.association)?.delete(call.id)
    call.association = undefined
    this.#router.release(call, outcome)
  }

  #closedError(): ClusterError {
    return new ClusterError('CLOSED', `node ${this.#mesh.pid} was closed`)
  }
}
