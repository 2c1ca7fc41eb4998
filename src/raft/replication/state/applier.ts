/** Applies committed entries to the state machine, each command once. */
import { isError, isPromise } from '../../../common/base/built-ins.ts'
import { initialState, migrated, migrates, missingFields } from './state-shape.ts'
import { type Membership, membershipOf, versionOf } from '../../consensus/raft/membership.ts'
import { copyData } from './copy-data.ts'
import {
  type Applied,
  COPY_ON_WRITE_MACHINES,
  type CommandPosition,
  LEAN_SAVES,
  type StateMachine,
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
import { OpenSaves } from './open-saves.ts'

/** What became of a command. */
export type CommandOutcome<Command, Result> =
  | {
      readonly type: 'applied'
      readonly applied: Applied<Command, Result>
      /** Whether `apply` returned a promise, which fails the command's `propose`. */
      readonly isPromise?: boolean | undefined
    }
  /** The state machine threw. */
  | { readonly type: 'threw'; readonly error: unknown }
  /**
   * This entry had no effect, because its session is unknown, usually after an eviction. An earlier
   * copy of the command may have been applied.
   */
  | { readonly type: 'expired' }
  /** This entry had no effect, because the client already has the result, or has given up on it. */
  | { readonly type: 'outdated' }

/** The callbacks that report the outcomes of applied entries. */
export interface ApplyHandler<Command, Result> {
  onSession(nonce: number, name: number): void
  /** A command has been applied to the state machine for the first time. */
  onNewCommand(header: CommandHeader, index: Index, outcome: CommandOutcome<Command, Result>): void
  /**
   * Reports the outcome of a command entry. For a duplicate, it may be the outcome of the first
   * copy.
   */
  onCommand(header: CommandHeader, outcome: CommandOutcome<Command, Result>): void
  /** Reports the rejection of a promise that `apply` has returned for the entry at `index`. */
  readonly onRejected: (index: Index, error: unknown) => void
  /** Reports fields of the initial state that are missing after a snapshot or a version change. */
  onMissingFields?(fields: readonly string[]): void
  /** Checks an application's machine for returned promises and for a reducer-style `apply`. */
  readonly form?: MachineForm | undefined
}

/**
 * What a session caches for a command. The command itself is not cached, because a retry contains
 * it.
 */
type Remembered =
  | { readonly position: CommandPosition; readonly result?: unknown; readonly isPromise?: true }
  | { readonly error: unknown }

/** Where a command is in a block. */
interface CommandBytes {
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
}

const EXPIRED = { type: 'expired' } as const
const OUTDATED = { type: 'outdated' } as const
/** The kinds of snapshot parts. The kind is a part's first byte. */
export const PART = { session: 1, state: 2, block: 3 } as const
/**
 * A byte that is not valid MessagePack. Stored snapshots have it in each block part, so that a reader
 * without that kind of part fails instead of misreading it.
 */
const UNDECODABLE = 0xc1

/** A handler that ignores all outcomes, for replaying entries whose proposers are gone. */
export const SILENT: ApplyHandler<unknown, unknown> = {
  onSession: () => undefined,
  onNewCommand: () => undefined,
  onCommand: () => undefined,
  onRejected: () => undefined,
}

/**
 * Returns a snapshot part that holds entries of an earlier group. They are applied when the
 * snapshot is loaded.
 */
export function blockPart({ term, first, count, bytes, membership }: EntryBlock): Uint8Array {
  const block = { term, first, count, bytes, membership }
  return Buffer.concat([Uint8Array.of(PART.block), encodeState(UNDECODABLE, block)])
}

/** The state machine of one replica, with its client sessions. */
export class Applier<State, Command, Result> {
  readonly #machine: StateMachine<State, Command, Result>
  readonly #codec: Codec
  readonly #handler: ApplyHandler<Command, Result>
  readonly #isVersioned: boolean
  readonly #openSaves = new OpenSaves()
  #membership = membershipOf([])
  #state: State
  /**
   * Whether no entry or snapshot has touched the initial state yet, so that it can still be
   * recreated for another version.
   */
  #isBlank = true
  #sessions = new Sessions()
  /** The partial state of the snapshot that is being loaded. */
  #loading: Applier<State, Command, Result> | undefined
  #loadedMembership = this.#membership

  constructor(
    machine: StateMachine<State, Command, Result>,
    codec: Codec,
    handler: ApplyHandler<Command, Result>,
  ) {
    this.#state = initialState(machine, machine.version ?? 1)
    this.#machine = machine
    this.#isVersioned = machine.version !== undefined
    this.#codec = codec
    this.#handler = handler
  }

  get state(): State {
    return this.#state
  }

  /**
   * The membership at the last applied entry, including the group's version and founding number.
   */
  get membership(): Membership {
    return this.#membership
  }

  hash(): number | undefined {
    const hash = this.#machine.hash?.(this.#state, ...this.#versionArgument(this.#membership))
    this.#handler.form?.checkResult('hash', hash)
    return hash
  }

  /**
   * Encodes one part of each open save. `apply` would otherwise encode all the rest at once.
   * @returns false if no save was open
   */
  encodeAhead(): boolean {
    return this.#openSaves.encodeAhead()
  }

  /** Applies the next block. @throws ClusterError if `migrate` throws */
  apply(block: EntryBlock): void {
    while (this.encodeAhead());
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
   * Returns the current sessions and state as encoded snapshot parts. Commands that are applied
   * during the iteration do not affect them.
   * @throws Error at the call or during the iteration, for a value that cannot be encoded
   */
  save(isLean = false): Iterator<Uint8Array> {
    const sessions = this.#sessions.save()
    const lean = isLean ? LEAN_SAVES.get(this.#machine) : undefined
    const save = (lean as StateMachine<State>['save']) ?? this.#machine.save
    if (save === undefined) return encodeParts(sessions, [], encodeState(PART.state, this.#state))
    const parts = save(this.#state, ...this.#versionArgument(this.#membership))
    this.#handler.form?.checkResult('save', parts)
    const encoded = encodeParts(sessions, parts)
    return COPY_ON_WRITE_MACHINES.has(this.#machine) ? encoded : this.#openSaves.add(encoded)
  }

  /**
   * Starts to load a snapshot into a separate state, which replaces the current one at
   * `finishLoading`.
   */
  startLoading(membership: Membership): void {
    const handler = { ...SILENT, onRejected: this.#handler.onRejected }
    this.#loading = new Applier<State, Command, Result>(this.#machine, this.#codec, handler)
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
    // Skip the check before a migration, because an `initial` that ignores the version already has
    // the fields that `migrate` will add.
    const willMigrate =
      migrates(this.#machine) && versionOf(this.#membership) < (this.#machine.version ?? 1)
    if (!willMigrate) this.#checkFields()
  }

  /**
   * Adopts a membership, and migrates the state if the version has risen.
   * @param index the index of the membership entry: 1 for the group's first entry, and 0 for a
   *   snapshot's membership, which only sets the version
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

  /**
   * Returns the version argument for the machine's functions. An unversioned machine gets none,
   * because it may use that parameter for something else.
   */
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
      const checkCommand = this.#handler.form?.watchCommand(this.#state, command)
      const returned = this.#machine.apply(this.#state, command, position)
      checkCommand?.(returned)
      // Copy the result, because the session caches it and it may be part of the mutable state.
      const result = copyData(returned)
      const { index, term } = position
      // Avoid a spread: with added properties it takes 2 µs, more than the rest of a command.
      const applied = { index, term, command, result }
      if (!isPromise(returned)) return { type: 'applied', applied }
      returned.catch((error: unknown) => this.#handler.onRejected(index, error))
      return { type: 'applied', applied, isPromise: true }
    } catch (error) {
      return { type: 'threw', error }
    }
  }

  #recall(remembered: Remembered, where: CommandBytes): CommandOutcome<Command, Result> {
    if ('error' in remembered) return { type: 'threw', error: remembered.error }
    const { position, result, isPromise } = remembered
    const command = this.#commandAt(where)
    return {
      type: 'applied',
      applied: { ...position, command, result: result as Result },
      isPromise,
    }
  }

  #commandAt({ bytes, start, end }: CommandBytes): Command {
    return this.#codec.decode(bytes, start + COMMAND_OFFSET, end) as Command
  }
}

function rememberedOf(outcome: CommandOutcome<unknown, unknown>): Remembered | undefined {
  if (outcome.type === 'threw') return { error: outcome.error }
  if (outcome.type !== 'applied') return undefined
  const { index, term, result } = outcome.applied
  const position = { index, term }
  // Leave a promise out, because a snapshot could not encode it.
  return outcome.isPromise ? { position, isPromise: true } : { position, result }
}

/**
 * Encodes the sessions and then the state.
 * @param whole the encoded state, if it is saved as a single part
 */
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

/** Reduces a cached error to its name and message, which is all that a client needs. */
function plainError(result: unknown): unknown {
  const { error } = result as { readonly error?: unknown }
  if (!isError(error)) return result
  return { error: { name: error.name, message: error.message } }
}

/** Returns a deep copy of a command and its result, which the caller may modify. */
export function detached<Command, Result>(
  applied: Applied<Command, Result>,
): Applied<Command, Result> {
  const { index, term, command, result } = applied
  return { index, term, command: copyData(command), result: copyData(result) }
}
