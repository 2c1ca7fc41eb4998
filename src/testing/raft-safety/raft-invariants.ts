/**
 * The invariants that must hold after every step of a Raft group (thesis, figure 3.2), and those of
 * durability.
 *
 * The checks do not trust a replica's view of its disk. A model of each disk tracks the writes, and
 * is compared with what the replica reads after a restart.
 */
import type { LogWrite, SavedSnapshot } from '../../raft/consensus/log/saved-state.ts'
import type { Raft, RaftEffect, RaftEvent } from '../../raft/consensus/raft/raft-state.ts'
import type { Membership, Voters } from '../../raft/consensus/raft/membership.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { RaftMessage } from '../../raft/consensus/raft/raft-message.ts'
import { type Index, type Term, lastIndexOf } from '../../raft/consensus/raft/raft-log.ts'
import { voteResult } from '../../raft/consensus/raft/quorum.ts'

/** The state that a disk has reported as durable. */
interface DiskModel {
  readonly replicaId: number
  term: Term
  votedFor: Pid | undefined
  /** The term of each entry, by index; index 0 is the entry before the first one. */
  terms: Term[]
  /** The index of the last entry in the disk's snapshot. */
  snapshotIndex: Index
  /** Writes that are not durable yet, oldest first. */
  pending: LogWrite[]
}

/** Checks the replicas of one group, and calls `fail` for each violation. */
export class RaftInvariants {
  /** The term of every committed entry, by index. */
  readonly committed: Term[] = [0]
  /** Number of reads that became ready to run. */
  served = 0
  /** When the leader of each term was elected. */
  readonly elections: { readonly term: Term; readonly atMs: number }[] = []
  readonly #fail: (violation: string) => void
  /** The term in which each entry was first committed, by index. */
  readonly #committedIn: Term[] = [0]
  readonly #leaders = new Map<Term, Pid>()
  readonly #votes = new Map<string, Pid>()
  readonly #disks = new Map<Pid, DiskModel>()
  /**
   * The state of each disk before it lost data. It still counts towards a quorum: its
   * acknowledgements may arrive late, and a recovering replica does not vote for a candidate that
   * lacks the data.
   */
  readonly #lost = new Map<Pid, DiskModel>()
  /**
   * The preceding term and the bytes of each block (a batch of log entries), keyed by term and
   * first index. All logs must agree.
   */
  readonly #blocks = new Map<string, string>()
  /**
   * The leadership transfers so far: each target replica, with the term in which it may campaign.
   */
  readonly #orders = new Set<string>()
  /** The voters of each membership entry, keyed by term and index. */
  readonly #memberships = new Map<string, string>()
  readonly #commitIndex = new WeakMap<Raft, Index>()
  /** The highest commit index when each read was requested, keyed by ticket. */
  readonly #reads = new Map<unknown, Index>()

  constructor(fail: (violation: string) => void) {
    this.#fail = fail
  }

  get commitIndex(): Index {
    return this.committed.length - 1
  }

