/**
 * Relays the commands of client nodes, which have no replica, and tracks them until this replica
 * has applied them.
 *
 *     client ── block ────► replica ── proposal ─► leader
 *     client ◄─ outcome ─── replica ◄─ entries ──── leader
 *
 * A block is proposed again to each new leader. Its commands keep their client's sequence numbers,
 * so each is applied only once.
 */
import { type MessageLimits, fits, lowerLimits, roomOf } from '../members/message-budget.ts'
import { type CommandHeader, decodeCommand, decodeSession } from '../../consensus/log/command.ts'
import { ENTRY_KIND, visitEntries } from '../../consensus/log/entries.ts'
import { Observable, type Subscriber, map } from 'rxjs'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { CommandOutcome } from '../state/applier.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { Proposal } from '../../consensus/raft/raft-state.ts'
import type { Propose } from './proposals.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'

/** The outcomes of the commands in a block, by sequence number. */
export interface BlockOutcome {
  /**
   * The session of the commands, or the new session that the block has opened for the client with
   * `nonce`.
   */
  readonly session: Index
  readonly nonce?: number | undefined
  readonly applied: readonly (readonly [number: number, index: Index, result: unknown])[]
  /** The commands for which the state machine threw, or whose result is too large to send. */
  readonly failed: readonly (readonly [number: number, message: string])[]
  /** The commands whose session is unknown, usually because it was evicted. */
  readonly expired: readonly number[]
  /**
   * Whether some results did not fit into the message. The client resends those commands to get
   * their results.
   */
  readonly isPartial?: boolean
}

/** The sessions that a block begins, and its commands. */
export interface BlockContents {
  readonly nonces: number[]
  readonly commands: CommandHeader[]
}

/** Decodes the session nonces and command headers in a block. */
export function contentsOf({ bytes }: Proposal): BlockContents {
  const contents: BlockContents = { nonces: [], commands: [] }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  visitEntries(bytes, (kind, start, end) => {
    const nonce = kind === ENTRY_KIND.session ? decodeSession(view, start, end) : undefined
    const header = kind === ENTRY_KIND.command ? decodeCommand(view, start, end) : undefined
    if (nonce !== undefined) contents.nonces.push(nonce)
    if (header !== undefined) contents.commands.push(header)
  })
  return contents
}

/** Shrinks an outcome until it fits into a message, but keeps at least one command. */
function fitted(outcome: BlockOutcome, room: MessageLimits): BlockOutcome {
  if (fits(outcome, room)) return outcome
  const { session, applied, failed, expired } = outcome
  const none = { session, applied: [], failed: [], expired: [], isPartial: true }
  const half = <T>(list: readonly T[]): readonly T[] => list.slice(0, Math.ceil(list.length / 2))
  if (applied.length + failed.length + expired.length > 1) {
    if (applied.length > 0) return fitted({ ...none, applied: half(applied) }, room)
    if (failed.length > 0) return fitted({ ...none, failed: half(failed) }, room)
    return fitted({ ...none, expired: half(expired) }, room)
  }
  const [number] = applied[0] ?? failed[0] ?? []
  if (number === undefined) return outcome
  const what =
    applied.length > 0 ? 'the command took effect, but its result' : "the command's error"
  return { ...none, failed: [[number, `${what} exceeds maxMessageBytes or maxMessageValues`]] }
}

class RelayedBlock {
  readonly proposal: Proposal
  readonly nonces: readonly number[]
  readonly commands: readonly CommandHeader[]
  readonly #subscriber: Subscriber<BlockOutcome>
  readonly #applied: [number: number, index: Index, result: unknown][] = []
  readonly #failed: [number: number, message: string][] = []
  readonly #expired: number[] = []
  #session: Index = 0
  /** The number of entries that have no outcome yet. */
  #open = 0

  constructor(proposal: Proposal, subscriber: Subscriber<BlockOutcome>) {
    this.proposal = proposal
    this.#subscriber = subscriber
    const { nonces, commands } = contentsOf(proposal)
    this.nonces = nonces
    this.commands = commands
    this.#open = this.nonces.length + this.commands.length
  }

  onSession(session: Index): void {
    this.#session = session
    this.#finish()
  }

  onCommand({ session, number }: CommandHeader, outcome: CommandOutcome<unknown, unknown>): void {
    this.#session = session
    if (outcome.type === 'applied') {
      this.#applied.push([number, outcome.applied.index, outcome.applied.result])
    } else if (outcome.type === 'threw') {
      this.#failed.push([number, messageOf(outcome.error)])
    } else if (outcome.type === 'expired') this.#expired.push(number)
    this.#finish()
  }

