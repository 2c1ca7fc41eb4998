/**
 * Runs one replica: feeds messages, timers and disk results into `stepRaft`, and performs the
 * effects that it returns.
 *
 *     mailbox.inbox ─► ┐                                     ┌─► mailbox.outbox
 *     proposals     ─► ├─► events ─► stepRaft ─► effects ─► ─┼─► storage ─► written ─► events
 *     timer         ─► ┘                                     └─► committed blocks ─► state
 */
import { Compaction } from './state/compaction.ts'
import { areForeign } from '../consensus/raft/origin.ts'
import type { ReplicaStatus } from '../consensus/raft/status.ts'
import type { SavedState } from '../consensus/log/saved-state.ts'
import type { Proposal, Raft, RaftEffect, RaftEvent } from '../consensus/raft/raft-state.ts'
import { type SnapshotDone, SnapshotWriter, isOutOfSpace } from './state/snapshot-writer.ts'
import { type DrivenState, StateUpdater } from './state/state-updater.ts'
import { type SchedulerLike, Subscription, asapScheduler, timer } from 'rxjs'
import { GroupLink } from './members/group-link.ts'
import { CommitConflict, InvariantViolation } from '../consensus/raft/invariant.ts'
import type { MessageLimits } from './members/message-budget.ts'
import type { MessageProblem } from './replica.ts'
import type { Note } from './members/notes.ts'
import { nextTimerMs, stepRaft } from '../consensus/raft/raft.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import type { Index, LogPosition } from '../consensus/raft/raft-log.ts'
import type { ChangeAnswer, MembershipChange, RaftMessage } from '../consensus/raft/raft-message.ts'
import { type Membership, versionOf } from '../consensus/raft/membership.ts'
import type { Links } from '../../common/model/peer.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { RaftTuning } from '../consensus/raft/tuning.ts'
import type { Random } from '../../common/base/seeded-random.ts'
import { SerialQueue } from '../../common/base/serial-queue.ts'
import type { Storage } from '../consensus/log/storage.ts'
import { createRaft } from '../consensus/raft/raft-state.ts'
import { syncBeganMs } from '../consensus/raft/writes.ts'
import { slackMs } from '../consensus/raft/pace.ts'
import { observation } from './replica-observer.ts'
import { openingBlock } from './commands/opening-command.ts'

/** The dependencies and settings of a replica. */
export interface ReplicaSetup {
  readonly group: string
  readonly members: readonly Pid[]
  readonly mailbox: ReplicaMailbox
  readonly limits: MessageLimits
  readonly storage: Storage
  readonly state: DrivenState
  readonly tuning: RaftTuning
  readonly snapshotBytes: number
  readonly scheduler: SchedulerLike
  readonly random: Random
}

/** The part of a node that a replica uses. */
export type ReplicaMailbox = Pick<Mailbox, 'pid' | 'inbox' | 'outbox' | 'links' | 'closed'>

/** The parts of a replica whose storage is open. */
export interface RunningReplica {
  readonly raft: Raft
  readonly link: GroupLink
  readonly storage: Storage
  readonly updater: StateUpdater
  readonly snapshots: SnapshotWriter
  readonly compaction: Compaction
  readonly scheduler: SchedulerLike
  /**
   * Whether the last run shut down cleanly, and marked its saved commit index as valid for local
   * reads.
   */
  readonly wasClosed: boolean
  /** See `SavedState.missingFile`. */
  readonly missingFile: string | undefined
  run(event: RaftEvent): void
}

/** The callbacks through which the driver reports what the replica does. */
export interface ReplicaHandler {
  onOpened(running: RunningReplica): void
  /** Called before the message is passed to `stepRaft`. */
  onMessage(from: Pid, message: RaftMessage): void
  onNote(from: Pid, note: Note): void
  /** The state has advanced, by one block of entries or to a snapshot. */
  onAdvanced(): void
  /**
   * A snapshot from the leader has started to arrive. It replaces any other snapshot that is being
   * written.
   */
  onReceiving(): void
  onStatus(status: ReplicaStatus): void
  /**
   * The replica has become the leader.
   *
   * @param isStateCurrent whether every command in the log is known to be applied
   * @returns a command to append before all others of the term, or undefined
   */
  onElected(isStateCurrent: boolean): unknown
  /** The read may run now. */
  onReadable(ticket: unknown): void
  onIgnored(from: Pid, reason: MessageProblem): void
  /** The latest or the committed membership has changed, or was loaded at startup. */
  onMembership(): void
  onChangeAnswered(answer: Omit<ChangeAnswer, 'type'>): void
  /** A snapshot has replaced the state. The results of the commands in it were not reported. */
  onRestored(): void
  /** A snapshot could not be taken or stored. */
  onSnapshotFailed(error: ClusterError): void
  /** The state does not fit on the disk, however short the log is. */
  onOutOfSpace(): void
  /** The replica has failed for good, as when its storage or its state machine fails. */
  onFailed(error: ClusterError): void
}

