/**
 * The commands that this node proposes, from `propose` until they are applied.
 *
 *     queued ── a leader is known ──► sent ── its result arrives ──► settled
 *                 ▲                    │
 *                 └── another leader, or the oldest one has waited for a while
 *
 * A retried command may be in the log twice. It keeps its sequence number, so it is applied only
 * once. Only a window of commands is in flight at a time, so that upkeep commands, such as lease
 * renewals, never wait behind many others. Upkeep commands bypass the window. `KeySequencer` keeps
 * retries from reordering the commands of a key.
 */
import { type BlockBudget, blockBudget } from '../members/message-budget.ts'
import { DEFAULT_LIMITS } from '../../../common/model/limits.ts'
import {
  type CommandHeader,
  encodeCommandHeader,
  encodeSession,
} from '../../consensus/log/command.ts'
import { ENTRY_KIND, type LogEntry, encodeEntries } from '../../consensus/log/entries.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { CommandOutcome } from '../state/applier.ts'
import { CommandWindow } from './command-window.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { Proposal } from '../../consensus/raft/raft-state.ts'
import {
  type CommandKeys,
  type NumberedCommand as Numbered,
  KeySequencer,
  blocksOf,
} from './key-sequencer.ts'

/** A proposed command that has no result yet. */
export interface PendingCommand {
  /** The encoded command, with room at the start for its header. */
  readonly payload: Uint8Array
  readonly isUpkeep?: boolean
  readonly keys?: CommandKeys
  /** Called once with the command's outcome, unless the command is cancelled. */
  settle(outcome: PendingOutcome): void
}

/**
 * The outcome of a proposed command. After `ended`, a command that was already sent may still be
 * applied.
 */
export type PendingOutcome =
  | Exclude<CommandOutcome<unknown, unknown>, { readonly type: 'expired' | 'outdated' }>
  | { readonly type: 'ended'; readonly wasSent: boolean; readonly cause: ClusterError }
  | { readonly type: 'refused'; readonly error: unknown }

/** Sends entries to the leader, which may be this replica. */
export type Propose = (proposals: readonly Proposal[]) => void

/**
 * The limits on commands in flight: in bytes, and in full blocks. `CommandWindow` also limits their
 * number.
 */
const WINDOW_BYTES = 4 * 1024 * 1024
const WINDOW_BLOCKS = 256

type NumberedCommand = Numbered<PendingCommand>

/** Numbers, sends and retries the commands of one process, in one client session at a time. */
export class Proposals {
  /**
   * The number and total size of the application's unanswered commands. Upkeep commands, such as
   * lease renewals, are not counted.
   */
  size = 0
  bytes = 0
  readonly #budget: () => BlockBudget
  readonly #window: CommandWindow
  #sentBytes = 0
  readonly #propose: Propose
  readonly #newNonce: () => number
  /** The id of the open session: see `sessionAt`. */
  #session: Index | undefined
  /** The nonce of the session that has been requested but not yet opened. */
  #nonce: number | undefined
  /** The unanswered commands that have a sequence number, in ascending order. */
  readonly #numbered = new Map<number, NumberedCommand>()
  #lastNumber = 0
  readonly #sequencer = new KeySequencer<PendingCommand>()
  /** The commands that have no sequence number yet, oldest first. */
  #queued = new Set<PendingCommand>()
  /** The upkeep commands among `#queued`, which bypass the window. */
  #upkeep = new Set<PendingCommand>()
  /** Whether proposals can be sent. On a replica, that needs a known leader. */
  #isOpen = false
  /** The results of commands up to this number may have been missed. */
  #missed = 0
  /** The oldest unanswered item at the last `checkProgress`: a session's nonce, or a command. */
  #oldestSeen: number | NumberedCommand | undefined
  #stuckChecks = 0

  constructor(
    propose: Propose,
    newNonce: () => number,
    budget = (): BlockBudget => blockBudget(DEFAULT_LIMITS, ''),
    nowMs = (): number => 0,
  ) {
    this.#window = new CommandWindow(nowMs)
    this.#propose = propose
    this.#newNonce = newNonce
    this.#budget = budget
  }

