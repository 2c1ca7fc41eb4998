/** Keeps calls until a provider can take them. */
import { Subscription, race, timer } from 'rxjs'
import { ClusterError } from '../../model/cluster-error.ts'
import type { Pid } from '../../model/pid.ts'
import type { Association } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import type { Directory } from '../directory/directory.ts'
import type { DirectoryRecord, RecordIndex } from '../directory/record.ts'
import { Offer, PENALTY_MS, leastPending, ownerOfKey } from './balancer.ts'
import type { Call } from './call.ts'

/** The first calls wait this long for all offers, or they would all go to the quickest peer. */
const FIRST_SYNC_MS_MAX = 1_000

/** Sends calls. */
export interface CallSender {
  hasRoom(association: Association): boolean
  send(call: Call, association: Association): void
}

/** How a call has left its provider. */
export type Outcome = 'done' | 'failed' | 'refused'

/** Follows the offers of all nodes. */
export class Router implements RecordIndex {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #sender: CallSender
  readonly #offers = new Map<string, Map<Pid, Offer>>()
  readonly #chosen = new Map<Call, Offer>()
  /** By service, the calls that any provider may take, oldest first. */
  readonly #queues = new Map<string, Set<Call>>()
  /** The calls that wait for one provider: of a pid, or of a key. */
  readonly #bound = new Set<Call>()
  /** The calls whose provider is known from the bus, and is being connected. */
  readonly #connecting = new Set<Call>()
  /** Whether the first offers are in: by service with a bus, and otherwise of all services. */
  readonly #isSynced = new Map<string | undefined, boolean>()
  readonly #following = new Subscription()
  #isScheduled = false
  #mustRetryBound = false

  constructor(mesh: Mesh, directory: Directory, sender: CallSender) {
    this.#mesh = mesh
    this.#directory = directory
    this.#sender = sender
  }

