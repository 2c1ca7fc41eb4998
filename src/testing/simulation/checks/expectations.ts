/** Expectations of a test: what nodes receive and emit, as marbles. */
import type { OutgoingEnvelope } from '../../../model/envelope.ts'
import type { Pid } from '../../../model/pid.ts'

/** An expectation about one lane of one node. Recording starts when the expectation is created. */
export interface Expectation {
  /**
   * Sets the expected marbles. `simulate` compares them after `body` has returned and the time that
   * the marbles cover has passed. Later events are ignored.
   *
   * ```ts
   * world.expectInbox(2).toBe('--a 500ms (bc)|', { a: 'hi', b: { term: 1 }, c: [] })
   * ```
   *
   * @param marbles `-` and letters take one frame each; `(ab)` is one moment, and takes as many
   *   frames as it has characters; ` 500ms ` and ` 2s ` let time pass; `|` means that the node
   *   closes
   * @param values the value of each letter, compared deeply; default: the letter itself
   * @throws DrawingError immediately if the marbles cannot be parsed; ClusterError
   *   `INVALID_ARGUMENT` immediately if a value's letter is not in the marbles; SimulationError
   *   (`CHECK_FAILED`) at the end if the events differ, showing both diagrams
   */
  toBe(marbles: string, values?: Readonly<Record<string, unknown>>): void
}

/**
 * Methods that use marbles to describe what nodes should receive or send. Each frame lasts
 * `frameMs`.
 */
export interface Expectations {
  /**
   * Expects messages in a node's inbox.
   *
   * @param from only include messages from this sender; default: all senders
   * @param channel use this channel's inbox; default: the node's own inbox
   */
  expectInbox(pid: Pid, from?: Pid, channel?: string): Expectation
  /** Expects the values that a node's protocol emits. */
  expectOutput(pid: Pid): Expectation
  /**
   * Expects changes to a node's links, such as `{ 2: 'up' }`. Changes within one frame form one
   * value.
   */
  expectLinks(pid: Pid): Expectation
  /**
   * Expects a node's dead letters, such as `{ to: 2, reason: 'expired', outcome: 'not-delivered'
   * }`.
   */
  expectDead(pid: Pid): Expectation
  /**
   * Sends marbles through a node's outbox, starting now.
   *
   * @param values the envelope for each letter; default: a broadcast of the letter itself
   * @throws DrawingError if the marbles cannot be parsed; ClusterError `INVALID_ARGUMENT` if a
   *   value is not an envelope or its letter is not in the marbles
   */
  sends(pid: Pid, marbles: string, values?: Readonly<Record<string, OutgoingEnvelope>>): void
}
