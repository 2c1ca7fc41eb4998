/** The state machine of an application: what the replicas of a group agree on. */
import type { Index, Term } from '../../consensus/raft/raft-log.ts'

/**
 * Defines a state and how commands change it. Every replica applies the same commands in the same
 * order, so `apply` must depend only on its arguments. It must not use clocks, random numbers or
 * I/O. All functions of a machine are synchronous, and `openReplica` throws for an `async` one.
 *
 * ```ts
 * const counter: StateMachine<{ value: number }, number, number> = {
 *   initial: () => ({ value: 0 }),
 *   apply: (state, by) => (state.value += by),
 * }
 * ```
 */
export interface StateMachine<State, Command = unknown, Result = unknown> {
  /**
   * The highest version of `apply` that this code implements: an integer of at least 1. Raise it
   * when you change the effect of a command, even to fix a bug, and keep the old behaviour for older
   * versions.
   *
   * Once every member supports a new version, the group switches to it at a single log entry. From
   * then on, a replica with a lower `version` fails with `STORAGE_VERSION`. `apply`, `save`, `load`
   * and `hash` receive the active version. Declaring a version also enables automatic repair; see
   * `hash`.
   *
   * Default: 1. A new group starts at its founders' lowest version.
   */
  readonly version?: number | undefined
  /**
   * Returns a new object for the state before the first command, or `null` if the machine has no
   * state. `openReplica` throws for a number, a string or a boolean, which `apply` cannot change in
   * place. If the machine has `migrate`, this function receives the version that the state must
   * conform to.
   */
  readonly initial: (version?: number) => State
  /**
   * Migrates a state from the previous version to `version`. It runs once per version step, at the
   * log entry where the version changes, and must depend only on its arguments. It can modify the
   * state or return a new one.
   *
   * Requires `version`. If it throws, the replica fails with `COMMAND_FAILED`.
   */
  migrate?(state: State, version: number): State | void
  /**
   * Changes the state in place, and returns the result for the caller of `propose`. Unlike that of a
   * reducer, the result does not become the state.
   *
   * If `apply` throws, the error becomes the command's result on every replica. Changes made before
   * the throw are not rolled back, so validate a command before you change anything.
   *
   * If `apply` returns a promise, the command counts as applied, but its `propose` fails with
   * `COMMAND_FAILED`. The promise is never awaited, and its rejection is reported as a warning.
   */
  readonly apply: (state: State, command: Command, position: CommandPosition) => Result
  /**
   * Returns the state as a list of parts for a snapshot. An example is `(map) => [...map]`. The parts
   * are encoded in slices, between which the process runs. Commands wait until all are encoded, so
   * the parts may share objects with the state. If commands are waiting, the encoded parts can be in
   * memory all at once.
   *
   * Each part should be a few kilobytes, and can be a `Map`, a `Set`, or any value that an envelope
   * can carry. Without `save` and `load`, the whole state must be such a value, and encoding it
   * blocks the process for about 10 ms per MB.
   */
  save?(state: State, version?: number): readonly unknown[]
  /**
   * Returns a number that is the same for equal states. Replicas compare their hashes every 2 s,
   * and emit `state-mismatch` if they differ. If the machine declares a `version`, and a majority
   * of the replicas agree, any replica that differs loads a snapshot from that majority.
   * `raftSafety` compares the hashes after every command.
   *
   * Without `hash` and `save`, states of up to 256 KiB are compared, but never repaired.
   *
   * A machine of version 2 or higher is compared from its first version entry on.
   */
  hash?(state: State, version?: number): number
  /**
   * Adds one saved part to a state that started as `initial()`. For example:
   * `(map, [key, value]) => map.set(key, value)`.
   */
  load?(state: State, part: unknown, version?: number): void
}

/** The position of a command in the log. */
export interface CommandPosition {
  /** The command's log index. It increases with each command, but may have gaps. */
  readonly index: Index
  readonly term: Term
  /**
   * The group's version at this entry. It is only passed to `apply`, and only if the machine
   * declares a version.
   */
  readonly version?: number | undefined
}

/** A command that was applied, and its result. */
export interface Applied<Command = unknown, Result = unknown> extends CommandPosition {
  readonly command: Command
  readonly result: Result
}

/** Machines that receive binaries as views of the log, because they copy whatever they keep. */
export const BORROWING_MACHINES = new WeakSet<object>()

/**
 * An alternative `save` for each machine that can leave data out of a snapshot when disk space is
 * short.
 */
export const LEAN_SAVES = new WeakMap<object, NonNullable<StateMachine<never>['save']>>()

/** Machines whose `apply` never changes a saved part, so that commands need not wait for a snapshot. */
export const COPY_ON_WRITE_MACHINES = new WeakSet<object>()
