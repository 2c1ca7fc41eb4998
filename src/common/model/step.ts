/**
 * The type of a protocol step: a state-machine function that does no I/O, and returns its effects
 * as data.
 */

/**
 * Applies an event to a state. Returns the next state and the effects, in the order in which the
 * caller must perform them.
 *
 * A step gets time and randomness only from `context`, so the same events always give the same
 * effects. It may mutate the given state and its arrays, and return the same object, so a caller
 * must not reuse the old state.
 *
 * `stepLink` has this type. `stepReceiver` needs neither time nor randomness, and has no context.
 *
 * A step never runs while the effects of another step of the same link or receiver are being
 * performed. The receiver's driver sets `hasUnhurriedAcks` outside a step. An outbound session is
 * also changed outside a step, because it has two owners:
 *
 * - The node owns its queue: `enqueue`, `cancel` and, once the session has left its link,
 *   `failAll`. The node also sets `successor`, `mainReceiver` and `wantsRoundTrip`.
 * - The link that carries the session owns everything else. After the node has added entries, it
 *   notifies the link with a `flush` event.
 *
 * An inbound session is changed only by the receiver's step, with two exceptions. The link back to
 * the sender writes `carried` when it piggybacks an acknowledgement on DATA, and `PeerOutbox` adds
 * to `predecessors`.
 */
export type Step<State, Event, Effect> = (
  state: State,
  event: Event,
  context: StepContext,
) => readonly [State, readonly Effect[]]

/** The time of a step, and its source of random numbers. */
export interface StepContext {
  /** Milliseconds of a monotonic clock. */
  readonly nowMs: number
  /** Returns a uniform number in [0, 1). */
  random(): number
}
