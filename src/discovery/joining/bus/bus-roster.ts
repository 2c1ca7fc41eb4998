/**
 * Takes the peers of a node from the heartbeats on a bus.
 *
 *     named ── a note ──▶ present ── silent for LOSS_MS ──▶ lost ── its grace ends ──▶ forgotten
 *
 * A lost member has no records, but is still a peer. A note makes it present again, even if it was
 * forgotten. A goodbye ends its incarnation for good.
 *
 * A NATS server can lose the subject of the heartbeats on one route, while all else still arrives.
 * So a silent member is asked on its own subject before it is lost.
 */
import { AsyncSubject, Observable, Subject, Subscription, audit, interval, noop } from 'rxjs'
import { takeUntil, throttleTime, timer } from 'rxjs'
import { remember } from '../../../common/base/remember.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Beat, BusMembers, Digest } from '../../../common/ports/bus-members.ts'
import type { Bus } from '../../../common/ports/bus.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import { Hosts, REMEMBERED_MEMBERS_MAX } from '../../../common/ports/instance-view.ts'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import { internalsOf } from '../../../node/node-internals.ts'
import { BACK_OFF_MS, LOSS_MS, PING_MS, RETURN_MS } from '../../../services/flow/tuning.ts'
import { SILENT_MS, STALL_MS, TICK_MS } from '../../../services/flow/tuning.ts'
import { isClient, isPermanent } from '../pids.ts'
import { Echo } from './echo.ts'
import { type Note, endpointOf, parseNote, subjectOfNotes } from './notes.ts'

/** How late a message may be, and still be on time: a round trip between continents. */
const DELAY_MS = 500
/** Changes within this time share a heartbeat. It is half of what a search for records waits. */
const SHARE_MS = 100
/** How long the roster stays unsettled: as long as a search for records waits for a further answer. */
const SETTLE_MS = 2 * SHARE_MS
/** So many members name the others to a newcomer. All would make a join quadratic. */
const NAMERS = 8
/** When a silent member is first asked: its heartbeat is overdue, and two questions fit before its loss. */
const ASK_MS = LOSS_MS - 2 * PING_MS
/** So many answers without a heartbeat cause a warning. A pause explains one, and a reconnection another. */
const BARE_ANSWERS_MAX = 3

interface Member {
  /** Its last note; undefined while it has only been named. */
  note?: Note
  /** Its silence, and the part of that with its link down. Both stand still without an echo. */
  silentMs: number
  downMs: number
  readonly addedMs: number
  heardMs: number
  /** When it last connected to a server. It has dropped its links then, which only a PING finds. */
  helloMs: number
  /** When it last returned after either side had given the other up. */
  reunitedMs?: number
  /** How often an answer has ended its silence since its last heartbeat. */
  bareAnswers: number
}

export class BusRoster implements BusMembers {
  readonly reception: Echo
  readonly beats: Subject<Beat> = new Subject()
  readonly returns: Subject<void> = new Subject()
  readonly hosts: Hosts = new Hosts()
  digest = (): Digest => ({})
  hasJoined = false
  /** Whether a running member has sent this node the member list. */
  hasMetCluster = false
  readonly #bus: Bus
  readonly #environment: Environment
  readonly #host: string
  readonly #members = new Map<Pid, Member>()
  readonly #lost = new Map<Pid, Incarnation | undefined>()
  readonly #left = new Map<Pid, Incarnation | undefined>()
  readonly #changes = new Subject<void>()
  readonly #byeEchoed = new Subject<void>()
  #node!: ClusterNode
  /** When this node was last without the server, without any member, or frozen. */
  #aloneMs = -Infinity
  /** When a member last started, returned or changed its definitions, or this node could not hear of that. */
  #unsettledMs = -Infinity
  #beatMs = 0
  /** Whether a note for all has come back. Permissions may deny those, and still allow the echo. */
  #isAudible = false

  constructor(bus: Bus, pid: Pid, environment: Environment, host: string) {
    this.reception = new Echo(bus, subjectOfNotes(pid))
    this.#bus = bus
    this.#environment = environment
    this.#host = host
  }

