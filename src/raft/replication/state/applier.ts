/** Applies committed entries to the state machine, each command once. */
import { isError } from '../../../common/base/built-ins.ts'
import { initialState, migrated, migrates, missingFields } from './state-shape.ts'
import { type Membership, membershipOf, versionOf } from '../../consensus/raft/membership.ts'
import { copyData } from './copy-data.ts'
import {
  type Applied,
  type CommandPosition,
  LEAN_SAVES,
  type StateMachine,
  declaredVersion,
} from './state-machine.ts'
import {
  COMMAND_OFFSET,
  type CommandHeader,
  decodeCommand,
  decodeSession,
  sessionAt,
} from '../../consensus/log/command.ts'
import { ENTRY_KIND, visitEntries } from '../../consensus/log/entries.ts'
import type { EntryBlock, Index } from '../../consensus/raft/raft-log.ts'
import { type SavedSession, Sessions } from '../commands/sessions.ts'
import { decodeState, encodeState } from './state-bytes.ts'
import type { Codec } from '../../../common/ports/codec.ts'
import type { MachineForm } from './machine-form.ts'

/** What became of a command. */
export type CommandOutcome<Command, Result> =
  | { readonly type: 'applied'; readonly applied: Applied<Command, Result> }
  /** The state machine threw. */
  | { readonly type: 'threw'; readonly error: unknown }
  /** The session had ended: this entry had no effect, an earlier copy of it may have had one. */
  | { readonly type: 'expired' }
  /** The client has the result. */
  | { readonly type: 'outdated' }

/** Learns what the entries did. */
export interface ApplyHandler<Command, Result> {
  onSession(nonce: number, name: number): void
  /** A command was given to the state machine. */
  onNewCommand(header: CommandHeader, index: Index, outcome: CommandOutcome<Command, Result>): void
  /** An entry has an outcome, which may be that of an earlier copy of its command. */
  onCommand(header: CommandHeader, outcome: CommandOutcome<Command, Result>): void
  /** After a snapshot or a version entry, the state lacks these fields of the initial one. */
  onMissingFields?(fields: readonly string[]): void
  /** Checks the callbacks of an application's machine. */
  readonly form?: MachineForm | undefined
}

/** What a session remembers of a command: its client sends the rest again. */
type Remembered =
  { readonly position: CommandPosition; readonly result: unknown } | { readonly error: unknown }

/** Where a command is in a block. */
interface CommandBytes {
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
}

const EXPIRED = { type: 'expired' } as const
const OUTDATED = { type: 'outdated' } as const
/** What a part of a snapshot is: its first byte. */
export const PART = { session: 1, state: 2, block: 3 } as const
/** Not valid MessagePack: a release that knows no block parts fails instead of misreading one. */
const UNDECODABLE = 0xc1

/** The handler of entries whose proposers are gone. */
export const SILENT: ApplyHandler<unknown, unknown> = {
  onSession: () => undefined,
  onNewCommand: () => undefined,
  onCommand: () => undefined,
}

/** Returns a snapshot part with entries of a former group, which are applied as it is loaded. */
export function blockPart({ term, first, count, bytes, membership }: EntryBlock): Uint8Array {
  const block = { term, first, count, bytes, membership }
  return Buffer.concat([Uint8Array.of(PART.block), encodeState(UNDECODABLE, block)])
}

/** The state machine of one replica, and how far it is. */
export class Applier<State, Command, Result> {
  readonly #machine: StateMachine<State, Command, Result>
  readonly #codec: Codec
  readonly #handler: ApplyHandler<Command, Result>
  readonly #isVersioned: boolean
  #membership = membershipOf([])
  #state: State
  /** Whether the state is still the initial one, so that its version may be chosen. */
  #isBlank = true
  #sessions = new Sessions()
  /** What a snapshot has brought so far. */
  #loading: Applier<State, Command, Result> | undefined
  #loadedMembership = this.#membership