  /** Records that a replica's disk was wiped, or replaced by an older copy. */
  forget(pid: Pid): void {
    const disk = this.#disks.get(pid)
    if (disk === undefined) return
    this.#lost.set(pid, disk)
    this.#disks.delete(pid)
    // Forget the log entries that no other disk has, because the replica may rewrite them after its
    // restart.
    const others = [...this.#disks.values()]
    for (const key of this.#blocks.keys()) {
      const [term, first] = key.split('/').map(Number)
      const isKnown = others.some(({ terms }) => terms[first as Index] === term)
      if (!isKnown) this.#blocks.delete(key)
    }
  }

  /**
   * Checks a replica that has just read its disk. It must have everything that was durable, plus
   * some prefix of the pending writes, unless it knows that it has lost data.
   */
  started(raft: Raft): void {
    const { pid, log, term, votedFor, recovering, identity } = raft
    const before = this.#disks.get(pid)
    const snapshotIndex = raft.snapshot?.last.index ?? 0
    const terms = this.committed.slice(0, log.base.index)
    for (let { index } = log.base; index <= log.last.index; index++) {
      terms.push(log.termAt(index) ?? 0)
    }
    const { replicaId } = identity
    this.#disks.set(pid, { replicaId, term, votedFor, terms, snapshotIndex, pending: [] })
    if (log.termAt(snapshotIndex) !== (this.committed[snapshotIndex] ?? 0)) {
      this.#fail(
        `node ${pid} starts with a snapshot that ends at entry ${snapshotIndex}, but the other ` +
          'replicas do not have that entry',
      )
    }
    if (before === undefined || before.replicaId !== replicaId) return
    this.#forgetUnsavedFounding(before)
    if (term < before.term)
      this.#fail(`node ${pid} was in term ${before.term}, but restarts in term ${term}`)
    if (recovering !== undefined) {
      this.#lost.set(pid, before)
      return
    }
    // Add a snapshot that the model lacks. The process may have crashed after the snapshot became
    // durable, but before it was notified, or before it replaced the conflicting uncommitted
    // entries.
    if (snapshotIndex > before.snapshotIndex || log.last.index === snapshotIndex) {
      const known = before.terms[snapshotIndex]
      if (known !== undefined && known !== this.committed[snapshotIndex]) before.terms = []
      this.#addSnapshot(before, snapshotIndex)
    }
    const difference = differenceOf(before, { term, votedFor, terms })
    while (differenceOf(before, { term, votedFor, terms }) !== undefined) {
      const [next] = before.pending
      if (next === undefined) {
        this.#fail(`node ${pid} starts ${difference}`)
        return
      }
      this.#persist(before, next.number)
    }
  }

  /**
   * Allows entry 1 to be rewritten if no replica has it. That entry bootstraps the group without an
   * election. A replica that crashes before the entry is durable therefore writes a different one
   * in the same term.
   */
  #forgetUnsavedFounding(before: DiskModel): void {
    const isSaved = ({ terms }: DiskModel): boolean => terms.length > 1
    const isPending = ({ pending }: DiskModel): boolean =>
      pending.some(({ blocks }) => blocks[0]?.first === 1)
    if (isSaved(before) || !isPending(before)) return
    const isKnown = [...this.#disks.values()].some((disk) => isSaved(disk) || isPending(disk))
    if (!isKnown) this.#blocks.delete('1/1')
  }

