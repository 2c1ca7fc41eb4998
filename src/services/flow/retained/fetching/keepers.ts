/**
 * Tracks which peers are keepers of a topic (nodes that retain it), which are not, and which are
 * unknown.
 *
 * Keepers list themselves in a presence. But an unresponsive keeper is missing there, just like a
 * peer that retains nothing, so a retained map could not know whether it is complete. While a map
 * is open, each unlisted peer is therefore *probed* with a fetch.
 */
import { BehaviorSubject, ReplaySubject, type Subscription, count, merge, take } from 'rxjs'
import { ClusterError, isClusterError } from '../../../../common/model/cluster-error.ts'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { observe } from '../../observe.ts'
import { track } from '../../track.ts'
import { type PresenceUpdate, presence } from '../../presence.ts'
import { LOST_PROCESS_MS } from '../../tuning.ts'
import type { Origin } from '../history/entry.ts'
import type { RetainedContext } from '../retained-context.ts'
import { FETCH, KEEPERS } from './fetch.ts'

/**
 * How long to delay announcing a new version, so that one announcement covers all changes in this
 * time.
 */
const ANNOUNCE_MS = 500
const SURVEY_MS = 1_000

/**
 * A node that has disappeared from a topic's `KEEPERS` presence, with the last version that it
 * announced. `isWithdrawn` is true if it removed its entry itself, and false if it was lost.
 */
export type Leave = Origin & { readonly version: number; readonly isWithdrawn: boolean }

/**
 * The nodes that began retaining the topic, announced a new version, or left, in one presence
 * update.
 */
export interface KeepersChange {
  readonly joined: Pid[]
  readonly announced: [Pid, version: number][]
  readonly left: Leave[]
}

/**
 * Classifies the peers by whether they retain a topic. A peer is *present* while it has an entry in
 * the `KEEPERS` presence. It is *empty* once it has withdrawn from that presence, or is found to
 * retain nothing. Other peers are *unknown*, since they may retain the topic but be unresponsive.
 */
export class Keepers {
  readonly present = new Map<Pid, Incarnation>()
  /** Emits once it is known which reachable peers retain the topic. */
  readonly listed = new ReplaySubject<void>()
  /**
   * Since when a node that retains the topic has been lost, or Infinity if none is. A clean leave
   * also resets it, provided that no lost process may still be running.
   */
  lostSinceMs = Infinity
  readonly #context: RetainedContext
  readonly #lifetime: Subscription
  readonly #name: string
  readonly #empty = new Set<Pid>()
  /**
   * The nodes that retained the topic and vanished without closing, each with the time until which
   * it is expected back.
   */
  readonly #lost = new Map<Pid, number>()
  readonly #probing = new Set<Pid>()
  readonly #surveyors = new Set<() => void>()
  readonly #announced = new BehaviorSubject(0)
  #version = 0
  /**
   * Whether a peer may have seen the current version, in which case the next change must increment
   * it.
   */
  #isRevealed = true
  #isListed = false
  #isSurveyDue = false