  constructor(
    machine: StateMachine<State, Command, Result>,
    codec: Codec,
    handler: ApplyHandler<Command, Result>,
  ) {
    this.#state = initialState(machine, declaredVersion(machine) ?? 1)
    handler.form?.checkResult('initial', this.#state)
    this.#machine = machine
    this.#isVersioned = declaredVersion(machine) !== undefined
    this.#codec = codec
    this.#handler = handler
  }

  get state(): State {
    return this.#state
  }

  /** The membership at the last applied entry, with the version and the founding. */
  get membership(): Membership {
    return this.#membership
  }

  hash(): number | undefined {
    const hash = this.#machine.hash?.(this.#state, ...this.#versionArgument(this.#membership))
    this.#handler.form?.checkResult('hash', hash)
    return hash
  }

  /** Applies the next block. @throws ClusterError if `migrate` throws */
  apply(block: EntryBlock): void {
    const { term, first } = block
    // The decoder needs a Buffer, and would otherwise create one for each command.
    const bytes = Buffer.from(block.bytes.buffer, block.bytes.byteOffset, block.bytes.length)
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (block.membership !== undefined) this.#adopt(block.membership, first)
    if (block.count > 0) this.#isBlank = false
    const [version] = this.#versionArgument(this.#membership)
    let index = first
    visitEntries(bytes, (kind, start, end) => {
      const at = index++
      if (kind === ENTRY_KIND.session) this.#beginSession(view, start, end, at)
      if (kind !== ENTRY_KIND.command) return
      const header = decodeCommand(view, start, end)
      if (header === undefined) return
      const position = version === undefined ? { index: at, term } : { index: at, term, version }
      const outcome = this.#outcomeOf(header, position, { bytes, start, end })
      this.#handler.onCommand(header, outcome)
    })
  }

  /**
   * Returns the sessions and the state as they are now, one part after another. What is applied
   * meanwhile changes none of them.
   *
   * @throws Error at the call or at a part, for a value that cannot be encoded
   */
  save(isLean = false): Iterator<Uint8Array> {
    const sessions = this.#sessions.save()
    const lean = isLean ? LEAN_SAVES.get(this.#machine) : undefined
    const save = (lean as StateMachine<State>['save']) ?? this.#machine.save
    if (save === undefined) return encodeParts(sessions, [], encodeState(PART.state, this.#state))
    const parts = save(this.#state, ...this.#versionArgument(this.#membership))
    this.#handler.form?.checkResult('save', parts)
    return encodeParts(sessions, parts)
  }

  /** Begins a state that replaces the present one at `finishLoading`. */
  startLoading(membership: Membership): void {
    this.#loading = new Applier<State, Command, Result>(this.#machine, this.#codec, SILENT)
    this.#loading.#adopt((this.#loadedMembership = membership), 0)
  }

  load(part: Uint8Array): void {
    const loading = this.#loading
    if (loading === undefined) return
    if (part[0] === PART.block) return loading.apply(decodeState(part.subarray(1)) as EntryBlock)
    const value = decodeState(part)
    if (part[0] === PART.session) {
      loading.#sessions.restore(value as SavedSession)
      return
    }
    loading.#isBlank = false
    const { load } = this.#machine
    if (load === undefined) loading.#state = value as State
    else {
      const result = load(loading.#state, value, ...this.#versionArgument(loading.#membership))
      this.#handler.form?.checkResult('load', result)
    }
  }

  finishLoading(): void {
    if (this.#loading === undefined) return
    this.#state = this.#loading.#state
    this.#sessions = this.#loading.#sessions
    this.#membership = this.#loadedMembership
    this.#loading = undefined
    this.#isBlank = false
    // An `initial` that ignores the version shows the fields that `migrate` is about to add.
    const willMigrate =
      migrates(this.#machine) && versionOf(this.#membership) < (this.#machine.version ?? 1)
    if (!willMigrate) this.#checkFields()
  }

  /**
   * @param index of the entry with the membership: 1 for the founding, and 0 for a marker that only
   *   names the version of a snapshot
   */
  #adopt(membership: Membership, index: Index): void {
    const [from, to] = [versionOf(this.#membership), versionOf(membership)]
    this.#membership = membership
    if (index <= 1) {
      if (this.#isBlank && migrates(this.#machine)) this.#state = initialState(this.#machine, to)
    } else if (to > from) {
      this.#state = migrated(this.#machine, this.#state, from, to)
      this.#handler.form?.checkResult('migrate', this.#state)
      if (to === this.#machine.version) this.#checkFields()
    }
  }

  #checkFields(): void {
    if (this.#handler.onMissingFields === undefined) return
    const fields = missingFields(this.#machine, this.#state, versionOf(this.#membership))
    if (fields.length > 0) this.#handler.onMissingFields(fields)
  }

  /** The functions of a machine without a version may use a further parameter for something else. */
  #versionArgument(membership: Membership): readonly [version?: number] {
    return this.#isVersioned ? [versionOf(membership)] : []
  }

  #beginSession(view: DataView, start: number, end: number, index: Index): void {
    const nonce = decodeSession(view, start, end)
    if (nonce === undefined) return
    const name = sessionAt(index, this.#membership)
    this.#sessions.begin(index, name)
    this.#handler.onSession(nonce, name)
  }

  #outcomeOf(
    header: CommandHeader,
    position: CommandPosition,
    where: CommandBytes,
  ): CommandOutcome<Command, Result> {
    const state = this.#sessions.admit(header, position.index)
    if (state.type === 'expired') return EXPIRED
    if (state.type === 'outdated') return OUTDATED
    if (state.type === 'repeated') return this.#recall(state.result as Remembered, where)
    const outcome = this.#run(position, where)
    this.#sessions.settle(header, rememberedOf(outcome))
    this.#handler.onNewCommand(header, position.index, outcome)
    return outcome
  }

  #run(position: CommandPosition, where: CommandBytes): CommandOutcome<Command, Result> {
    try {
      const command = this.#commandAt(where)
      const { form } = this.#handler
      const checkCommand = form?.watchCommand(this.#state, command)
      const returned = this.#machine.apply(this.#state, command, position)
      form?.checkResult('apply', returned)
      checkCommand?.(returned)
      // The session remembers the result, which may be a part of the state.
      const result = copyData(returned)
      const { index, term } = position
      // A spread with new properties after it takes 2 µs, more than the rest of a command.
      return { type: 'applied', applied: { index, term, command, result } }
    } catch (error) {
      return { type: 'threw', error }
    }
  }

  #recall(remembered: Remembered, where: CommandBytes): CommandOutcome<Command, Result> {
    if ('error' in remembered) return { type: 'threw', error: remembered.error }
    const { position, result } = remembered
    const command = this.#commandAt(where)
    return { type: 'applied', applied: { ...position, command, result: result as Result } }
  }

  #commandAt({ bytes, start, end }: CommandBytes): Command {
    return this.#codec.decode(bytes, start + COMMAND_OFFSET, end) as Command
  }
}

function rememberedOf(outcome: CommandOutcome<unknown, unknown>): Remembered | undefined {
  if (outcome.type === 'threw') return { error: outcome.error }
  if (outcome.type !== 'applied') return undefined
  const { index, term, result } = outcome.applied
  return { position: { index, term }, result }
}

/** @param whole the state, where it is one part */
function* encodeParts(
  sessions: readonly SavedSession[],
  parts: readonly unknown[],
  whole?: Uint8Array,
): Generator<Uint8Array, void> {
  for (const session of sessions) {
    const results = session.results.map(([number, result]) => [number, plainError(result)])
    yield encodeState(PART.session, { ...session, results })
  }
  if (whole !== undefined) yield whole
  for (const part of parts) yield encodeState(PART.state, part)
}

/** An error is saved without its class: what a client gets of it is the message. */
function plainError(result: unknown): unknown {
  const { error } = result as { readonly error?: unknown }
  if (!isError(error)) return result
  return { error: { name: error.name, message: error.message } }
}

/** Returns a command and its result for a caller, who may change both. */
export function detached<Command, Result>(
  applied: Applied<Command, Result>,
): Applied<Command, Result> {
  const { index, term, command, result } = applied
  return { index, term, command: copyData(command), result: copyData(result) }
}
