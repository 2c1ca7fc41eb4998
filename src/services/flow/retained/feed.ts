/** Joins the fetched and the live entries of one pattern into one sequence, for all its listeners. */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Listener, Missed } from '../topics/topic-carrier.ts'
import { type Entry, type Origin, compareEntries, sizeOf } from './entry.ts'
import type { History, Retention } from './history.ts'
import { Marks } from './marks.ts'

/** What a feed needs of its topic. */
export interface FeedHost {
  readonly self: Origin
  readonly retention: Retention
  readonly history: History
  /** The processes that retain the topic, without this one. */
  readonly keepers: ReadonlyMap<Pid, Incarnation>
  /** Returns the retained entries that match, in their order. */
  entriesOf(pattern: string): readonly Entry[]
  /** Starts a round soon, unless one is running. */
  schedule(feed: Feed): void
  emit(listeners: readonly Listener[], entry: Entry, isReplayed: boolean): void
  /** Calls back for each listener, behind what was emitted. */
  tell(listeners: readonly Listener[], visit: (listener: Listener) => void): void
}

/** What one round of fetches has brought. */
export interface Round {
  /** In their order, with those of this node. */
  readonly entries: readonly Entry[]
  /** The clock of each process that has answered, at its snapshot. */
  readonly clocks: ReadonlyMap<Incarnation, number>
  /** The nodes that were asked, and those among them that have not answered. */
  readonly asked: ReadonlySet<Pid>
  readonly failed: ReadonlySet<Pid>
}

/** Nothing more can be learnt from a process that is silent, or has been replaced. */
function isOver({ asked, clocks }: Round, { pid, incarnation }: Origin): boolean {
  return asked.has(pid) && !clocks.has(incarnation)
}

/** A live entry, or something else that keeps its place among them. */
type Held = Entry | (() => void)

/**
 * An entry passes if it is above the mark of its publisher and subject. A live entry whose
 * predecessor has not passed is held, with all later ones of its publisher, until that has answered.
 */
export class Feed {
  readonly pattern: string
  readonly marks = new Marks()
  /** The nodes that the next round asks. */
  readonly wanted = new Set<Pid>()
  /** Whether the first round has yet to end. Everything is held until then. */
  isLoading = true
  readonly #host: FeedHost
  readonly #listeners = new Set<Listener>()
  #listed: readonly Listener[] | undefined
  readonly #holding = new Set<Pid>()
  #held: Held[] = []
  #heldBytes = 0
  /** By publisher, up to which stamp a fetch has nothing to add. Later entries come live. */
  readonly #fetched = new Map<Incarnation, number>()
  /** The clocks of the first round: what is older was not missed. */
  #began: Round['clocks'] = new Map()
  /** The nodes that did not answer when they were last asked. */
  readonly #silent = new Set<Pid>()
  /** With one message per subject: the latest entry that has passed. */
  readonly #latest = new Map<string, Entry>()

  constructor(host: FeedHost, pattern: string, clock: number) {
    this.#host = host
    this.pattern = pattern
    this.#fetched.set(host.self.incarnation, clock)
  }

  get needsRound(): boolean {
    return this.isLoading || this.wanted.size + this.#holding.size > 0
  }