  get hasQueued(): boolean {
    return this.#queued.size > 0 || this.#sequencer.hasWaiting
  }

  get isIdle(): boolean {
    return this.#queued.size + this.#numbered.size === 0
  }

  /** The application's unanswered commands, without upkeep commands. */
  get pending(): PendingCommand[] {
    const numbered = [...this.#numbered.values()].map(({ command }) => command)
    return [...numbered, ...this.#queued].filter(({ isUpkeep }) => isUpkeep !== true)
  }

  /** Adds a command; `flush` sends it. */
  add(command: PendingCommand): void {
    this.#queued.add(command)
    if (command.isUpkeep === true) this.#upkeep.add(command)
    this.#count(command, 1)
  }

  /**
   * Removes a command if it is still queued.
   * @returns whether it was removed
   */
  cancel(command: PendingCommand): boolean {
    if (!this.#queued.delete(command)) return false
    this.#upkeep.delete(command)
    this.#count(command, -1)
    return true
  }

  /** Sends the queued commands, if there is a leader. */
  flush(): void {
    if (!this.#isOpen || !this.hasQueued) return
    if (this.#session === undefined) {
      if (this.#nonce === undefined) this.#beginSession()
      return
    }
    const budget = this.#budget()
    const { blockBytes, blockCommands } = budget
    const windowBytes = Math.min(WINDOW_BYTES, WINDOW_BLOCKS * blockBytes)
    const windowCommands = Math.min(WINDOW_BLOCKS * blockCommands, this.#window.commands)
    const numbers: NumberedCommand[] = []
    for (const command of this.#queued) {
      if (this.#sentBytes >= windowBytes || this.#numbered.size >= windowCommands) break
      numbers.push(this.#number(command))
    }
    const upkeep = [...this.#upkeep].map((command) => this.#number(command))
    this.#send(this.#sequencer.admit(upkeep, budget))
    this.#send(this.#sequencer.admit(numbers, budget))
  }

  /**
   * Handles a change of leader. Resends everything to a new leader, because the old leader may have
   * lost it.
   * @param isOpen whether there is a leader
   */
  onLeader(isOpen: boolean): void {
    this.#isOpen = isOpen
    if (!isOpen) return
    this.#resend()
    this.flush()
  }

  /**
   * Resends everything if the oldest unanswered command is the same as at the last call, unless
   * `mayBeSlow` returns true. Only the oldest is checked, because later commands may get through
   * while it is lost.
   */
  checkProgress(mayBeSlow = (_checks: number): boolean => false): void {
    const [oldest = this.#nonce] = this.#numbered.values()
    const isStuck = oldest === this.#oldestSeen && this.#isOpen
    this.#oldestSeen = oldest
    this.#stuckChecks = isStuck ? this.#stuckChecks + 1 : 0
    if (!isStuck || mayBeSlow(this.#stuckChecks)) return
    this.#stuckChecks = 0
    this.#resend()
  }

  /** Resends any of the given commands that still have no result. */
  repeat(commands: readonly CommandHeader[]): void {
    const own = commands.filter(({ session }) => session === this.#session)
    this.#send([own.flatMap(({ number }) => this.#numbered.get(number) ?? [])])
  }

  /** Fails the queued commands, because the group has refused to open their session. */
  refuseSession(nonce: number, error: unknown): void {
    if (nonce !== this.#nonce) return
    this.#nonce = undefined
    for (const command of [...this.#queued]) {
      if (this.cancel(command)) command.settle({ type: 'refused', error })
    }
  }

  /**
   * Records that results may have been missed, as when they were in a snapshot or their relaying
   * replica is gone.
   */
  onMissed(): void {
    this.#missed = this.#lastNumber
  }

  onSession(nonce: number, index: Index): void {
    if (nonce !== this.#nonce) return
    this.#nonce = undefined
    this.#session = index
    this.flush()
  }

  onCommand(
    { session, number }: CommandHeader,
    outcome: CommandOutcome<unknown, unknown> | PendingOutcome,
  ): void {
    if (session !== this.#session) return
    const numbered = this.#numbered.get(number)
    if (numbered === undefined || outcome.type === 'outdated') return
    if (outcome.type === 'expired') {
      this.#onExpired()
      return
    }
    const { command } = numbered
    this.#numbered.delete(number)
    this.#sequencer.end(numbered)
    this.#sentBytes -= command.payload.length
    this.#count(command, -1)
    const beganMs = this.#window.beginResult()
    command.settle(outcome)
    this.#window.endResult(beganMs, this.size)
  }

  /** Ends all commands, because the replica has ended. */
  close(cause: ClusterError): void {
    this.#isOpen = false
    this.abandon(cause, { type: 'ended', wasSent: false, cause })
  }

  /** Ends all current commands. The commands in `#queued` get the outcome `unsent`. */
  abandon(cause: ClusterError, unsent: PendingOutcome): void {
    const sent = [...this.#numbered.values()]
    const queued = [...this.#queued]
    this.#numbered.clear()
    this.#sequencer.clear()
    this.#queued.clear()
    this.#upkeep.clear()
    this.size = 0
    this.bytes = 0
    this.#sentBytes = 0
    for (const { command } of sent) command.settle({ type: 'ended', wasSent: true, cause })
    for (const command of queued) command.settle(unsent)
  }

  #count({ payload, isUpkeep }: PendingCommand, sign: 1 | -1): void {
    if (isUpkeep === true) return
    this.size += sign
    this.bytes += sign * payload.length
  }

  #number(command: PendingCommand): NumberedCommand {
    this.#queued.delete(command)
    this.#upkeep.delete(command)
    this.#sentBytes += command.payload.length
    const numbered = { number: ++this.#lastNumber, command, block: 0 }
    this.#numbered.set(numbered.number, numbered)
    return numbered
  }

  #beginSession(): void {
    const nonce = (this.#nonce ??= this.#newNonce())
    const payload = encodeSession(nonce)
    this.#propose([{ count: 1, bytes: encodeEntries([{ kind: ENTRY_KIND.session, payload }]) }])
  }

  #resend(): void {
    if (this.#nonce !== undefined) this.#beginSession()
    if (this.#numbered.size > 0) this.#send(blocksOf(this.#numbered.values(), this.#budget()))
  }

  /**
   * Handles the eviction of this client's session, whose later entries have no effect. Unanswered
   * commands move to a new session, unless they may have been applied without a reported result.
   */
  #onExpired(): void {
    const commands = [...this.#numbered.values()]
    const mayBeApplied = ({ number, block }: NumberedCommand): boolean =>
      block > 0 && number <= this.#missed
    const unknown = commands.filter(mayBeApplied)
    const others = commands.filter((command) => !mayBeApplied(command))
    this.#session = undefined
    this.#lastNumber = 0
    this.#missed = 0
    this.#queued = new Set([...others.map(({ command }) => command), ...this.#queued])
    this.#numbered.clear()
    this.#sequencer.clear()
    this.#upkeep = new Set([...this.#queued].filter(({ isUpkeep }) => isUpkeep))
    this.#sentBytes = 0
    const cause = new ClusterError(
      'CLOSED',
      'to make room for newer clients, the group stopped tracking the commands of this client',
    )
    for (const { command } of unknown) {
      this.#count(command, -1)
      command.settle({ type: 'ended', wasSent: true, cause })
    }
    this.flush()
  }

  #send(blocks: readonly (readonly NumberedCommand[])[]): void {
    const session = this.#session
    if (session === undefined) return
    const [settled = 1] = this.#numbered.keys()
    const entryOf = ({ number, command: { payload } }: NumberedCommand): LogEntry => {
      encodeCommandHeader(payload, { session, number, settled })
      return { kind: ENTRY_KIND.command, payload }
    }
    const proposals = blocks
      .filter((block) => block.length > 0)
      .map((block) => ({ count: block.length, bytes: encodeEntries(block.map(entryOf)) }))
    if (proposals.length > 0) this.#propose(proposals)
  }
}