  /** Checks one step of a replica: an event and its effects. */
  stepped(raft: Raft, event: RaftEvent, effects: readonly RaftEffect[], nowMs: number): void {
    // Register a replica that started before checking began.
    if (!this.#disks.has(raft.pid)) this.started(raft)
    const disk = this.#disks.get(raft.pid) as DiskModel
    if (event.type === 'written') this.#persist(disk, event.number)
    if (event.type === 'snapshot-taken') this.#addSnapshot(disk, event.snapshot.last.index)
    if (event.type === 'read') this.#reads.set(event.ticket, this.commitIndex)
    const before = this.#commitIndex.get(raft) ?? raft.log.base.index
    for (const effect of effects) {
      if (effect.type === 'write') this.#checkWrite(raft, disk, effect.write, before)
      else if (effect.type === 'commit') {
        this.#checkCommit(raft, effect.index, membershipBefore(raft, effects))
      } else if (effect.type === 'restore') {
        const isRestart = effects.some((one) => one.type === 'write' && one.write.isRestart)
        this.#checkRestore(raft, disk, effect.snapshot, isRestart)
      } else if (effect.type === 'compact' && effect.index > disk.snapshotIndex) {
        this.#fail(`node ${raft.pid} discards entry ${effect.index}, which is not in any snapshot`)
      } else if (effect.type === 'readable') this.#checkRead(raft.pid, effect)
      else if (effect.type === 'status') this.#checkLeader(raft, nowMs)
      else if (effect.type === 'send') this.#checkPromise(raft, disk, effect.to, effect.message)
    }
  }

  /**
   * Checks election safety and leader completeness: a leader has all entries committed in earlier
   * terms.
   */
  #checkLeader(raft: Raft, nowMs: number): void {
    const { pid, role, term, log, recovering } = raft
    if (role !== 'leader') return
    const other = this.#leaders.get(term)
    if (other === pid) return
    if (other !== undefined)
      this.#fail(`nodes ${other} and ${pid} are both leaders in term ${term}`)
    this.#leaders.set(term, pid)
    this.elections.push({ term, atMs: nowMs })
    if (recovering !== undefined) this.#fail(`node ${pid} is the leader, but its log is damaged`)
    const own = this.#disks.get(pid)
    const hasOwn = own?.term === term && own.votedFor === pid
    const hasVote = (voter: Pid): boolean =>
      voter === pid ? hasOwn : this.#votes.get(this.#voteKey(log.membership, voter, term)) === pid
    if (voteResult(log.membership, hasVote) !== 'won') {
      this.#fail(`node ${pid} leads in term ${term} without the votes of a quorum`)
    }
    for (let index = 1; index <= this.commitIndex; index++) {
      const isEarlier = (this.#committedIn[index] ?? 0) < term
      if (index >= log.base.index && isEarlier && log.termAt(index) !== this.committed[index]) {
        this.#fail(`node ${pid} leads in term ${term} without the committed entry ${index}`)
        return
      }
    }
  }

  /**
   * Checks that a restored snapshot contains only committed entries, and that it advances the
   * commit index.
   */
  #checkRestore(raft: Raft, disk: DiskModel, { last }: SavedSnapshot, isRestart: boolean): void {
    const { pid } = raft
    const before = this.#commitIndex.get(raft) ?? 0
    if (last.index <= before)
      this.#fail(
        `node ${pid} restores a snapshot up to entry ${last.index}, although it has already ` +
          `committed entry ${before}`,
      )
    if (this.committed[last.index] !== last.term) {
      this.#fail(
        `node ${pid} restores a snapshot up to entry ${last.index} of term ${last.term}, but ` +
          'that entry is not committed',
      )
    }
    this.#commitIndex.set(raft, last.index)
    if (isRestart) {
      const terms = [...disk.terms]
      for (const write of disk.pending) applyBlocks(terms, write)
      if (terms[last.index] === last.term) {
        this.#fail(
          `node ${pid} removes the entries after index ${last.index}, although they match the snapshot`,
        )
      }
      // The log restarts after the snapshot, so discard both its durable and its pending entries.
      disk.terms = []
      const nothing = { truncateFrom: undefined, blocks: [] }
      disk.pending = disk.pending.map((write) => ({ ...write, ...nothing }))
    }
    this.#addSnapshot(disk, last.index)
  }

  #addSnapshot(disk: DiskModel, index: Index): void {
    disk.snapshotIndex = Math.max(disk.snapshotIndex, index)
    this.#fillFromSnapshot(disk)
  }

  /** Replaces a log that ends before its snapshot with the committed entries up to the snapshot. */
  #fillFromSnapshot({ terms, snapshotIndex }: DiskModel): void {
    if (terms.length > snapshotIndex) return
    terms.splice(0, Infinity, ...this.committed.slice(0, snapshotIndex + 1))
  }

  /** Makes the pending writes up to `number` durable in the disk model. */
  #persist(disk: DiskModel, number: number): void {
    while ((disk.pending[0]?.number ?? Infinity) <= number) {
      const write = disk.pending.shift() as LogWrite
      disk.term = write.term
      disk.votedFor = write.votedFor
      if (write.isRestart) {
        const base = (write.blocks[0]?.first ?? write.last.index + 1) - 1
        disk.terms = this.committed.slice(0, base + 1)
      }
      applyBlocks(disk.terms, write)
      this.#fillFromSnapshot(disk)
    }
  }

  /**
   * Returns the key into `#votes`. It includes the id of the disk that the membership lists for the
   * voter.
   */
  #voteKey({ identities }: Membership, pid: Pid, term: Term): string {
    const replicaId = identities.get(pid)?.replicaId ?? this.#disks.get(pid)?.replicaId
    return `${pid} ${replicaId} ${term}`
  }

  /**
   * Checks a write, including log matching: entries with the same term and index have the same
   * bytes and preceding term.
   */
  #checkWrite(raft: Raft, disk: DiskModel, write: LogWrite, committed: Index): void {
    const { pid, log, role } = raft
    disk.pending.push(write)
    if (role === 'leader' && write.truncateFrom !== undefined) {
      this.#fail(
        `node ${pid} is the leader, but removes entries from index ${write.truncateFrom} onwards`,
      )
    }
    if ((write.truncateFrom ?? Infinity) <= committed) {
      this.#fail(`node ${pid} removes the committed entry ${write.truncateFrom}`)
    }
    if (write.truncateFrom !== undefined) this.#checkMembership(raft)
    for (const { term, first, bytes, membership } of write.blocks) {
      const key = `${term}/${first}`
      if (membership !== undefined) this.#checkChange(raft, first, membership)
      const content = `${log.termAt(first - 1)} ${Buffer.from(bytes).toString('latin1')}`
      const other = this.#blocks.get(key)
      if (other !== undefined && other !== content)
        this.#fail(`entry ${first} of term ${term} on node ${pid} differs from the other logs`)
      this.#blocks.set(key, content)
    }
  }

  /**
   * Checks a change of voters. The leader must have committed the previous change, and an entry of
   * its own term.
   */
  #checkChange(raft: Raft, index: Index, membership: Membership): void {
    const { pid, log, commitIndex, term, role } = raft
    const votersText = textOf(membership)
    this.#memberships.set(`${log.termAt(index)}/${index}`, votersText)
    if (membership.voters.length === 0)
      this.#fail(`node ${pid} writes a membership that has no voters`)
    if (role !== 'leader' || log.termAt(index) !== term || index === 1) return
    const before = log.membershipAt(index - 1)
    if (textOf(before) === votersText) return
    if (textOf(log.membershipAt(commitIndex)) !== textOf(before)) {
      this.#fail(`node ${pid} changes the voters before the previous change is committed`)
    }
    if (log.termAt(commitIndex) !== term) {
      this.#fail(`node ${pid} changes the voters before it has committed an entry of term ${term}`)
    }
    const isJoint = before.outgoing.length + membership.outgoing.length > 0
    if (!isJoint) this.#fail(`node ${pid} changes the voters without joint consensus`)
  }

  /** Checks that, after a truncation, the replica uses the latest membership left in its log. */
  #checkMembership({ pid, log }: Raft): void {
    const found = textOf(log.membership)
    let expected: string | undefined
    for (let { index } = log.last; index > log.base.index && expected === undefined; index--) {
      expected = this.#memberships.get(`${log.termAt(index)}/${index}`)
    }
    expected ??= textOf(log.membershipAt(log.base.index))
    if (found !== expected)
      this.#fail(`node ${pid} has the voters ${found}, but its log says ${expected}`)
  }

  /**
   * Checks state machine safety: only one entry is committed at each index, and a quorum has it on
   * disk.
   */
  #checkCommit(raft: Raft, to: Index, membership: Membership): void {
    const { pid, log } = raft
    const from = this.#commitIndex.get(raft) ?? log.base.index
    this.#commitIndex.set(raft, to)
    if (to > log.last.index) {
      this.#fail(`node ${pid} commits entry ${to}, but its log ends at entry ${log.last.index}`)
      return
    }
    if (to <= from) this.#fail(`the commit index of node ${pid} falls from ${from} to ${to}`)
    if (raft.role === 'leader' && log.termAt(to) !== raft.term) {
      this.#fail(
        `node ${pid} commits entry ${to} from an earlier term (term ${log.termAt(to)}) by ` +
          'counting replicas',
      )
    }
    for (let index = from + 1; index <= to; index++) {
      const term = log.termAt(index) as Term
      const known = this.committed[index]
      if (known !== undefined) {
        if (known !== term) {
          this.#fail(
            `node ${pid} commits entry ${index} of term ${term}, but others committed an entry ` +
              `of term ${known} at that index`,
          )
          return
        }
        continue
      }
      if (!this.#isDurable(membership, index, term)) {
        this.#fail(
          `node ${pid} commits entry ${index} of term ${term} before a quorum has it on disk`,
        )
      }
      this.committed.push(term)
      this.#committedIn.push(raft.term)
    }
  }

  #isDurable(membership: Membership, index: Index, term: Term): boolean {
    const hasEntry = (pid: Pid): boolean => {
      const disk = this.#disks.get(pid)
      const recorded = membership.identities.get(pid)?.replicaId ?? disk?.replicaId
      if (disk?.replicaId === recorded && disk?.terms[index] === term) return true
      const lost = this.#lost.get(pid)
      return lost?.replicaId === recorded && lost?.terms[index] === term
    }
    return voteResult(membership, hasEntry) === 'won'
  }

  /** Checks that a read sees everything that was committed when it was requested. */
  #checkRead(pid: Pid, { ticket, index }: Extract<RaftEffect, { type: 'readable' }>): void {
    const committed = this.#reads.get(ticket) ?? 0
    this.#reads.delete(ticket)
    this.served++
    if (index < committed) {
      this.#fail(
        `node ${pid} reads at index ${index}, although entry ${committed} was already committed`,
      )
    }
  }

  /**
   * Checks an outgoing message. Votes and acknowledgements must be durable before they are sent. A
   * replica may vote only once per term, and force an election only in a leadership transfer.
   */
  #checkPromise({ pid }: Raft, disk: DiskModel, to: Pid, message: RaftMessage): void {
    if (message.type === 'timeout-now') this.#orders.add(`${to} ${message.term + 1}`)
    if (message.type === 'vote-request' && message.isTransfer) {
      const { term } = message
      if (!this.#orders.has(`${pid} ${term}`)) {
        this.#fail(`node ${pid} forces an election in term ${term} without a leadership transfer`)
      }
    }
    if (message.type === 'vote-answer' && message.granted && !message.preVote) {
      const { election } = message
      if (disk.term !== election || disk.votedFor !== to) {
        this.#fail(
          `node ${pid} votes for node ${to} in term ${election} before the vote is on disk`,
        )
      }
      const key = `${pid} ${disk.replicaId} ${election}`
      const other = this.#votes.get(key)
      if (other !== undefined && other !== to) {
        this.#fail(`node ${pid} votes for both node ${other} and node ${to} in term ${election}`)
      }
      this.#votes.set(key, to)
    }
    if (message.type === 'append-answer' && message.match >= disk.terms.length) {
      this.#fail(`node ${pid} acknowledges entry ${message.match} before it is on disk`)
    }
  }
}

