/**
 * Finds out whether the listeners of a topic have got what this node has published. It sends
 * nothing unless a call waits.
 *
 * A closing node ends its listeners, and then answers for messages that none of them has got. So a
 * listener that leaves before it has confirmed still counts, until its node says that it stays.
 */
import { Observable, type Subscriber, type Subscription } from 'rxjs'
import { remember } from '../../../common/base/remember.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { runTask } from '../../../common/ports/environment.ts'
import type { Absence } from '../association/absences.ts'
import type { Association, Loss } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import { FEATURE } from '../association/packet.ts'
import type { Directory } from '../directory/directory.ts'
import { peerRecordsMaxOf } from '../directory/record.ts'
import type { Rendezvous } from './rendezvous.ts'
import type { TopicQueue } from './topic-queue.ts'

/** A peer that cannot say that it closes normally says goodbye within milliseconds of its listeners' end. */
const GOODBYE_MS = 1_000
/** Every release with one of these features answers a `receipt`. */
const ANSWERS_RECEIPTS = FEATURE.resume | FEATURE.farewell

/** The listeners of one topic on one node. */
interface Receiver {
  readonly topic: string
  readonly to: Association
  readonly queue: TopicQueue
  patterns: number
  /** The position of its last message in the queue. */
  end: number
}

/** One subscription of `whenPublished`. */
interface Waiter {
  readonly topic: string
  readonly subscriber: Subscriber<boolean>
  /** Whether the topic had failed at its start. */
  readonly hasFailed: boolean
  /** The position that each receiver is to confirm. Undefined until the listeners are known. */
  ends?: readonly (readonly [Receiver, number])[]
}

/** What the nodes have yet to confirm, and the calls that wait for it. */
export class Confirmations {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #rendezvous: Rendezvous
  readonly #receivers = new Map<string, Map<Association, Receiver>>()
  /** The receivers without a pattern, each with its timer if it needs one. */
  readonly #leaving = new Map<Receiver, Subscription | undefined>()
  /** The topics that may have lost a message, each with whether a call has reported that. */
  readonly #failed = new Map<string, boolean>()
  /** By topic, the lost nodes that may still run and listen. */
  readonly #cutOff = new Map<string, Map<Pid, Absence>>()
  /** By topic, the oldest first. */
  readonly #waiters = new Map<string, Set<Waiter>>()
  readonly #unasked = new Set<Waiter>()
  /** Topics may be made from data, so only as many are remembered as a node can listen to. */
  readonly #topicsMax: number
  #turn = 0
  #isCheckDue = false

  constructor(mesh: Mesh, directory: Directory, rendezvous: Rendezvous) {
    this.#mesh = mesh
    this.#directory = directory
    this.#rendezvous = rendezvous
    this.#topicsMax = peerRecordsMaxOf(mesh.limits)
  }

