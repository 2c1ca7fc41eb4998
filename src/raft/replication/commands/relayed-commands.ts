/**
 * Commands of nodes that have no replica, from their arrival at this one until it has applied them.
 *
 *     client ── block ────► replica ── proposal ─► leader
 *     client ◄─ outcome ─── replica ◄─ entries ──── leader
 *
 * A block is proposed again to each new leader. Its commands have the numbers of their client, so
 * that each is applied once.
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

/** What became of the entries of a block, by the numbers of the commands. */
export interface BlockOutcome {
  /** That of the commands, or the one that the block has begun for the client with this nonce. */
  readonly session: Index
  readonly nonce?: number | undefined
  readonly applied: readonly (readonly [number: number, index: Index, result: unknown])[]
  /** The state machine threw. */
  readonly failed: readonly (readonly [number: number, message: string])[]
  /** Their session had ended. */
  readonly expired: readonly number[]
  /** Whether some results did not fit. The client sends those commands again, and gets them then. */
  readonly isPartial?: boolean
}

/** The sessions that a block begins, and its commands. */
export interface BlockContents {
  readonly nonces: number[]
  readonly commands: CommandHeader[]
}

/** Returns what a block asks for. */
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

/** Returns as much of an outcome as fits, and at least what became of one command. */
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
  /** Entries without an outcome. */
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
  /** What waits for a session, by its nonce. */
  readonly #sessions = new Map<number, RelayedBlock>()
  /** What waits for a command, by its session and number. */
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
   * Proposes a block while it is subscribed to, and emits its outcome once it is applied here.
   *
   * @param resultBytesMax bounds an encoded result: outcomes that surely fit are not measured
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

  /** @param hasLeader whether there is a leader, which is another one than before */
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

  /** Takes blocks again: a removed replica was added anew. */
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

  /** A later copy of the block may wait for the same commands: the latest one gets the outcome. */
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