/** One replica from the opening of its storage to `close`. */
export class ReplicaDriver {
  /**
   * Running totals: the number of syncs, the time that the oldest write of each had waited, and the
   * time that the disk itself took.
   */
  readonly syncTotals = { syncs: 0, syncMs: 0, diskMs: 0 }
  readonly #setup: ReplicaSetup
  readonly #handler: ReplicaHandler
  readonly #subscriptions = new Subscription()
  readonly #steps: SerialQueue<RaftEvent, undefined>
  /** Events that arrived before the storage was open. */
  #early: RaftEvent[] = []
  #raft: Raft | undefined
  #link: GroupLink | undefined
  #updater: StateUpdater | undefined
  #snapshots: SnapshotWriter | undefined
  #compaction: Compaction | undefined
  /** Whether the replica has reported that the leader's snapshot does not fit. */
  #hasRefusedSnapshot = false
  #links: Links
  #timer: Subscription | undefined
  #timerAtMs = Infinity
  /**
   * The proposals of the current task. They are batched into one event, so that a leader appends
   * them in one write.
   */
  #proposals: Proposal[] = []
  /** The storage's `blockedMs` at the last sync. */
  #blockedMs = 0
  #isClosed = false
  /**
   * The end of the log, if the replica has stopped because a leader would overwrite committed
   * entries.
   */
  #disputed: LogPosition | undefined

  constructor(setup: ReplicaSetup, handler: ReplicaHandler) {
    this.#setup = setup
    this.#handler = handler
    this.#steps = new SerialQueue((event) => this.#step(event), undefined)
    this.#links = setup.mailbox.links.value
  }

  /** See `StateUpdater.isInBlock`. */
  get isInBlock(): boolean {
    return this.#updater?.isInBlock === true
  }

  /** The index of the last entry that has been applied to the state. */
  get appliedIndex(): Index {
    return this.#updater?.appliedIndex ?? 0
  }