  /** Emits in a later task, so that a loop of calls cannot starve timers and sockets. */
  wait(topic: string): Observable<boolean> {
    return new Observable((subscriber) => {
      const waiter = { topic, subscriber, hasFailed: this.#failed.has(topic) }
      const waiters = this.#waiters.get(topic) ?? new Set()
      this.#waiters.set(topic, waiters.add(waiter))
      this.#unasked.add(waiter)
      this.#ask(waiter)
      this.checkSoon()
      return () => {
        this.#unasked.delete(waiter)
        waiters.delete(waiter)
        if (waiters.size === 0) this.#waiters.delete(topic)
      }
    })
  }

  /** Called before each message of a topic. */
  publishing(topic: string): void {
    const isReported = this.#failed.get(topic)
    if (isReported === true) this.#failed.delete(topic)
    const cutOff = this.#cutOff.get(topic)
    if (cutOff === undefined) return
    const { absences, peers } = this.#mesh
    // A node that stays away fails the topic once, and one that reconnects does until it is known.
    for (const [pid, absence] of cutOff) {
      const isCounted = isReported !== undefined && peers.get(pid)?.isReachable !== true
      if (isCounted || absences.all.get(pid) !== absence) cutOff.delete(pid)
    }
    if (cutOff.size > 0) this.fail(topic)
    else this.#cutOff.delete(topic)
  }

  queued(topic: string, to: Association): void {
    const receiver = this.#receivers.get(topic)?.get(to)
    // Only the debt of a lost node has a queue without a receiver.
    if (receiver === undefined) this.fail(topic)
    else receiver.end = receiver.queue.position
  }

  /** Notes that a node will not get some messages, which matters if it listens. */
  skipped(topic: string, to: Association): void {
    if (this.#receivers.get(topic)?.has(to) === true) this.fail(topic)
  }

  fail(topic: string): void {
    if (this.#failed.get(topic) !== false) remember(this.#failed, topic, false, this.#topicsMax)
    this.checkSoon()
  }

  added(topic: string, to: Association, queue: TopicQueue | undefined): void {
    if (to.isEnded || queue === undefined) return
    const receivers = this.#receivers.get(topic) ?? new Map<Association, Receiver>()
    const receiver = receivers.get(to) ?? { topic, to, queue, patterns: 0, end: 0 }
    this.#receivers.set(topic, receivers.set(to, receiver))
    receiver.patterns++
    this.#stopLeaving(receiver)
  }

  /** @param isWithdrawn whether a peer has just removed the pattern, so that a `mark` follows */
  removed(topic: string, to: Association, isWithdrawn: boolean): void {
    const receiver = this.#receivers.get(topic)?.get(to)
    if (receiver === undefined || --receiver.patterns > 0) return
    if (!isWithdrawn || receiver.queue.receipts.confirmed >= receiver.end)
      return this.#forget(receiver)
    const { scheduler } = this.#mesh.environment
    const saysIfClosing = (to.features & FEATURE.closing) !== 0
    const forget = (): void => this.#forget(receiver)
    this.#leaving.set(receiver, saysIfClosing ? undefined : scheduler.schedule(forget, GOODBYE_MS))
  }

  /** A peer has said whether it closes, behind the patterns that it has removed. */
  marked(from: Association, isClosing: boolean): void {
    for (const receiver of this.#leaving.keys()) {
      if (receiver.to !== from) continue
      if (isClosing) this.fail(receiver.topic)
      this.#forget(receiver)
    }
  }

  lost(association: Association, { isByPeer }: Loss): void {
    const absence = this.#mesh.absences.of(association)
    const mayRun = absence !== undefined && (isByPeer === true || absence.silentMs !== undefined)
    for (const [topic, receivers] of this.#receivers) {
      const receiver = receivers.get(association)
      if (receiver === undefined) continue
      if (!isConfirmed(receiver, receiver.end)) this.fail(topic)
      this.#forget(receiver)
      if (!mayRun) continue
      const cutOff = this.#cutOff.get(topic) ?? new Map<Pid, Absence>()
      remember(this.#cutOff, topic, cutOff.set(association.pid, absence), this.#topicsMax)
    }
  }

  /** Called when a search has ended, or the records of a peer are in. */
  found(): void {
    for (const waiter of this.#unasked) this.#ask(waiter)
    this.checkSoon()
  }

  checkSoon(): void {
    if (this.#isCheckDue || this.#waiters.size === 0) return
    this.#isCheckDue = true
    runTask(this.#mesh.environment, () => this.#check())
  }

  #ask(waiter: Waiter): void {
    const { topic, hasFailed } = waiter
    const all = [...(this.#receivers.get(topic)?.values() ?? [])]
    const open = all.filter((receiver) => !isConfirmed(receiver, receiver.end))
    const isLoading = open.some(({ to }) => this.#directory.isLoading(to))
    if (hasFailed || isLoading || this.#rendezvous.isFinding(topic)) return
    this.#unasked.delete(waiter)
    waiter.ends = open.map((receiver) => [receiver, receiver.end])
    for (const receiver of open) {
      const { to, queue, end } = receiver
      const canAnswer = (to.features & ANSWERS_RECEIPTS) !== 0 && !this.#rendezvous.isStale(to.pid)
      if (canAnswer) queue.askBehind(end, this.#turn)
      else {
        receiver.end = 0
        this.fail(topic)
      }
    }
  }

  #check(): void {
    this.#isCheckDue = false
    this.#turn++
    const results = new Map<Waiter, boolean>()
    for (const [topic, waiters] of this.#waiters) {
      const hasFailed = this.#failed.has(topic)
      if (hasFailed) this.#failed.set(topic, true)
      for (const waiter of waiters) {
        if (hasFailed || waiter.hasFailed) results.set(waiter, false)
        else if (waiter.ends?.every(([one, end]) => isConfirmed(one, end)))
          results.set(waiter, true)
        else break
      }
    }
    // Last, because a subscriber may publish and call again.
    for (const [{ subscriber }, result] of results) subscriber.next(result)
  }

  #forget(receiver: Receiver): void {
    const receivers = this.#receivers.get(receiver.topic)
    receivers?.delete(receiver.to)
    if (receivers?.size === 0) this.#receivers.delete(receiver.topic)
    receiver.end = 0
    this.#stopLeaving(receiver)
    this.checkSoon()
  }

  #stopLeaving(receiver: Receiver): void {
    this.#leaving.get(receiver)?.unsubscribe()
    this.#leaving.delete(receiver)
  }
}

/** Returns whether a receiver owes no receipt up to a position. One that has left has an `end` of 0. */
function isConfirmed({ queue, patterns, end }: Receiver, position: number): boolean {
  return end === 0 || (patterns > 0 && queue.receipts.confirmed >= position)
}