  /** Call it once the node is bound: a second process with its pid must stay silent. */
  start(node: ClusterNode, graceMs: number): void {
    this.#node = node
    const internals = internalsOf(node)
    const { scheduler, monotonicMs } = this.#environment
    this.#beatMs = monotonicMs()
    const message = (pid: Pid, bytes: Uint8Array): void => this.#onMessage(pid, bytes)
    const subscribed = (): void => this.#onConnected()
    const life = new Subscription()
    life.add(this.#bus.subscribe(subjectOfNotes(node.pid), { message, subscribed: noop }))
    const stopHearingAll = this.#bus.subscribe(subjectOfNotes('all'), { message, subscribed })
    const ticks = interval(TICK_MS, scheduler).pipe(takeUntil(node.closed))
    ticks.subscribe(() => this.#tick(graceMs))
    const changes = this.#changes.pipe(
      audit(() => new Observable<void>((due) => this.#environment.microtask(() => due.next()))),
      throttleTime(SHARE_MS, scheduler, { leading: true, trailing: true }),
      takeUntil(node.closed),
    )
    changes.subscribe(() => this.#send('all', { type: 'beat' }))
    internals.events.subscribe((event) => {
      if (event.type === 'link' && event.goodbye)
        this.#onLeft(event.pid, internals.incarnationOf(event.pid))
    })
    // A member without a link to this node gets no goodbye there, so `close` waits for the `bye`.
    const released = new AsyncSubject<never>()
    internals.awaitRelease(released)
    life.add(() => released.complete())
    node.closed.subscribe(() => {
      // Before the last round trip. If a connection ends during an unsubscription, nats-server 2.9
      // can withdraw that subject from its routes, although other clients still subscribe.
      stopHearingAll()
      for (const to of ['all', node.pid] as const) this.#send(to, { type: 'bye' })
      const wait = timer(this.reception.outage === undefined ? DELAY_MS : 0, scheduler)
      wait.pipe(takeUntil(this.#byeEchoed)).subscribe({ complete: () => life.unsubscribe() })
    })
  }

  get isSettled(): boolean {
    return this.hasJoined && this.#environment.monotonicMs() - this.#unsettledMs >= SETTLE_MS
  }

  beatSoon(): void {
    this.#changes.next()
  }

  has(pid: Pid): boolean {
    return this.#members.has(pid)
  }

  vouchesFor(pid: Pid): boolean {
    const member = this.#members.get(pid)
    const sinceMs = this.#environment.monotonicMs() - PING_MS - DELAY_MS
    return member !== undefined && member.heardMs > sinceMs && member.helloMs < sinceMs
  }

  wasApartFrom(pid: Pid): boolean {
    const { reunitedMs = -Infinity } = this.#members.get(pid) ?? {}
    return this.#lost.has(pid) || this.#environment.monotonicMs() - reunitedMs < RETURN_MS
  }

  ownersOf(hash: string): readonly Pid[] {
    // A member that only changes its server is back sooner.
    return this.everyOwnerOf(hash).filter(
      (pid) => !this.#lost.has(pid) && (this.#members.get(pid) as Member).downMs <= BACK_OFF_MS,
    )
  }

  everyOwnerOf(hash: string): readonly Pid[] {
    const owners = [...this.#members].filter(([, { note }]) => !note || hash in note.digest)
    return owners.map(([pid]) => pid)
  }

  /** The members that are not lost. */
  get #present(): Pid[] {
    return [...this.#members.keys()].filter((pid) => !this.#lost.has(pid))
  }

  #isDown(pid: Pid): boolean {
    return this.#node.links.value.get(pid)?.state === 'down'
  }

  #onConnected(): void {
    if (this.hasJoined) this.#onOutage()
    this.#send('all', { type: 'hello', host: this.#host })
  }

  /** The others may reconnect later than this node, so each gets its whole time again. */
  #onOutage(): void {
    this.reception.noteOutage()
    this.#aloneMs = this.#unsettledMs = this.#environment.monotonicMs()
    for (const member of this.#members.values()) member.silentMs = member.downMs = 0
  }

  #tick(graceMs: number): void {
    const nowMs = this.#environment.monotonicMs()
    // By the clock, because a busy process has fewer ticks.
    const lateMs = nowMs - this.#beatMs - PING_MS
    if (lateMs > STALL_MS || this.#present.every(isClient)) this.#aloneMs = nowMs
    if (lateMs > -TICK_MS / 2) {
      this.#beatMs = nowMs
      this.#send('all', { type: 'beat' })
    }
    const wasHeard = this.reception.tick()
    if (this.reception.outage !== undefined) this.#onOutage()
    else if (wasHeard) for (const [pid, member] of this.#members) this.#age(pid, member, graceMs)
  }

  #age(pid: Pid, member: Member, graceMs: number): void {
    const isDown = this.#isDown(pid)
    member.silentMs += TICK_MS
    member.downMs = isDown ? member.downMs + TICK_MS : 0
    // Named, but nothing listens: often this process before its crash. A busy one fails later.
    const hasEnded = member.note === undefined && isDown && member.silentMs <= PING_MS
    const isRemoved = !internalsOf(this.#node).peers.current.has(pid)
    const isOver = hasEnded || isRemoved || member.silentMs > SILENT_MS + graceMs
    if (isOver || member.silentMs > LOSS_MS) this.#lose(pid, member)
    if (isOver) this.#forget(pid)
    else if (member.silentMs === LOSS_MS) this.#loseOnTime(pid, member)
    else if (!isDown && [ASK_MS, ASK_MS + PING_MS].includes(member.silentMs))
      this.#send(pid, { type: 'hello', host: this.#host })
  }

  /** Loses a member between two ticks, when the others do, so that keys move and maps repair once. */
  #loseOnTime(pid: Pid, member: Member): void {
    const { monotonicMs, scheduler } = this.#environment
    const due = timer(Math.max(0, member.heardMs + LOSS_MS - monotonicMs()), scheduler)
    due.pipe(takeUntil(this.#node.closed)).subscribe(() => {
      if (this.#members.get(pid) === member && member.silentMs >= LOSS_MS) this.#lose(pid, member)
    })
  }

  #onMessage(pid: Pid, bytes: Uint8Array): void {
    const isOwn = pid === this.#node.pid
    this.#isAudible ||= isOwn && bytes.length > 0
    if (isOwn && this.#isAudible) this.reception.heard()
    if (isOwn && bytes.length === 0) return
    const note = parseNote(bytes)
    if (note === undefined) this.#warn('ignores a malformed heartbeat on NATS')
    else if (isOwn) this.#onOwn(note)
    else if (note.type === 'bye') this.#onLeft(pid, note.incarnation)
    else if (this.#left.get(pid) !== note.incarnation) this.#onNote(pid, note)
  }

  #onOwn({ type, incarnation }: Note): void {
    if (type === 'bye') this.#byeEchoed.next()
    else if (incarnation !== this.#node.incarnation)
      this.#warn('hears another process with its pid on NATS: stop one of them')
  }

  #onNote(pid: Pid, note: Note): void {
    const { type, incarnation, digest, host, members } = note
    // A closing node takes no new peer, so a newcomer must not wait for it.
    if (this.#node.isClosing && !this.#members.has(pid)) return this.#send(pid, { type: 'bye' })
    const member = this.#members.get(pid) ?? this.#add(pid)
    if (member === undefined) return
    const isNew = member.note?.incarnation !== incarnation
    const wasGivenUp = this.#lost.get(pid) === incarnation
    this.#lost.delete(pid)
    if (type === 'beat') member.bareAnswers = 0
    else if (type === 'welcome' && member.silentMs >= ASK_MS) this.#onBareAnswer(pid, member)
    member.heardMs = this.#environment.monotonicMs()
    if (wasGivenUp || isUnsettling(note, member.note)) this.#unsettledMs = member.heardMs
    member.note = note
    member.silentMs = member.downMs = 0
    if (type === 'hello') member.helloMs = member.heardMs
    if (wasGivenUp || note.wasGivenUp === true) {
      member.reunitedMs = member.heardMs
      // The whole other side must learn of this node at once, or its keys have two owners there.
      this.beatSoon()
    }
    if (host !== undefined) this.hosts.name(pid, host)
    const isReplaced = note.isSuccessor === true && members && this.#areAllNew([pid, ...members])
    if (note.wasGivenUp === true || isReplaced) this.#onGivenUp([pid, ...(members ?? [])])
    if (members !== undefined && !this.hasJoined) {
      this.hasMetCluster = true
      for (const one of members) if (!this.#members.has(one) && !this.#left.has(one)) this.#add(one)
    }
    if (type === 'hello' || wasGivenUp || (isNew && type !== 'welcome')) {
      const named = wasGivenUp ? this.#present : isNew ? this.#namedTo(pid) : undefined
      const isSuccessor = ![...this.#left.keys(), ...this.#lost.keys()].every(isClient)
      this.#send(pid, {
        type: 'welcome',
        host: this.#host,
        members: named,
        wasGivenUp,
        isSuccessor,
      })
    }
    // Last, so that a member which was given up withholds its offers before it is asked for them.
    this.beats.next({ pid, incarnation, digest })
  }

  #onBareAnswer(pid: Pid, member: Member): void {
    if (++member.bareAnswers < BARE_ANSWERS_MAX) return
    const problem =
      `gets answers from node ${pid}, but no heartbeats, so a new instance may not find all others: ` +
      'check the permissions on NATS, or restart its servers in turn, since one may have lost a subscription'
    this.#warn(problem, 'no heartbeats')
  }

  /** Whether all these joined while this node was away. None of them knows that it was given up. */
  #areAllNew(pids: readonly Pid[]): boolean {
    const addedMsOf = (pid: Pid): number => this.#members.get(pid)?.addedMs ?? Infinity
    return this.hasJoined && pids.every((pid) => addedMsOf(pid) > this.#aloneMs - DELAY_MS)
  }

  /**
   * Starts a catch-up if this node was alone. A node that still had peers skips it, because they
   * need its services.
   */
  #onGivenUp(present: readonly Pid[]): void {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#aloneMs > RETURN_MS) return
    this.#aloneMs = -Infinity
    // The members that have left meanwhile would hold up the catch-up beyond its limit.
    for (const [pid, { heardMs }] of this.#members)
      if (!present.includes(pid) && nowMs - heardMs > SILENT_MS) this.#forget(pid)
    this.returns.next()
  }

  /** Returns the members that a newcomer must wait for, even if they are too busy to answer it. */
  #namedTo(newcomer: Pid): readonly Pid[] | undefined {
    const others = this.#present.filter(
      (pid) => pid !== newcomer && !isClient(pid) && !this.#isDown(pid),
    )
    const rank = others.filter((pid) => pid < this.#node.pid).length
    return this.hasJoined && rank < NAMERS ? others : undefined
  }

  #add(pid: Pid): Member | undefined {
    const { peers } = internalsOf(this.#node)
    if (pid === this.#node.pid || peers.wasRemoved(pid)) return undefined
    try {
      peers.found([pid])
      peers.addPeer({ pid, endpoint: endpointOf(pid), occasional: isClient(pid) })
    } catch (error) {
      this.#warn(`cannot add node ${pid} to its peers: ${messageOf(error)}`)
      return undefined
    }
    const addedMs = this.#environment.monotonicMs()
    const member = {
      silentMs: 0,
      downMs: 0,
      addedMs,
      heardMs: -Infinity,
      helloMs: -Infinity,
      bareAnswers: 0,
    }
    this.#members.set(pid, member)
    return member
  }

  #lose(pid: Pid, { note }: Member): void {
    if (this.#lost.has(pid)) return
    remember(this.#lost, pid, note?.incarnation, REMEMBERED_MEMBERS_MAX)
    this.beats.next({ pid, incarnation: undefined, digest: {} })
  }

  #onLeft(pid: Pid, incarnation: Incarnation | undefined): void {
    remember(this.#left, pid, incarnation, REMEMBERED_MEMBERS_MAX)
    const known = this.#members.get(pid)?.note?.incarnation
    if (known === undefined || known === incarnation) this.#forget(pid)
  }

  #forget(pid: Pid): void {
    const wasHeard = this.#members.get(pid)?.note !== undefined
    if (!this.#members.delete(pid)) return
    this.beats.next({ pid, incarnation: undefined, digest: {} })
    if (!isPermanent(pid) || !wasHeard) internalsOf(this.#node).peers.forget(pid)
  }

  #send(to: Pid | 'all', fields: Omit<Note, 'incarnation' | 'digest'>): void {
    const note: Note = { ...fields, incarnation: this.#node.incarnation, digest: this.digest() }
    const failure = this.#bus.publish(subjectOfNotes(to), Buffer.from(JSON.stringify(note)))
    // The transport warns of a lost connection.
    if (failure !== undefined && failure !== this.#bus.outage)
      this.#warn(`cannot send its heartbeat, and its peers may give it up: ${failure}`)
  }

  #warn(problem: string, key: string = problem): void {
    internalsOf(this.#node).errors.warnOnce(key, `node ${this.#node.pid} ${problem}`)
  }
}

/** Returns whether a note shows that its sender is starting, has returned, or has other definitions. */
function isUnsettling({ type, digest, members }: Note, former: Note | undefined): boolean {
  const hashes = Object.keys(digest)
  // A welcome is no news, unless its sender names and owns nothing, as one that is still joining does.
  if (former === undefined)
    return type !== 'welcome' || (members === undefined && hashes.length === 0)
  // A removal counts too, because its heartbeat delays that of an addition by up to `SHARE_MS`.
  const hasSameCount = hashes.length === Object.keys(former.digest).length
  return type !== 'beat' || !hasSameCount || hashes.some((hash) => !(hash in former.digest))
}