  /**
   * Announces that this node retains the topic.
   * @throws ClusterError `OVERLOADED` if the node has too many records
   */
  constructor(
    context: RetainedContext,
    lifetime: Subscription,
    name: string,
    onChange: (change: KeepersChange) => void,
  ) {
    const { node, flow } = context
    this.#context = context
    this.#lifetime = lifetime
    this.#name = name
    const failures: unknown[] = []
    const entry = this.#announced.pipe(track(node, KEEPERS, name))
    lifetime.add(entry.subscribe({ error: (error: unknown) => failures.push(error) }))
    const [failure] = failures
    if (isClusterError(failure, 'OVERLOADED')) {
      const advice = 'Each retained topic takes one entry, so prefer one topic with many subjects'
      throw new ClusterError('OVERLOADED', `${failure.message}. ${advice}`)
    }
    if (failures.length > 0) throw failure
    const closings = flow.presences.withdrawn.subscribe((record) => {
      if (record.name === KEEPERS.name && record.key === name) this.#empty.add(record.owner.pid)
    })
    const updates = presence(node, KEEPERS, { key: name }).subscribe((update) => {
      onChange(this.#apply(update))
      this.#isListed = true
      this.listed.next()
      this.listed.complete()
      this.#survey()
    })
    const peers = merge(node.peers, context.unreached).subscribe(() =>
      context.later(() => this.#survey()),
    )
    for (const subscription of [closings, updates, peers]) lifetime.add(subscription)
  }

  get unknown(): Pid[] {
    return [...this.#context.node.peers.value.keys()].filter((pid) => this.#isUnknown(pid))
  }

  /**
   * Whether the initial presence state has arrived, so that `present` lists the reachable peers
   * that retain the topic.
   */
  get isListed(): boolean {
    return this.#isListed
  }

  /**
   * Whether `present` lists every node that retains the topic, meaning that none was lost recently.
   */
  get areAllPresent(): boolean {
    for (const [pid, untilMs] of this.#lost)
      if (untilMs <= this.#context.flow.mesh.slicer.nowMs) this.#lost.delete(pid)
    return this.#isListed && this.#lost.size === 0
  }

  /**
   * Keeps probing the peers that may or may not retain the topic. Calls `onChanged` whenever that
   * set, or the set of unreached cluster members, may have changed.
   * @returns a function that stops the probing and the callbacks
   */
  survey(onChanged: () => void): () => void {
    if (this.#surveyors.add(onChanged).size === 1) this.#context.later(() => this.#survey())
    return () => void this.#surveyors.delete(onChanged)
  }

  /**
   * Announces a new version after a short delay, so that peers fetch the entries that they may
   * lack.
   */
  announce(): void {
    if (this.#version === this.#announced.value)
      this.#context.after(this.#lifetime, ANNOUNCE_MS, () =>
        this.#announced.next(this.revealVersion()),
      )
    if (this.#isRevealed) this.#version++
    this.#isRevealed = false
  }

  /**
   * Returns this node's version for sending to a peer, and ensures that the next change increments
   * it.
   */
  revealVersion(): number {
    this.#isRevealed = true
    return this.#version
  }

  #apply(update: PresenceUpdate<number>): KeepersChange {
    const { mesh } = this.#context.flow
    const change: KeepersChange = { joined: [], announced: [], left: [] }
    for (const entry of update.type === 'state' ? update.entries : update.changes) {
      const { pid, incarnation, value } = entry
      const type = 'type' in entry ? entry.type : 'join'
      if (pid === mesh.pid) continue
      if (type === 'update') change.announced.push([pid, value])
      else if (type === 'join') {
        change.joined.push(pid)
        this.present.set(pid, incarnation)
        this.#empty.delete(pid)
        this.#lost.delete(pid)
        if (this.#lost.size === 0) this.lostSinceMs = Infinity
      } else {
        change.left.push({ pid, incarnation, version: value, isWithdrawn: this.#empty.has(pid) })
        if (this.present.get(pid) !== incarnation) continue
        this.present.delete(pid)
        if (!this.#empty.has(pid)) {
          this.#lost.set(pid, mesh.slicer.nowMs + LOST_PROCESS_MS)
          this.lostSinceMs = Math.min(this.lostSinceMs, mesh.slicer.nowMs)
        } else if (mesh.lostProcesses.silent.length === 0) this.lostSinceMs = Infinity
      }
    }
    return change
  }

  #isUnknown(pid: Pid): boolean {
    if (this.present.has(pid) || this.#empty.has(pid)) return false
    const peer = this.#context.node.peers.value.get(pid)
    return peer !== undefined && peer.occasional !== true
  }

  #survey(): void {
    const { node, flow } = this.#context
    if (this.#lifetime.closed || !this.#isListed) return
    for (const pid of this.#empty)
      if (!node.peers.value.has(pid) && !this.present.has(pid)) this.#empty.delete(pid)
    if (this.#surveyors.size === 0) return
    for (const pid of this.unknown) {
      flow.mesh.reach(pid)
      this.probe(pid)
    }
    for (const onChanged of this.#surveyors) onChanged()
    if (this.#isSurveyDue || this.unknown.length === 0) return
    this.#isSurveyDue = true
    this.#context.after(this.#lifetime, SURVEY_MS, () => {
      this.#isSurveyDue = false
      this.#survey()
    })
  }

  /**
   * Asks a peer that is not listed in the `KEEPERS` presence whether it has any entries. Only an
   * empty answer is handled here, because a peer with entries will also appear in that presence.
   */
  probe(pid: Pid): void {
    const [{ node, flow }, lifetime] = [this.#context, this.#lifetime]
    const isWanted = this.#isListed && (this.#surveyors.size > 0 || this.#lost.has(pid))
    if (!isWanted || lifetime.closed || !this.#isUnknown(pid) || this.#probing.has(pid)) return
    const end = (isEmpty: boolean): void => {
      this.#probing.delete(pid)
      if (!isEmpty || !this.#isUnknown(pid)) return
      this.#empty.add(pid)
      this.#lost.delete(pid)
      for (const onChanged of this.#surveyors) onChanged()
    }
    const state = flow.mesh.peers.get(pid)?.state
    if (state !== 'up')
      return end(state === 'closed' || state === 'unopened' || state === 'unsupported')
    this.#probing.add(pid)
    const answer = observe(node, pid, FETCH, [this.#name, '>', []], { graceMs: 0, demand: 2 })
    const probe = answer.pipe(take(2), count()).subscribe({
      // An answer always starts with a header value, so fewer than two values mean that the peer
      // has no entries.
      next: (values) => end(values < 2),
      error: (error: unknown) => end(isClusterError(error, 'NOT_SERVED')),
    })
    lifetime.add(probe)
  }
}