  /** Replays what has passed to a listener, and then adds it. @param isActive false once it has left */
  join(listener: Listener, isActive: () => boolean): void {
    if (this.isLoading) return void this.#held.push(() => this.join(listener, isActive))
    if (!isActive()) return
    const [host, only] = [this.#host, [listener]]
    const replayed = new Marks()
    for (const entry of host.entriesOf(this.pattern)) {
      if (entry.stamp > this.marks.of(entry)) continue
      const mark = replayed.of(entry)
      if (mark > 0 && entry.previous > mark) this.#report(only, { pid: entry.pid, reason: 'lost' })
      replayed.set(entry)
      if (!entry.isClearing) host.emit(only, entry, true)
    }
    if (listener.ready !== undefined) host.tell(only, (one) => one.ready?.())
    this.#listeners.add(listener)
    this.#listed = undefined
  }

  leave(listener: Listener): void {
    if (this.#listeners.delete(listener)) this.#listed = undefined
  }

  /** Takes an entry that its publisher has sent. */
  receive(entry: Entry): void {
    const { pid, incarnation, previous, stamp } = entry
    const isOwn = pid === this.#host.self.pid
    if (isOwn) this.#fetched.set(incarnation, stamp)
    const known = Math.max(this.marks.of(entry), this.#fetched.get(incarnation) ?? 0)
    if (previous > known && !this.isLoading) this.#hold(pid)
    if (!this.isLoading && !this.#holding.has(pid)) return void this.#pass(entry, false)
    if (this.#heldBytes < this.#host.retention.bytes) {
      this.#held.push(entry)
      this.#heldBytes += sizeOf(entry)
    } else this.interrupted({ pid, reason: 'dropped', count: 1 })
  }

  /** Some of a publisher's entries may not have come. */
  interrupted(gap: Missed): void {
    const { pid } = gap
    const report = (): void => this.#report(this.#all(), gap)
    // One report stands for a whole overflow, whose reports would fill memory as its entries did.
    const isRepeated = this.#heldBytes >= this.#host.retention.bytes && this.wanted.has(pid)
    if (!this.isLoading && !this.#holding.has(pid)) report()
    else if (!isRepeated) this.#held.push(report)
    if (this.#host.keepers.has(pid) || gap.reason === 'dropped') this.want(pid)
    this.#holding.add(pid)
    this.#host.schedule(this)
  }

  want(pid: Pid): void {
    this.wanted.add(pid)
    this.#host.schedule(this)
  }

  forgetSubject(subject: string): void {
    this.marks.forget(subject)
    this.#latest.delete(subject)
  }

  /** Passes what a round has brought, and what was held. @returns whether others may lack some of it */
  finish(round: Round): boolean {
    const { entries, clocks } = round
    const [held, wasLoading] = [this.#held, this.isLoading]
    const live = held.filter((one) => typeof one !== 'function')
    this.#noteAnswers(round, live)
    if (wasLoading) this.#began = clocks
    this.#held = []
    this.#heldBytes = 0
    this.#holding.clear()
    /** By publisher with held entries, the fetched ones from its first held one on, descending. */
    const later = new Map<Incarnation, { readonly from: number; readonly rest: Entry[] }>()
    for (const { incarnation, stamp } of live)
      if (stamp > 0 && !later.has(incarnation)) later.set(incarnation, { from: stamp, rest: [] })
    let isNew = false
    const pass = (entry: Entry, isReplayed: boolean): void => {
      if (this.#pass(entry, isReplayed)) isNew = true
    }
    for (const entry of entries.filter((one) => !this.#comesLive(one))) {
      const { from = Infinity, rest } = later.get(entry.incarnation) ?? {}
      if (entry.stamp < from) pass(entry, true)
      else rest?.push(entry)
    }
    for (const { rest } of later.values()) rest.reverse()
    this.isLoading = false
    for (const one of held) {
      if (typeof one === 'function') {
        one()
        continue
      }
      const rest = later.get(one.incarnation)?.rest ?? []
      while ((rest.at(-1)?.stamp ?? Infinity) < one.stamp) pass(rest.pop() as Entry, !wasLoading)
      // Other nodes may have supplied its successors, and its publisher may not give it to anyone.
      if (one.stamp > 0 && isOver(round, one)) pass(one, true)
      else this.receive(one)
    }
    for (const { rest } of later.values())
      for (const entry of rest.toReversed()) pass(entry, !wasLoading)
    const { keepers, self } = this.#host
    const isOrphan = (one: Entry): boolean =>
      one.pid !== self.pid && (isOver(round, one) || keepers.get(one.pid) !== one.incarnation)
    return (isNew && !wasLoading) || live.some((one) => one.stamp > 0 && isOrphan(one))
  }

  #noteAnswers(round: Round, live: readonly Entry[]): void {
    const { clocks, failed } = round
    const { keepers, self } = this.#host
    const current = new Set([self.incarnation, ...keepers.values()])
    for (const one of this.#fetched.keys()) if (!current.has(one)) this.#fetched.delete(one)
    for (const [incarnation, clock] of clocks) this.#fetched.set(incarnation, clock)
    for (const pid of this.#silent) {
      const incarnation = keepers.get(pid)
      if (incarnation === undefined || clocks.has(incarnation)) this.#silent.delete(pid)
    }
    for (const pid of failed) this.#silent.add(pid)
    for (const one of live) if (isOver(round, one)) this.#fetched.set(one.incarnation, one.stamp)
  }

  /** A third node may be ahead of the publisher's own link to this one, and must not overtake it. */
  #comesLive({ pid, incarnation, stamp }: Entry): boolean {
    const { keepers, self } = this.#host
    const isSending =
      incarnation === self.incarnation ||
      (keepers.get(pid) === incarnation && !this.#silent.has(pid))
    return isSending && stamp > (this.#fetched.get(incarnation) ?? 0)
  }

  #hold(pid: Pid): void {
    this.#holding.add(pid)
    this.want(pid)
  }

  /** @returns whether it had not passed before */
  #pass(entry: Entry, isReplayed: boolean): boolean {
    const host = this.#host
    const { pid, incarnation, subject, stamp, previous } = entry
    const mark = this.marks.of(entry)
    const isNew = stamp === 0 || stamp > mark
    let isShown = isNew && !entry.isClearing
    if (stamp > 0 && isNew) {
      this.marks.set(entry)
      if (host.retention.count === 1) isShown = this.#replacesLatest(entry) && isShown
      const isGap = previous > (mark || (this.#began.get(incarnation) ?? 0))
      if (isGap) this.#report(this.#all(), { pid, reason: 'lost' })
    }
    // An old entry must not bring back a subject that was evicted.
    if (stamp > 0 && (isNew || host.history.has(subject))) host.history.add(entry)
    if (isShown) host.emit(this.#all(), entry, isReplayed)
    return isNew
  }

  #replacesLatest(entry: Entry): boolean {
    const latest = this.#latest.get(entry.subject)
    if (latest !== undefined && compareEntries(entry, latest) < 0) return false
    this.#latest.set(entry.subject, entry)
    return true
  }

  #report(listeners: readonly Listener[], gap: Missed): void {
    this.#host.tell(listeners, (one) => one.missed({ ...gap }))
  }

  #all(): readonly Listener[] {
    return (this.#listed ??= [...this.#listeners])
  }
}