  /** Sends a call now, later, or ends it with the reason why no provider will take it. */
  route(call: Call): void {
    const { target, name } = call.setup
    if (target !== this.#mesh.pid) this.#mesh.connect()
    if (typeof target === 'number') this.#mesh.peers.get(target)?.probe()
    else if (!this.#isSynced.has(this.#mesh.bus && name)) this.#awaitOffers(name)
    if (typeof target === 'number' || target.key !== undefined) {
      // Behind those that are about to be sent: calls to one provider keep their order.
      if (this.#mustRetryBound || this.#mesh.isChanging || !this.#try(call)) this.#bound.add(call)
      return
    }
    const queue = this.#queues.get(name)
    if (queue !== undefined) queue.add(call)
    else if (!this.#try(call)) this.#queues.set(name, new Set([call]))
  }

  /** Notes that a call waits no longer, or has left its provider. */
  release(call: Call, outcome: Outcome): void {
    const { name } = call.setup
    const queue = this.#queues.get(name)
    if (queue?.delete(call) === true && queue.size === 0) this.#queues.delete(name)
    this.#bound.delete(call)
    this.#connecting.delete(call)
    this.#schedule()
    const offer = this.#chosen.get(call)
    if (offer === undefined) return
    this.#chosen.delete(call)
    offer.pending--
    const { monotonicMs, scheduler } = this.#mesh.environment
    const resume = (): void => {
      offer.isRefusing = false
      this.retryAll()
    }
    if (outcome === 'failed') offer.failed(monotonicMs())
    if (offer.isRefusing && outcome !== 'refused') resume()
    else if (!offer.isRefusing && outcome === 'refused') {
      offer.isRefusing = true
      scheduler.schedule(resume, PENALTY_MS)
    }
  }

  /** Tries all waiting calls again, after this task. */
  retryAll(): void {
    this.#mustRetryBound ||= this.#bound.size + this.#connecting.size > 0
    this.#schedule()
  }

  /** Returns why no provider has taken a call. */
  timeoutError(call: Call): ClusterError {
    const { name, target, timeoutMs } = call.setup
    const within = `within ${timeoutMs} ms`
    const offers = this.#offers.get(name)
    const pid =
      typeof target === 'number'
        ? target
        : (this.#chosen.get(call) ?? this.#ownerOf(name, target.key))?.owner.pid
    const peer = pid === undefined ? undefined : this.#mesh.peers.get(pid)
    if (peer !== undefined) {
      const code = peer.wasLost || peer.association !== undefined ? 'PEER_DOWN' : 'REQUEST_TIMEOUT'
      const reason = peer.reason ?? `it is ${peer.state}`
      return new ClusterError(
        code,
        `peer ${pid} could not be asked for ${name} ${within}: ${reason}`,
      )
    }
    if ([...(offers?.values() ?? [])].some((one) => this.#isReachable(one))) {
      return new ClusterError('OVERLOADED', `no provider of ${name} had a free slot ${within}`)
    }
    const advice = name.startsWith('request') ? ': handle needs { offer: true }' : ''
    return new ClusterError('NOT_SERVED', `no reachable node offered ${name} ${within}${advice}`)
  }

  close(): void {
    this.#following.unsubscribe()
  }

  added({ name, owner, key }: DirectoryRecord): void {
    const offers = this.#offers.get(name) ?? new Map<Pid, Offer>()
    // On a bus all callers learn of the offers in one order, and would all begin with the first.
    const turn = this.#mesh.bus === undefined ? 0 : -this.#mesh.environment.random()
    this.#offers.set(name, offers.set(owner.pid, new Offer(owner, Number(key), turn)))
    this.#mesh.peers.get(owner.pid)?.probe()
    this.retryAll()
  }

  removed({ name, owner }: DirectoryRecord): void {
    const offers = this.#offers.get(name)
    if (offers?.delete(owner.pid) === true && offers.size === 0) this.#offers.delete(name)
    this.retryAll()
  }

  #awaitOffers(name: string): void {
    const { bus, environment } = this.#mesh
    this.#isSynced.set(bus && name, false)
    this.#following.add(this.#directory.bus?.follow('offer', name, this))
    const patience = timer(FIRST_SYNC_MS_MAX, environment.scheduler)
    const first = race(this.#directory.synced({ kind: 'offer', name }), patience).subscribe(() => {
      this.#isSynced.set(bus && name, true)
      this.retryAll()
    })
    this.#following.add(first)
  }

  #schedule(): void {
    if (this.#isScheduled || (!this.#mustRetryBound && this.#queues.size === 0)) return
    this.#isScheduled = true
    this.#mesh.environment.microtask(() => {
      this.#isScheduled = false
      const bound = this.#mustRetryBound ? [...this.#bound] : []
      const connecting = this.#mustRetryBound ? [...this.#connecting] : []
      this.#mustRetryBound = false
      for (const call of connecting) if (this.#connecting.delete(call)) this.#resume(call)
      for (const call of bound)
        if (this.#bound.has(call) && this.#try(call)) this.#bound.delete(call)
      for (const [name, queue] of this.#queues) {
        for (const call of queue) {
          if (!this.#try(call)) break
          if (queue.delete(call) && queue.size === 0) this.#queues.delete(name)
        }
      }
    })
  }

  /** @returns false if the call has to wait */
  #try(call: Call): boolean {
    const { target, name } = call.setup
    if (typeof target === 'number') return this.#tryPid(call, target)
    if (!this.#isSynced.get(this.#mesh.bus && name)) return false
    const isFree = (one: Offer): boolean => {
      if (one.isRefusing || !this.#isReachable(one)) return false
      const association = this.#associationOf(one)
      return association === undefined || this.#sender.hasRoom(association)
    }
    const offer =
      target.key === undefined
        ? leastPending(
            this.#offers.get(name)?.values() ?? [],
            isFree,
            this.#mesh.environment.monotonicMs,
          )
        : this.#ownerOf(name, target.key)
    if (offer === undefined || offer.isRefusing || !this.#isReachable(offer)) return false
    offer.pending++
    this.#chosen.set(call, offer)
    this.#sendTo(call, offer)
    return true
  }

  #sendTo(call: Call, offer: Offer): void {
    const association = this.#associationOf(offer)
    if (association !== undefined) return this.#sender.send(call, association)
    this.#connecting.add(call)
    this.#mesh.reach(offer.owner.pid)
  }

  #resume(call: Call): void {
    const offer = this.#chosen.get(call) as Offer
    const isOffered = this.#offers.get(call.setup.name)?.get(offer.owner.pid) === offer
    if (isOffered && this.#isReachable(offer)) return this.#sendTo(call, offer)
    this.release(call, 'failed')
    this.route(call)
  }

  /** Returns undefined unless the provider is connected. */
  #associationOf({ owner: { pid } }: Offer): Association | undefined {
    const { peers, self } = this.#mesh
    const association = pid === self.pid ? self : peers.get(pid)?.association
    return association?.carrier.isAway === false ? association : undefined
  }

  #isReachable(offer: Offer): boolean {
    if (this.#associationOf(offer) !== undefined) return true
    const peer = this.#mesh.peers.get(offer.owner.pid)
    return this.#mesh.bus !== undefined && (!peer || peer.isReachable || peer.state === 'idle')
  }

  #tryPid(call: Call, pid: Pid): boolean {
    const { name } = call.setup
    const peer = pid === this.#mesh.pid ? undefined : this.#mesh.reach(pid)
    if (pid === this.#mesh.pid) this.#sender.send(call, this.#mesh.self)
    else if (peer === undefined) call.end(notSent(name, 'unknown-pid', `node ${pid} is not a peer`))
    else if (peer.state === 'unsupported')
      call.end(notSent(name, 'unsupported', `peer ${pid}: ${peer.reason}`))
    else if (peer.state === 'unopened')
      call.end(new ClusterError('NOT_SERVED', `node ${pid} does not serve ${name}`))
    else if (peer.association === undefined || peer.isAway) return false
    else this.#sender.send(call, peer.association)
    return true
  }

  /** A provider that is only away keeps its keys. */
  #ownerOf(name: string, key: string | undefined): Offer | undefined {
    const offers = this.#offers.get(name)
    return key === undefined ? undefined : offers?.get(ownerOfKey(key, offers.keys()) as Pid)
  }
}

/** Returns the error for something that never left this node. */
export function notSent(what: string, reason: string, detail: string): ClusterError {
  const cause = { reason, outcome: 'not-delivered', detail }
  return new ClusterError('NOT_DELIVERED', `${what} was not sent: ${reason} (${detail})`, { cause })
}