function textOf({ voters, outgoing }: Voters): string {
  return outgoing.length === 0 ? `${voters}` : `${voters} and ${outgoing}`
}

/**
 * Returns the membership whose quorum the leader used to commit, ignoring a change of voters that
 * it appended in the same step.
 */
function membershipBefore({ log }: Raft, effects: readonly RaftEffect[]): Membership {
  const written = effects.flatMap((effect) => (effect.type === 'write' ? effect.write.blocks : []))
  const next = written.find(({ first, membership }) => {
    return membership !== undefined && textOf(membership) !== textOf(log.membershipAt(first - 1))
  })
  return next === undefined ? log.membership : log.membershipAt(next.first - 1)
}

/**
 * Describes how the state read after a restart differs from the disk model. Undefined if they
 * match.
 */
function differenceOf(
  disk: Pick<DiskModel, 'term' | 'votedFor' | 'terms'>,
  { term, votedFor, terms }: Pick<DiskModel, 'term' | 'votedFor' | 'terms'>,
): string | undefined {
  if (term !== disk.term || votedFor !== disk.votedFor) {
    const vote = (pid: unknown): string =>
      typeof pid === 'number' ? `a vote for node ${pid}` : 'no vote'
    const before = `${vote(disk.votedFor)} in term ${disk.term}`
    return `with ${vote(votedFor)} in term ${term}, although it had saved ${before}`
  }
  const lost = disk.terms.findIndex((known, index) => terms[index] !== known)
  if (lost >= 0) return `without entry ${lost} of term ${disk.terms[lost]}, which it had saved`
  return terms.length === disk.terms.length ? undefined : 'with entries that it had removed'
}

function applyBlocks(terms: Term[], { truncateFrom, blocks }: LogWrite): void {
  if (truncateFrom !== undefined) terms.length = Math.min(terms.length, truncateFrom)
  for (const block of blocks) {
    for (let index = block.first; index <= lastIndexOf(block); index++) terms[index] = block.term
  }
}
