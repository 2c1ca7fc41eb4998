/** One retained topic on one node: its history, and a feed for each pattern that the node follows. */
import { BehaviorSubject, type Observable, Subscription, noop, timer } from 'rxjs'
import type { EnvelopeHeaders, Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import { type Bytes, excessOf } from '../association/cells.ts'
import { MESSAGE } from '../association/packet.ts'
import type { Flow } from '../flow.ts'
import { observe } from '../observe.ts'
import { eachInTurn } from '../pace.ts'
import type { Backlog } from '../topics/backlog.ts'
import { copierOf } from '../topics/message-copies.ts'
import { SubjectTrie } from '../topics/subjects.ts'
import { type Listener, type TopicMessage, reportUnsent } from '../topics/topic-carrier.ts'
import { type PresenceUpdate, presence, track } from '../track.ts'
import { type Entry, type Origin, compareEntries, entryOf } from './entry.ts'
import { Feed } from './feed.ts'
import { FETCH, FETCHED_EXTRA_BYTES, type Fetched, KEEPERS, type Question } from './fetch.ts'
import { History, type Retention } from './history.ts'
import { Rounds, type RoundsHost } from './rounds.ts'

/** A publisher follows the subjects that it publishes. Beyond this many, it follows all. */
const PUBLISHED_MAX = 256
const SWEEP_MS = 10_000
/** The changes of this long are announced together. */
const ANNOUNCE_MS = 500

/** What the retained topics of a node share. */
export interface Shared {
  readonly node: Mailbox<unknown, never>
  readonly flow: Flow
  readonly backlog: Backlog
  /** Ends when the node closes. */
  readonly life: Subscription
  /** The highest stamp that this node has given or received. */
  clock: number
  nextStamp(): number
  /** Runs work in order, after the code of the application that is running. */
  later(work: () => void): void
}

interface Followed {
  readonly feed: Feed
  readonly life: Subscription
  users: number
}

/** It lasts from its first use until the node closes. */
export class RetainedTopic implements RoundsHost {
  readonly name: string
  readonly self: Origin
  readonly retention: Retention
  readonly history: History
  readonly keepers = new Map<Pid, Incarnation>()
  readonly #shared: Shared
  readonly #rounds: Rounds
  readonly #followed = new Map<string, Followed>()
  readonly #matching = new SubjectTrie<Feed>()
  /** Ends the following of each subject, or of `>`, for the sake of publishing. */
  readonly #published = new Map<string, () => void>()
  /** By subject, the stamp of this node's last entry. */
  readonly #ownStamps = new Map<string, number>()
  readonly #version = new BehaviorSubject(0)
  /** The work that waits until the keepers are known. */
  #starting: (() => void)[] | undefined = []
  /** The subjects that no feed matched at the last sweep. */
  #unwanted = new Set<string>()
  #isSweepDue = false
  #isAnnouncementDue = false

  /** @throws ClusterError `OVERLOADED` */
  constructor(shared: Shared, name: string, retention: Retention) {
    const { node, flow, life } = shared
    this.#shared = shared
    this.name = name
    this.self = flow.mesh
    this.retention = retention
    this.history = new History(retention, (subject) => {
      this.#ownStamps.delete(subject)
      for (const feed of this.#matching.match(subject)) feed.forgetSubject(subject)
    })
    this.#rounds = new Rounds(this, flow.mesh)
    const failures: unknown[] = []
    const entry = this.#version.pipe(track(node, KEEPERS, name))
    life.add(entry.subscribe({ error: (error: unknown) => failures.push(error) }))
    if (failures.length > 0) throw failures[0]
    life.add(presence(node, KEEPERS, { key: name }).subscribe((update) => this.#onKeepers(update)))
    flow.listeners.taps.set(name, (origin, fields, cell) => this.#onCell(origin, fields, cell))
  }

  listen(pattern: string, listener: Listener): () => void {
    const { feed, stop } = this.#follow(pattern)
    let isActive = true
    this.#shared.later(() => feed.join(listener, () => isActive))
    return () => {
      isActive = false
      feed.leave(listener)
      stop()
    }
  }

  /** @param content undefined clears the subject */
  publish(
    subject: string,
    content: { value: unknown; headers: EnvelopeHeaders | undefined } | undefined,
  ): void {
    const { name } = this
    const { mesh, publishers } = this.#shared.flow
    this.#followPublished(subject)
    const order = [this.#shared.nextStamp(), this.#ownStamps.get(subject) ?? 0]
    // A node that retains nothing finds no topic without a name, and so emits no clearing.
    const fields =
      content === undefined
        ? ['', subject, undefined, undefined, ...order, name]
        : [name, subject, content.value, content.headers, ...order]
    const cell = mesh.codec.tryEncode(fields, mesh.limits)
    const unsent = { topic: name, subject, value: content?.value }
    if ('reason' in cell) return reportUnsent(mesh, cell, unsent)
    const excess = excessOf(cell, {
      maxMessageBytes: mesh.limits.maxMessageBytes - FETCHED_EXTRA_BYTES,
      maxMessageValues: mesh.limits.maxMessageValues,
    })
    if (excess !== undefined) {
      const detail = `${excess.detail}, after ${FETCHED_EXTRA_BYTES} bytes for retaining it`
      return reportUnsent(mesh, { ...excess, detail }, unsent)
    }
    const entry = entryOf(mesh, fields, cell, mesh.pace.nowMs) as Entry
    this.#ownStamps.set(subject, entry.stamp)
    this.history.add(entry)
    const feeds = this.#matching.match(subject)
    this.#shared.later(() => feeds.forEach((feed) => feed.receive(entry)))
    this.#sweepSoon()
    publishers.publishCell({ topic: name, subject, cell }, content?.value)
  }

  entriesOf(pattern: string): readonly Entry[] {
    const { nowMs } = this.#shared.flow.mesh.pace
    if (!/[*>]/.test(pattern)) return this.history.of(pattern, nowMs)
    const only = new SubjectTrie<true>()
    only.count(pattern, true, 1)
    return [...this.history.subjects()]
      .flatMap((subject) => (only.match(subject).length > 0 ? this.history.of(subject, nowMs) : []))
      .sort(compareEntries)
  }

  schedule(feed: Feed): void {
    this.#rounds.schedule(feed)
  }

  emit(listeners: readonly Listener[], entry: Entry, replayed: boolean): void {
    this.#sweepSoon()
    if (listeners.length === 0) return
    const { backlog, flow } = this.#shared
    const { codec, pace } = flow.mesh
    const { pid, incarnation, subject, stamp } = entry
    const id = stamp === 0 ? undefined : `${stamp}-${pid}`
    backlog.add([entry.cell], (cell) => {
      const [, , msg, headers] = codec.decode(cell) as [string, string, unknown, EnvelopeHeaders?]
      const bare = { pid, incarnation, msgId: flow.listeners.countHeard(), subject, msg }
      const message: TopicMessage = headers === undefined ? bare : { headers, ...bare }
      const copy = copierOf(message, cell, codec)
      return eachInTurn(pace, listeners, (listener, isLast) =>
        listener.next(Object.assign(isLast ? message : copy(), { replayed, id })),
      )
    })
  }

  tell(listeners: readonly Listener[], visit: (listener: Listener) => void): void {
    this.#shared.backlog.after(listeners, visit)
  }

  fetch(pid: Pid, question: Question): Observable<Fetched> {
    return observe(this.#shared.node, pid, FETCH, question, { graceMs: 0 })
  }

  witness(stamp: number): void {
    this.#shared.clock = Math.max(this.#shared.clock, stamp)
    this.#sweepSoon()
  }

  onCaughtUp(): void {
    if (this.#isAnnouncementDue) return
    this.#isAnnouncementDue = true
    this.#after(ANNOUNCE_MS, () => {
      this.#isAnnouncementDue = false
      this.#version.next(this.#version.value + 1)
    })
  }

  /** @throws ClusterError `OVERLOADED` */
  #follow(pattern: string): { readonly feed: Feed; readonly stop: () => void } {
    const followed = this.#followed.get(pattern) ?? this.#open(pattern)
    followed.users++
    const stop = (): void => {
      if (--followed.users === 0) followed.life.unsubscribe()
    }
    return { feed: followed.feed, stop }
  }

  #open(pattern: string): Followed {
    const { flow, clock } = this.#shared
    const feed = new Feed(this, pattern, clock)
    const life = new Subscription()
    const start = (): void => void (life.closed || this.#rounds.add(feed, life))
    const stop = flow.listeners.listen(this.name, pattern, {
      next: noop,
      missed: (gap) => {
        feed.interrupted(gap)
        // This node may have got more of that publisher than others.
        if (gap.reason === 'lost') this.onCaughtUp()
      },
      // From now on each publisher sends what is not in its snapshot.
      ready: () => (this.#starting === undefined ? start() : this.#starting.push(start)),
    })
    const followed = { feed, life, users: 0 }
    this.#followed.set(pattern, followed)
    this.#matching.count(pattern, feed, 1)
    life.add(() => {
      stop()
      this.#followed.delete(pattern)
      this.#matching.count(pattern, feed, -1)
    })
    this.#shared.life.add(life)
    return followed
  }

  /** Without this, a node that only publishes would keep a value that others have replaced. */
  #followPublished(subject: string): void {
    const published = this.#published
    if (published.has('>') || published.has(subject)) return
    const pattern = published.size < PUBLISHED_MAX ? subject : '>'
    const { stop } = this.#follow(pattern)
    if (pattern === '>') {
      for (const end of published.values()) end()
      published.clear()
    }
    published.set(pattern, stop)
  }

  #onCell(origin: Origin, fields: readonly unknown[], cell: Bytes): void {
    const { mesh } = this.#shared.flow
    const entry = entryOf(origin, fields, cell, mesh.pace.nowMs)
    if (entry === undefined) return mesh.reportMalformed(origin.pid, MESSAGE.publish)
    this.witness(entry.stamp)
    // Its publisher has left meanwhile, and so cannot give it to the others.
    if (entry.stamp > 0 && !this.keepers.has(entry.pid)) this.onCaughtUp()
    for (const feed of this.#matching.match(entry.subject)) feed.receive(entry)
  }

  #onKeepers(update: PresenceUpdate<number>): void {
    const changed = new Set<Pid>()
    let hasLeft = false
    for (const one of update.type === 'state' ? update.entries : update.changes) {
      if (one.pid === this.self.pid) continue
      if (!('type' in one) || one.type !== 'leave') this.keepers.set(one.pid, one.incarnation)
      else if (this.keepers.get(one.pid) === one.incarnation) this.keepers.delete(one.pid)
      hasLeft ||= 'type' in one && one.type === 'leave'
      changed.add(one.pid)
    }
    // The last entries of a node that has left may have reached only some of the others.
    if (hasLeft) this.onCaughtUp()
    const pids = [...this.keepers.keys()].filter((pid) => hasLeft || changed.has(pid))
    for (const { feed } of this.#followed.values()) {
      for (const pid of pids) feed.want(pid)
      if (hasLeft) feed.want(this.self.pid)
    }
    const starting = this.#starting ?? []
    this.#starting = undefined
    for (const start of starting) start()
  }

  #sweepSoon(): void {
    if (this.#isSweepDue) return
    this.#isSweepDue = true
    this.#after(SWEEP_MS, () => {
      const { history } = this
      history.expire(this.#shared.flow.mesh.pace.nowMs)
      // Not at once: a peer may be about to fetch them, or the listener to come back.
      const unwanted = [...history.subjects()].filter((one) => !this.#matching.match(one).length)
      for (const subject of unwanted) if (this.#unwanted.has(subject)) history.forget(subject)
      this.#unwanted = new Set(unwanted.filter((subject) => history.has(subject)))
      this.#isSweepDue = false
      if (!history.isEmpty) this.#sweepSoon()
    })
  }

  #after(delayMs: number, work: () => void): void {
    const { flow, life } = this.#shared
    if (!life.closed) life.add(timer(delayMs, flow.mesh.environment.scheduler).subscribe(work))
  }
}
