/**
 * Tracks which peers keep a topic, which do not, and which are unknown.
 *
 * Keepers list themselves in a presence. But a silent keeper is missing there, like a peer that
 * keeps nothing, so a map could not tell whether it is complete. While a map is open, each unlisted
 * peer is therefore *probed* with a fetch.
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

/** The delay of an announcement, so that one announcement covers all changes within this time. */
const ANNOUNCE_MS = 500
const SURVEY_MS = 1_000

/**
 * A keeper whose presence entry has gone, with the last version that it has announced.
 * `isWithdrawn` is true if it has removed that itself, and was not lost.
 */
export type Leave = Origin & { readonly version: number; readonly isWithdrawn: boolean }

/** The keepers that have joined, announced a version, or left in one update of the presence. */
export interface KeepersChange {
  readonly joined: Pid[]
  readonly announced: [Pid, version: number][]
  readonly left: Leave[]
}

/**
 * A peer is *present* while it has an entry in the presence `KEEPERS`, and *empty* once it has
 * closed or has answered that it has nothing. Any other peer is *unknown*: a silent keeper has no
 * entry either.
 */
export class Keepers {
  readonly present = new Map<Pid, Incarnation>()
  /** Emits once the reachable keepers are known. */
  readonly listed = new ReplaySubject<void>()
  /**
   * Since when a keeper has been lost, or Infinity. An orderly leave resets it, if no lost process
   * may still run.
   */
  lostSinceMs = Infinity
  readonly #context: RetainedContext
  readonly #lifetime: Subscription
  readonly #name: string
  readonly #empty = new Set<Pid>()
  /**
   * The keepers that have vanished without closing, each with the time until which it is expected
   * back.
   */
  readonly #lost = new Map<Pid, number>()
  readonly #probing = new Set<Pid>()
  readonly #surveyors = new Set<() => void>()
  readonly #announced = new BehaviorSubject(0)
  #version = 0
  /** Whether a peer may have seen the present version, so that the next change must raise it. */
  #isRevealed = true
  #isListed = false
  #isSurveyDue = false

  /** Lists this node as a keeper. @throws ClusterError `OVERLOADED` if it has too many records */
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
   * Whether the first state of the presence has arrived, so that `present` has the reachable
   * keepers.
   */
  get isListed(): boolean {
    return this.#isListed
  }

  /** Whether `present` has all keepers, so none was lost recently. */
  get areAllPresent(): boolean {
    for (const [pid, untilMs] of this.#lost)
      if (untilMs <= this.#context.flow.mesh.slicer.nowMs) this.#lost.delete(pid)
    return this.#isListed && this.#lost.size === 0
  }

  /**
   * Keeps probing the unknown peers, and calls back whenever the unknown peers or the unreached
   * members may have changed.
   *
   * @returns a function that stops this
   */
  survey(onChanged: () => void): () => void {
    if (this.#surveyors.add(onChanged).size === 1) this.#context.later(() => this.#survey())
    return () => void this.#surveyors.delete(onChanged)
  }

  /** Tells the other keepers soon that this node may have entries which they lack. */
  announce(): void {
    if (this.#version === this.#announced.value)
      this.#context.after(this.#lifetime, ANNOUNCE_MS, () =>
        this.#announced.next(this.revealVersion()),
      )
    if (this.#isRevealed) this.#version++
    this.#isRevealed = false
  }

  /**
   * Returns this node's version, to be told to a peer. Once a peer has seen it, the next change
   * must raise it.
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
   * Asks an unknown peer whether it has any entry. A peer that has one also tracks itself in the
   * keepers' presence, so only an empty answer needs handling here.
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
      // The first value of an answer is its head, so a peer without entries sends only one.
      next: (values) => end(values < 2),
      error: (error: unknown) => end(isClusterError(error, 'NOT_SERVED')),
    })
    lifetime.add(probe)
  }
}
