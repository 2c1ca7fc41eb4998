/** The state machine of an application: what the replicas of a group agree on. */
import type { Index, Term } from '../consensus/raft/raft-log.ts'

/**
 * A state, and how commands change it. Every replica applies the same commands in the same order,
 * so that `apply` must depend on nothing but its arguments: no clock, no random number, no I/O.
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
   * The highest version of `apply` that this code implements: an integer from 1. Raise it when a
   * command gets another effect, and keep the former behaviour for former versions.
   *
   * The group's version rises at one entry of the log, once every member supports it. `apply`,
   * `save`, `load` and `hash` are given the version in force. From then on a replica with a lower
   * `version` fails with `STORAGE_VERSION`. Declaring it also allows repairs: see `hash`.
   */
  readonly version?: number | undefined
  /**
   * Returns a new object: the state before the first command. A machine with `migrate` is given the
   * version whose shape the state must have.
   */
  readonly initial: (version?: number) => State
  /**
   * Turns a state of the previous version into one of `version`. It runs at the version entry, once
   * for each step, and must depend only on its arguments. Change the state, or return a new one.
   *
   * It needs `version`. If it throws, the replica fails with `COMMAND_FAILED`.
   */
  migrate?(state: State, version: number): State | void
  /**
   * Changes the state, and returns the result for the caller of `propose`.
   *
   * A command that throws has that error as its result, at every replica. Check a command before
   * you change anything: the state stays as it is at that moment.
   */
  readonly apply: (state: State, command: Command, position: CommandPosition) => Result
  /**
   * Returns the state in parts, for a snapshot. They are encoded while commands go on, so none of
   * them may change later: `(map) => [...map]`, where values are replaced and never changed.
   *
   * A part should have some kilobytes, and is any value that an envelope can carry, a `Map` or a
   * `Set`. Without `save` and `load`, the whole state is such a value, and encoding it stops the
   * process: some 10 ms per MB.
   */
  save?(state: State, version?: number): readonly unknown[]
  /**
   * Returns a number that is the same for equal states. Replicas compare it every 2 s, and emit
   * `state-mismatch` if it differs. If the machine declares a `version`, a replica that differs from
   * an agreeing majority loads a snapshot of that majority. `raftSafety` compares every command.
   */
  hash?(state: State, version?: number): number
  /** Adds a part to a state that was `initial()`: `(map, [key, value]) => map.set(key, value)`. */
  load?(state: State, part: unknown, version?: number): void
}

/** Where a command is in the log. */
export interface CommandPosition {
  /** Grows from command to command, with gaps. */
  readonly index: Index
  readonly term: Term
  /** The group's version at this entry. Only `apply` gets it, if the machine declares one. */
  readonly version?: number | undefined
}

/** A command that was applied, and its result. */
export interface Applied<Command = unknown, Result = unknown> extends CommandPosition {
  readonly command: Command
  readonly result: Result
}

/** Returns the version that a machine declares; undefined if it has no valid one. */
export function declaredVersion({ version }: { readonly version?: unknown }): number | undefined {
  return Number.isSafeInteger(version) && (version as number) >= 1 ? (version as number) : undefined
}

/** Machines that copy the binaries that they keep of a command, and so get views of the log. */
export const BORROWING_MACHINES = new WeakSet<object>()

/** For machines that can leave something out of a snapshot if the disk is short: their `save` then. */
export const LEAN_SAVES = new WeakMap<object, NonNullable<StateMachine<never>['save']>>()
