/**
 * A group of replicas that a script moves by hand: nothing is written, sent or received, and no
 * time passes, before a command says so.
 */
import { type Index, type LogPosition, RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { Progress } from '../../../../src/raft/consensus/raft/progress.ts'
import type { ReplicaStatus } from '../../../../src/raft/consensus/raft/status.ts'
import type { SavedSnapshot } from '../../../../src/raft/consensus/log/saved-state.ts'
import type { Raft, RaftEvent } from '../../../../src/raft/consensus/raft/raft-state.ts'
import type { Membership } from '../../../../src/raft/consensus/raft/membership.ts'
import type { RaftMessage } from '../../../../src/raft/consensus/raft/raft-message.ts'
import type { RaftTuning } from '../../../../src/raft/consensus/raft/tuning.ts'
import { ENTRY_KIND, encodeEntries, visitEntries } from '../../../../src/raft/consensus/log/entries.ts'
import { ANY_DISK } from './test-group.ts'
import { RAFT_TUNING } from '../../../../src/raft/consensus/raft/tuning.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { isVoter, membershipOf } from '../../../../src/raft/consensus/raft/membership.ts'
import { stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'

/** A message that was sent and has not arrived. */
interface Sent {
  readonly from: Pid
  readonly to: Pid
  readonly message: RaftMessage
}

interface ScriptReplica {
  readonly raft: Raft
  nowMs: number
  /** The latest write that is not on the disk; 0 where there is none. */
  write: number
  /** Messages that leave with the next `send`. */
  readonly outbox: Sent[]
  /** What the disk has finished of its snapshots: the replica learns it with its writes. */
  readonly finished: RaftEvent[]
}

/** The size of a snapshot. */
const SNAPSHOT_BYTES = 10

/** How a group begins. */
export interface GroupOptions {
  readonly voters: readonly Pid[]
  readonly learners: readonly Pid[]
  /** The entries up to here are in the snapshot of every replica, in term 1. */
  readonly index: Index
  readonly tuning: Partial<RaftTuning>
}

/** A script sees these lines: status changes, and messages as they leave. */
export type Trace = (line: string) => void

/** Replicas, and the messages between them. */
export class ScriptGroup {
  readonly #replicas = new Map<Pid, ScriptReplica>()
  readonly #network: Sent[] = []
  readonly #trace: Trace
  readonly #options: GroupOptions
  readonly #snapshots = new Map<number, SavedSnapshot>()

  constructor(options: GroupOptions, trace: Trace = () => undefined) {
    this.#trace = trace
    this.#options = options
    const { voters, learners, index } = options
    const last: LogPosition = { index, term: index === 0 ? 0 : 1 }
    const membership = membershipOf(voters, learners)
    for (const pid of [...voters, ...learners]) this.#add(pid, last, membership)
  }

  /** Adds a process that has nothing, and is no member. */
  add(pid: Pid): void {
    this.#add(pid, { index: 0, term: 0 }, membershipOf(this.#options.voters))
  }

  #add(pid: Pid, last: LogPosition, membership: Membership): void {
    const log = new RaftLog(last, membership)
    const snapshot = last.index === 0 ? undefined : this.#snapshot(last, membership)
    const disk = { identity: ANY_DISK, term: 0, votedFor: undefined, recovering: undefined }
    // Nothing of a script depends on how long a commit index waits for entries.
    const tuning = { ...RAFT_TUNING, commitDelayMs: 0, ...this.#options.tuning }
    const raft = createRaft(pid, { ...disk, log, snapshot }, tuning, this.#context(0))
    this.#replicas.set(pid, { raft, nowMs: 0, write: 0, outbox: [], finished: [] })
  }

  #snapshot(last: LogPosition, membership: Membership): SavedSnapshot {
    const snapshot = { id: this.#snapshots.size + 1, last, membership, bytes: SNAPSHOT_BYTES }
    this.#snapshots.set(snapshot.id, snapshot)
    return snapshot
  }

  /** Lets a replica forget the entries up to an index. */
  compact(pid: Pid, index: Index): void {
    const { log } = this.raft(pid)
    const last = { index, term: log.termAt(index) ?? 0 }
    // The log keeps what is behind the snapshot before the latest one.
    for (let count = 0; count < 2; count++) {
      const snapshot = this.#snapshot(last, log.membershipAt(index))
      this.step(pid, { type: 'snapshot-taken', snapshot })
    }
  }

  get pids(): readonly Pid[] {
    return [...this.#replicas.keys()]
  }

  raft(pid: Pid): Raft {
    return this.#replica(pid).raft
  }

  step(pid: Pid, event: RaftEvent): void {
    const replica = this.#replica(pid)
    for (const effect of stepRaft(replica.raft, event, this.#context(replica.nowMs))) {
      if (effect.type === 'send') {
        replica.outbox.push({ from: pid, to: effect.to, message: effect.message })
      } else if (effect.type === 'write') replica.write = effect.write.number
      else if (effect.type === 'read-snapshot') {
        const { to, id, offset } = effect
        const bytes = new Uint8Array(effect.bytes)
        replica.finished.push({ type: 'snapshot-read', to, id, offset, bytes })
      } else if (effect.type === 'write-snapshot') {
        const { id } = effect
        const snapshot = this.#snapshots.get(id)
        replica.finished.push({ type: 'snapshot-received', id, snapshot })
      } else if (effect.type === 'status') this.#trace(describeStatus(pid, effect.status))
      else if (effect.type === 'commit') this.#trace(`${pid} has committed ${effect.index}`)
      else if (effect.type === 'readable') this.#trace(`${pid} may read at ${effect.index}`)
      else if (effect.type === 'refused') this.#trace(`${pid} refuses: ${effect.reason}`)
    }
  }

  propose(pid: Pid, text: string): void {
    const payload = new TextEncoder().encode(text)
    const bytes = encodeEntries([{ kind: ENTRY_KIND.command, payload }])
    this.step(pid, { type: 'propose', proposals: [{ count: 1, bytes }] })
  }

  /** Lets time pass at one replica. */
  wait(pid: Pid, ms: number): void {
    const replica = this.#replica(pid)
    for (let passed = 0; passed < ms; passed++) {
      replica.nowMs++
      this.step(pid, { type: 'timer' })
    }
  }

  /** Finishes the writes of a replica. @returns whether there were any */
  finishWrites(pid: Pid): boolean {
    const replica = this.#replica(pid)
    const finished = replica.finished.splice(0)
    for (const event of finished) this.step(pid, event)
    if (replica.write === 0) return finished.length > 0
    while (replica.write > 0) {
      const number = replica.write
      replica.write = 0
      this.step(pid, { type: 'written', number })
    }
    return true
  }

  /** Sends the messages of a replica. @returns whether there were any */
  send(pid: Pid): boolean {
    const { outbox } = this.#replica(pid)
    if (outbox.length === 0) return false
    for (const sent of outbox) this.#trace(describeMessage(sent))
    this.#network.push(...outbox.splice(0))
    return true
  }

  /** Delivers or drops the messages to some replicas. @returns whether there were any */
  deliver(pids: readonly Pid[], isDropped = false): boolean {
    const arriving = this.#network.filter(({ to }) => pids.includes(to))
    if (arriving.length === 0) return false
    const others = this.#network.filter(({ to }) => !pids.includes(to))
    this.#network.splice(0, Infinity, ...others)
    if (isDropped) return true
    for (const { from, to, message } of arriving)
      this.step(to, { type: 'message', from, identity: ANY_DISK, message })
    return true
  }

  /** Writes, sends and delivers until nothing is left to do. */
  stabilize(pids: readonly Pid[] = this.pids): void {
    for (let isBusy = true; isBusy;) {
      const written = pids.filter((pid) => this.finishWrites(pid))
      const sent = pids.filter((pid) => this.send(pid))
      isBusy = this.deliver(pids) || written.length + sent.length > 0
    }
  }

  #replica(pid: Pid): ScriptReplica {
    const replica = this.#replicas.get(pid)
    if (replica === undefined) throw new Error(`there is no replica ${pid}`)
    return replica
  }

  #context(nowMs: number) {
    return { nowMs, random: () => 0.9 }
  }
}

function describeStatus(pid: Pid, { role, term, leader }: ReplicaStatus): string {
  const following = leader === undefined ? '' : ` of ${leader}`
  return `${pid} is ${role}${role === 'follower' ? following : ''} in term ${term}`
}

function describeMessage({ from, to, message }: Sent): string {
  const { type, ...fields } = message
  const text = Object.entries(fields)
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${describeField(value)}`)
  return `  ${from} → ${to} ${[type, ...text].join(' ')}`
}

function describeField(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(({ term, first, bytes }) => describeBlock(term, first, bytes)).join(' ')}]`
  }
  if (typeof value !== 'object' || value === null) return String(value)
  if ('rejected' in value && 'hint' in value) {
    return `${String(value.rejected)}, try ${describeField(value.hint)}`
  }
  const { index, term } = value as LogPosition
  return `${term}/${index}`
}

function describeBlock(term: number, first: Index, bytes: Uint8Array): string {
  return entriesOf(bytes)
    .map((text, offset) => `${term}/${first + offset}${text === '' ? '' : ` ${text}`}`)
    .join(' ')
}

/** Returns the commands of a block as text. */
export function entriesOf(bytes: Uint8Array): readonly string[] {
  const texts: string[] = []
  visitEntries(bytes, (_, start, end) =>
    texts.push(new TextDecoder().decode(bytes.subarray(start, end))),
  )
  return texts
}

/** Returns the lines `term/index "command"` of a log after its base. */
export function describeLog({ log }: Raft): readonly string[] {
  const blocks = log.blocksFrom(log.base.index + 1, Infinity) ?? []
  return blocks.flatMap(({ term, first, bytes }) =>
    entriesOf(bytes).map((text, offset) => `${term}/${first + offset} "${text}"`),
  )
}

/** Returns what a leader knows of its followers. */
export function describeProgress(raft: Raft): readonly string[] {
  const { log, pid, tuning } = raft
  const own = `${pid}: replicate match=${log.durableIndex} next=${log.last.index + 1}`
  const others = [...raft.followers].map(([follower, progress]) => {
    const isFull = progress.inFlightBytes >= tuning.inFlightBytesMax
    return `${follower}: ${describeFollower(progress)}${isFull ? ', no more credit' : ''}`
  })
  return [own, ...others].sort()
}

function describeFollower({ state, match, next, inFlight }: Progress): string {
  const count = inFlight.length
  return `${state} match=${match} next=${next}${count === 0 ? '' : ` in flight=${count}`}`
}

/** Returns whether a replica counts in quorums, by its own log. */
export function isVoterOf({ log, pid }: Raft): boolean {
  return isVoter(log.membership, pid)
}
