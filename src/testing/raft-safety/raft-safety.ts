/** `raftSafety`: safety checks for the Raft groups of a simulation. */
import { createHash } from 'node:crypto'
import { checkArgument, withMethods } from '../../common/model/check-arguments.ts'
import type { CommandHeader } from '../../raft/consensus/log/command.ts'
import type { Index } from '../../raft/consensus/raft/raft-log.ts'
import { Subject, filter, ignoreElements, merge, tap } from 'rxjs'
import type { Pid } from '../../common/model/pid.ts'
import type { Raft, RaftEffect, RaftEvent } from '../../raft/consensus/raft/raft-state.ts'
import { LateInvariants } from './late-invariants.ts'
import { RaftInvariants } from './raft-invariants.ts'
import type { World } from '../simulation/world.ts'
import { observation } from '../../raft/replication/replica-observer.ts'
import { keyOf, textOf, withUndefined } from '../values.ts'

const A_WORLD = withMethods('the world provided by simulate or explore', 'check', 'inject')
/** Matches the faults that wipe a disk, or replace it with an older copy. */
const FORGETS = /^disk (\d+) (?:wipe|rewind)$/
const OUTCOME_LENGTH_MAX = 200

/**
 * Checks Raft's safety properties at every step of every replica in a simulation:
 *
 * - each term has at most one leader, and that leader has every committed entry;
 * - no vote or acknowledgement is sent before it is on disk;
 * - all replicas have the same entries, commands and results;
 * - each command is applied once;
 * - reads never miss a committed command.
 *
 * ```ts
 * simulate({ peers: 3, protocol: counter }, (world) => {
 *   raftSafety(world)
 *   world.run(30_000)
 * })
 * ```
 *
 * Call it before letting any time pass. For a group that has already held an election, it cannot
 * know what is on the disks, and leaves out the checks of votes and acknowledgements.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice",
 * 2014, figure 3.2.
 */
export function raftSafety(world: World): void {
  checkArgument('raftSafety', 'world', world, A_WORLD)
  const violations = new Subject<string>()
  const groups: GroupChecks[] = []
  const mayBeLate = world.nowMs > 0
  const byReplica = new Map<string, GroupChecks>()
  const checksOf = (group: string, raft: Raft): GroupChecks => {
    const key = `${raft.pid} ${group}`
    let checks = groups.find((one) => one.group === group && one.includes(raft))
    if (checks === undefined) {
      // Ignore violations of a data folder from another group with the same name, because its
      // history is unknown.
      const isForeign = groups.some((one) => one.group === group)
      checks = new GroupChecks(group, (violation) => {
        if (!isForeign) violations.next(`group "${group}": ${violation}`)
      })
      groups.push(checks)
    }
    const hasPast = raft.term > 1 || raft.votedFor !== undefined || raft.commitIndex > 0
    if (mayBeLate && hasPast && !byReplica.has(key)) checks.beginLate()
    byReplica.set(key, checks.add(raft))
    return checks
  }
  observation.observer = {
    started: (raft, group) => checksOf(group, raft).started(raft),
    violated: (pid, group, rule) =>
      violations.next(`group "${group}": node ${pid} violates a Raft invariant: ${rule}`),
    stepped: (raft, group, event, effects, nowMs) =>
      (byReplica.get(`${raft.pid} ${group}`) ?? checksOf(group, raft)).stepped(
        raft,
        event,
        effects,
        nowMs,
      ),
    applied: (pid, group, header, index, outcome) =>
      byReplica.get(`${pid} ${group}`)?.onApplied(pid, header, index, outcome),
  }
  world.check('raft safety', (trace) => {
    const forgotten = trace.pipe(
      filter((event) => event.type === 'fault'),
      tap(({ fault }) => {
        const pid = FORGETS.exec(fault)?.[1]
        if (pid !== undefined) for (const { invariants } of groups) invariants.forget(+pid)
      }),
      ignoreElements(),
    )
    return merge(violations, forgotten)
  })
}

/**
 * The checks of one group. A data folder from another group with the same name gets its own
 * instance.
 */
class GroupChecks {
  readonly group: string
  readonly invariants: RaftInvariants
  readonly #fail: (violation: string) => void
  /**
   * The outcome of the command at each index. `#commands` maps each command's session and number to
   * its index.
   */
  readonly #outcomes = new Map<number, string>()
  readonly #commands = new Map<string, number>()
  /** The index of the last command or snapshot that each replica has applied. */
  readonly #appliedIndex = new Map<Pid, Index>()

  readonly #disks = new Set<number>()
  #late: LateInvariants | undefined

  constructor(group: string, fail: (violation: string) => void) {
    this.group = group
    this.#fail = fail
    this.invariants = new RaftInvariants(fail)
  }

  /**
   * Returns whether a replica belongs to this group. It does if it has no membership yet, or if its
   * own disk or a member's disk was seen in this group.
   */
  includes(raft: Raft): boolean {
    return (
      raft.log.membership.identities.size === 0 || disksOf(raft).some((id) => this.#disks.has(id))
    )
  }

  add(raft: Raft): this {
    for (const id of disksOf(raft)) this.#disks.add(id)
    return this
  }

  /** Switches to the checks for a group whose earlier steps were not observed. */
  beginLate(): void {
    this.#late ??= new LateInvariants(this.#fail)
  }

  started(raft: Raft): void {
    if (this.#late === undefined) this.invariants.started(raft)
    this.#appliedIndex.set(raft.pid, raft.snapshot?.last.index ?? 0)
  }

  stepped(raft: Raft, event: RaftEvent, effects: readonly RaftEffect[], nowMs: number): void {
    ;(this.#late ?? this.invariants).stepped(raft, event, effects, nowMs)
    for (const effect of effects) {
      if (effect.type === 'restore') {
        this.#appliedIndex.set(raft.pid, effect.snapshot.last.index)
      }
    }
  }

  onApplied(pid: Pid, header: CommandHeader, index: Index, outcome: unknown): void {
    const applied = this.#appliedIndex.get(pid) ?? 0
    if (index <= applied)
      this.#fail(`node ${pid} applies command ${index}, but has already applied command ${applied}`)
    this.#appliedIndex.set(pid, index)
    const text = outcomeText(outcome)
    const known = this.#outcomes.get(index)
    if (known !== undefined && known !== text) {
      this.#fail(`node ${pid} got the result ${text} for command ${index}, but others got ${known}`)
    }
    this.#outcomes.set(index, text)
    const command = `${header.session}/${header.number}`
    const other = this.#commands.get(command)
    if (other !== undefined && other !== index) {
      this.#fail(`node ${pid} applies command ${command} twice, at indexes ${other} and ${index}`)
    }
    this.#commands.set(command, index)
  }
}

function disksOf({ identity, log }: Raft): readonly number[] {
  return [identity, ...log.membership.identities.values()].map(({ replicaId }) => replicaId)
}

/**
 * Formats an outcome. A long text is truncated and ends with its hash, because all outcomes stay in
 * memory.
 */
function outcomeText(outcome: unknown): string {
  const key = withUndefined(keyOf(outcome, textOf))
  if (key.length <= OUTCOME_LENGTH_MAX) return key
  return `${key.slice(0, OUTCOME_LENGTH_MAX)}… (SHA-1 ${createHash('sha1').update(key).digest('hex')})`
}