  /** The age of the oldest write that is not durable yet. */
  get pendingSyncMs(): number {
    const sentMs = this.#isClosed ? undefined : this.#raft?.writesInFlight.at(0)?.sentMs
    return Math.max(0, this.#setup.scheduler.now() - (sentMs ?? Infinity))
  }

  /** The extra time to allow for a write or an election because of slow links and disks. */
  get slackMs(): number {
    return this.#raft === undefined ? 0 : slackMs(this.#raft, this.#setup.scheduler.now())
  }

  /** Returns whether a slow transfer to or from a peer has made progress within the last `ms`. */
  hasMovedWithin(ms: number): boolean {
    return this.#setup.scheduler.now() < (this.#link?.movedMs ?? -Infinity) + ms
  }

  open(): void {
    const { group, mailbox, storage, tuning } = this.#setup
    storage.open({ group, pid: mailbox.pid }, tuning.memoryBytesMax, {
      opened: (saved) => this.#onOpened(saved),
      written: (number) => this.#onWritten(number),
      fullChanged: (isFull) => this.#run({ type: 'disk', state: isFull ? 'full' : 'ready' }),
      measured: (report) => {
        if (!this.#isClosed) this.#compaction?.onMeasured(report)
      },
      skipped: (bytes) => {
        if (!this.#isClosed) this.#compaction?.onGrown(bytes)
      },
      failed: (error) => this.#onFailed(error),
    })
  }

  /** Queues proposals. All proposals of one task are passed to Raft in one step. */
  propose(proposals: readonly Proposal[]): void {
    if (this.#proposals.length === 0) {
      // Use `timer` instead of scheduling an action, because a `Subscription` would keep the
      // finished action and leak it.
      this.#subscriptions.add(timer(0, asapScheduler).subscribe(() => this.#flushProposals()))
    }
    this.#proposals.push(...proposals)
  }

  /** Calls `onReadable` with the ticket once a linearizable read may run. */
  read(ticket: unknown, lease: boolean): void {
    const event = { type: 'read', ticket, lease } as const
    if (this.#raft === undefined) this.#early.push(event)
    else this.#run(event)
  }

  /** The latest committed membership; undefined before the storage is open. */
  get membership(): Membership | undefined {
    return this.#raft?.membership
  }

  /** Sends one request for a membership change, without retrying. */
  change(id: number, change: MembershipChange): void {
    this.#run({ type: 'change', id, change })
  }

  /**
   * Asks the leader to transfer its leadership to `to`, or to a voter of its choice if `to` is
   * undefined.
   */
  transfer(to: Pid | undefined): void {
    this.#run({ type: 'transfer', to })
  }

  /**
   * Takes a snapshot. With `compact`, it also discards all log entries that the snapshot includes.
   */
  snapshot(how: 'take' | 'compact', done: SnapshotDone): void {
    if (this.#compaction !== undefined) this.#compaction[how](done)
    else
      done(
        new ClusterError(
          'SNAPSHOT_FAILED',
          'the replica is still opening its storage: try again later',
        ),
      )
  }

  /**
   * Stops the replica, and calls `done` once the storage is closed.
   * @param hasState whether the next start may serve local reads from the current commit index
   */
  close(hasState: boolean, done: () => void): void {
    this.#stop()
    const index = this.#raft?.commitIndex ?? 0
    const term = this.#raft?.log.termAt(index)
    const shutdownState = term
      ? { committed: { index, term }, hasState, disputed: this.#disputed }
      : undefined
    this.#setup.storage.close(done, shutdownState)
  }

  #stop(): void {
    this.#isClosed = true
    this.#updater?.close()
    this.#link?.close()
    this.#snapshots?.cancel('the replica is closed')
    this.#subscriptions.unsubscribe()
    this.#timer?.unsubscribe()
  }

  #onWritten(number: number): void {
    const { storage, scheduler } = this.#setup
    const beganMs = this.#raft === undefined ? Infinity : syncBeganMs(this.#raft)
    const tookMs = Math.max(0, scheduler.now() - beganMs)
    const blockedMs = Math.min(tookMs, (storage.blockedMs ?? 0) - this.#blockedMs)
    this.#blockedMs = storage.blockedMs ?? 0
    this.syncTotals.syncs++
    this.syncTotals.syncMs += this.pendingSyncMs
    this.syncTotals.diskMs += tookMs - blockedMs
    this.#run({ type: 'written', number, blockedMs })
  }

  #onOpened(saved: SavedState): void {
    if (this.#isClosed) return
    const { mailbox, members, tuning, group } = this.#setup
    const raft = createRaft(mailbox.pid, saved, tuning, this.#context, members)
    if (!this.#checkVersion(raft)) return
    this.#raft = raft
    observation.observer?.started(raft, group)
    this.#openState(raft, saved)
    this.#subscriptions.add(mailbox.links.subscribe((links) => this.#onLinks(links)))
    this.#subscriptions.add(
      mailbox.inbox.subscribe({
        next: (envelope) => {
          // Ignore replies. A reply is this replica's own packet, which a handler on the peer has
          // echoed.
          if (envelope.re !== undefined) return
          this.#onEnvelope(raft, envelope)
        },
        // Stop stepping, because the node can no longer send. `close` is called next.
        complete: () => void (this.#isClosed = true),
      }),
    )
    this.#handler.onMembership()
    this.#handler.onStatus(raft.status)
    for (const event of this.#early.splice(0)) this.#run(event)
    this.#run({ type: 'timer' })
    this.#updater?.applyCommitted()
  }

  #openState(raft: Raft, { wasClosed = false, missingFile }: SavedState): void {
    const { storage, scheduler, state } = this.#setup
    const onHeard = (pid: Pid): void => this.#run({ type: 'heard', pid })
    const link = new GroupLink({ ...this.#setup, onHeard }, raft)
    this.#link = link
    const updater = new StateUpdater(raft, storage, scheduler, state, {
      onApplied: (bytes) => this.#compaction?.onGrown(bytes),
      onAdvanced: () => this.#handler.onAdvanced(),
      onReadable: (ticket) => this.#handler.onReadable(ticket),
      onRestored: () => {
        this.#hasRefusedSnapshot = false
        this.#compaction?.onRestored()
        this.#handler.onRestored()
      },
      onFailed: (error) => this.#onFailed(error),
    })
    this.#updater = updater
    const run = (event: RaftEvent): void => this.#run(event)
    const snapshots = new SnapshotWriter({ ...this.#setup, raft, updater }, (outcome) => {
      const isRepeated = compaction.isOutOfSpace && isOutOfSpace(outcome)
      if (this.#isClosed || !compaction.onOutcome(outcome)) return
      if (outcome instanceof ClusterError && !isRepeated) this.#handler.onSnapshotFailed(outcome)
      if (isOutOfSpace(outcome)) this.#handler.onOutOfSpace()
    })
    const compaction = new Compaction({ ...this.#setup, raft, updater, writer: snapshots, run })
    this.#snapshots = snapshots
    this.#compaction = compaction
    const parts = { raft, link, storage, updater, snapshots, compaction, scheduler }
    this.#handler.onOpened({ ...parts, wasClosed, missingFile, run })
  }

  #onEnvelope(raft: Raft, { pid: from, msg }: Envelope): void {
    const arrival = this.#link?.receive(from, msg)
    if (arrival === undefined || this.#isClosed) return
    if (arrival.type === 'invalid') this.#handler.onIgnored(from, 'invalid')
    else if (arrival.type === 'note') {
      if (!raft.foreigners.has(from)) this.#handler.onNote(from, arrival.note)
    } else {
      const { identity, message } = arrival.packet
      const { version, origin, pace } = arrival
      if (!areForeign(raft.origin, origin)) this.#handler.onMessage(from, message)
      this.#run({ type: 'message', from, identity, message, version, origin, pace })
    }
  }

  /**
   * Fails the replica if its log needs a later version of the state machine.
   * @returns whether the replica keeps running
   */
  #checkVersion({ log, tuning }: Raft): boolean {
    const needed = versionOf(log.membership)
    if (needed <= tuning.version) return true
    const problem = `the group "${this.#setup.group}" runs version ${needed} of its state machine`
    const advice = `this replica only supports version ${tuning.version}: upgrade it`
    this.#halt(new ClusterError('STORAGE_VERSION', `${problem}, but ${advice}`))
    return false
  }

  /** Reports a peer as lost as soon as its link goes down, without waiting for a timeout. */
  #onLinks(links: Links): void {
    const previous = this.#links
    this.#links = links
    for (const [pid, { state }] of links) {
      const before = previous.get(pid)?.state
      const wasUp = before === 'up' || before === 'unresponsive'
      if (state !== 'down' || !wasUp) continue
      this.#link?.forget(pid)
      this.#run({ type: 'peer-lost', pid })
    }
  }

  #flushProposals(): void {
    const proposals = this.#proposals
    this.#proposals = []
    this.#run({ type: 'propose', proposals })
  }

  get #context() {
    const { scheduler, random } = this.#setup
    return { nowMs: scheduler.now(), random }
  }

  #run(event: RaftEvent): void {
    if (!this.#isClosed) this.#steps.run(event)
  }

  #step(event: RaftEvent): void {
    const raft = this.#raft
    if (raft === undefined || this.#isClosed) return
    const context = this.#context
    const { membership } = raft.log
    const inheritedIndex = raft.role === 'leader' ? undefined : raft.log.last.index
    let effects: readonly RaftEffect[]
    try {
      effects = stepRaft(raft, event, context)
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error
      observation.observer?.violated(raft.pid, this.#setup.group, error.message)
      const problem = `a Raft invariant was violated (${error.message}) in term ${raft.term}`
      const advice =
        "keep every member's data folder, and check whether any folder was copied or restored. " +
        'This one may have writes that the others lack: run "rx-cluster store recover" on it, ' +
        'or set it aside to give them up'
      if (error instanceof CommitConflict) this.#disputed = raft.log.last
      this.#halt(new ClusterError('INVARIANT_VIOLATED', `${problem}: ${advice}`, { cause: error }))
      return
    }
    if (!this.#checkVersion(raft)) return
    observation.observer?.stepped(raft, this.#setup.group, event, effects, context.nowMs)
    if (raft.log.membership !== membership) this.#handler.onMembership()
    for (const effect of effects) this.#perform(effect)
    if (!this.#isClosed) this.#armTimer(raft, context.nowMs)
    if (inheritedIndex !== undefined && raft.role === 'leader') this.#openTerm(raft, inheritedIndex)
  }

  /**
   * Appends the handler's opening command, if any, when this replica has become the leader.
   * @param inheritedIndex the last entry of the earlier terms
   */
  #openTerm({ log }: Raft, inheritedIndex: Index): void {
    // A log with only its first entry has no command to apply, because that entry is the founding
    // membership.
    const isNew = inheritedIndex === 1 && log.base.index === 0
    const command = this.#handler.onElected(isNew || this.appliedIndex >= inheritedIndex)
    // Step directly and bypass the queue, in which another proposal may be waiting.
    if (command !== undefined)
      this.#step({ type: 'propose', proposals: [openingBlock(log, command)] })
  }

  #perform(effect: RaftEffect): void {
    const { storage } = this.#setup
    switch (effect.type) {
      case 'send':
        this.#link?.send(effect.to, effect.message)
        return
      case 'write':
        storage.write(effect.write)
        return
      case 'fetch': {
        const { to, from, bytesMax } = effect
        storage.read(from, bytesMax, (blocks) => this.#run({ type: 'fetched', to, blocks }))
        return
      }
      case 'read-snapshot': {
        const { to, id, offset } = effect
        // Read the chunk only when the link is free. Heartbeats then wait behind at most one chunk,
        // and a broken connection loses little.
        this.#link?.whenFree(to, (windowBytes) =>
          storage.readSnapshot(id, offset, Math.min(effect.bytes, windowBytes), (bytes) =>
            this.#run({ type: 'snapshot-read', to, id, offset, bytes }),
          ),
        )
        return
      }
      case 'write-snapshot':
        this.#writeSnapshot(effect)
        return
      case 'compact':
        storage.compact(effect.index)
        return
      case 'restore':
        this.#updater?.restore(effect.snapshot)
        return
      case 'commit':
        this.#updater?.applyCommitted()
        return
      case 'readable':
        this.#updater?.addRead(effect)
        return
      case 'status':
        this.#handler.onStatus(effect.status)
        return
      case 'ignored':
        this.#handler.onIgnored(effect.from, effect.reason)
        return
      case 'membership':
        this.#handler.onMembership()
        return
      case 'change-answered':
        this.#handler.onChangeAnswered(effect)
        return
      case 'refused':
      // Nothing to do: proposers retry the commands that get no result.
    }
  }

  /** Writes a chunk of the leader's snapshot, and finishes the snapshot after the last chunk. */
  #writeSnapshot(part: Extract<RaftEffect, { readonly type: 'write-snapshot' }>): void {
    const { storage } = this.#setup
    const { id, offset, bytes, isLast } = part
    if (offset === 0) {
      this.#snapshots?.cancel('the replica is receiving a snapshot')
      this.#handler.onReceiving()
    }
    storage.writeSnapshot(offset, [bytes], (isWritten) => {
      this.#run({ type: 'snapshot-written', id, end: offset + bytes.length, isWritten })
      if (!isWritten) this.#onSnapshotRefused()
      if (!isLast || !isWritten) return
      storage.finishSnapshot((snapshot) => this.#run({ type: 'snapshot-received', id, snapshot }))
    })
  }

  #onSnapshotRefused(): void {
    if (this.#hasRefusedSnapshot || this.#isClosed) return
    this.#hasRefusedSnapshot = true
    this.#run({ type: 'compact' })
    const snapshot = `the leader's snapshot of "${this.#setup.group}"`
    const message = `${snapshot} cannot be stored: the disk is full`
    this.#handler.onSnapshotFailed(new ClusterError('SNAPSHOT_FAILED', message))
  }

  #armTimer(raft: Raft, nowMs: number): void {
    const atMs = nextTimerMs(raft, nowMs)
    // Keep an existing timer that fires earlier. That is harmless, and cheaper than a new timer
    // after every message.
    if (atMs >= this.#timerAtMs || atMs === Infinity) return
    this.#timer?.unsubscribe()
    this.#timerAtMs = atMs
    this.#timer = this.#setup.scheduler.schedule(
      () => {
        this.#timerAtMs = Infinity
        this.#run({ type: 'timer' })
      },
      Math.max(0, Math.ceil(atMs - nowMs)),
    )
  }

  #onFailed(error: ClusterError): void {
    if (this.#raft !== undefined) this.#run({ type: 'disk', state: 'failed' })
    this.#halt(error)
  }

  /** Stops the replica with an error, without running another step. */
  #halt(error: ClusterError): void {
    this.#handler.onFailed(error)
    this.#stop()
  }
}