  fail(error: ClusterError): void {
    this.#subscriber.error(error)
  }

  #finish(): void {
    if (--this.#open > 0) return
    const [nonce] = this.nonces
    const commands = { applied: this.#applied, failed: this.#failed, expired: this.#expired }
    const outcome = { session: this.#session, ...commands }
    this.#subscriber.next(nonce === undefined ? outcome : { ...outcome, nonce })
    this.#subscriber.complete()
  }
}

/** The commands that one replica relays. */
export class RelayedCommands {
  readonly #propose: Propose
  readonly #group: string
  readonly #limits: MessageLimits
  readonly #blocks = new Set<RelayedBlock>()
  /** The block that waits for each new session, keyed by nonce. */
  readonly #sessions = new Map<number, RelayedBlock>()
  /** The block that waits for each command, keyed by session and then by sequence number. */
  readonly #commands = new Map<Index, Map<number, RelayedBlock>>()
  #hasLeader = false
  /** Why the replica has ended. */
  #end: ClusterError | undefined

  constructor(propose: Propose, group: string, limits: MessageLimits) {
    this.#group = group
    this.#limits = limits
    this.#propose = propose
  }

  /**
   * Proposes a block for as long as there is a subscriber, and emits its outcome once this replica
   * has applied it.
   * @param resultBytesMax an upper bound on the size of an encoded result. An outcome that is sure
   *   to fit is not measured
   */
  relay(
    proposal: Proposal,
    clientLimits?: MessageLimits,
    resultBytesMax: number = Infinity,
  ): Observable<BlockOutcome> {
    const room = roomOf(lowerLimits(this.#limits, clientLimits), this.#group)
    const isSmall =
      (proposal.count + 1) * resultBytesMax <= Math.min(room.maxMessageBytes, room.maxMessageValues)
    return new Observable<BlockOutcome>((subscriber) => {
      if (this.#end !== undefined) {
        subscriber.error(this.#end)
        return undefined
      }
      const block = new RelayedBlock(proposal, subscriber)
      this.#add(block)
      if (this.#hasLeader) this.#propose([proposal])
      return () => this.#remove(block)
    }).pipe(
      map((outcome) => (isSmall && outcome.failed.length === 0 ? outcome : fitted(outcome, room))),
    )
  }

  /**
   * Handles a change of leader. Proposes all pending blocks again if there is a leader.
   * @param hasLeader whether there is a leader now
   */
  onLeader(hasLeader: boolean): void {
    this.#hasLeader = hasLeader
    if (hasLeader && this.#blocks.size > 0) {
      this.#propose([...this.#blocks].map(({ proposal }) => proposal))
    }
  }

  onSession(nonce: number, index: Index): void {
    const block = this.#sessions.get(nonce)
    if (block === undefined) return
    this.#sessions.delete(nonce)
    block.onSession(index)
  }

  onCommand(header: CommandHeader, outcome: CommandOutcome<unknown, unknown>): void {
    const session = this.#commands.get(header.session)
    const block = session?.get(header.number)
    if (block === undefined) return
    session?.delete(header.number)
    block.onCommand(header, outcome)
  }

  close(error: ClusterError): void {
    this.#end ??= error
    for (const block of [...this.#blocks]) block.fail(error)
  }

  /** Accepts blocks again, after a removed replica has been added back. */
  reopen(): void {
    this.#end = undefined
  }

  #add(block: RelayedBlock): void {
    this.#blocks.add(block)
    for (const nonce of block.nonces) this.#sessions.set(nonce, block)
    for (const { session, number } of block.commands) {
      const waiting = this.#commands.get(session)
      if (waiting === undefined) this.#commands.set(session, new Map([[number, block]]))
      else waiting.set(number, block)
    }
  }

  /**
   * Forgets a block. A retried copy of it takes over the wait for its commands, so remove only the
   * entries that still point to this block.
   */
  #remove(block: RelayedBlock): void {
    this.#blocks.delete(block)
    for (const nonce of block.nonces) {
      if (this.#sessions.get(nonce) === block) this.#sessions.delete(nonce)
    }
    for (const { session, number } of block.commands) {
      const waiting = this.#commands.get(session)
      if (waiting?.get(number) === block) waiting.delete(number)
      if (waiting?.size === 0) this.#commands.delete(session)
    }
  }
}
