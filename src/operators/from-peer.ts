/** The operator `fromPeer`. */
import { type MonoTypeOperatorFunction, filter } from 'rxjs'
import { A_PID, checkArgument } from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { Pid } from '../common/model/pid.ts'

/**
 * Keeps the envelopes from the given senders.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(fromPeer(2, 4))
 *   .subscribe(({ pid, msg }) => console.log(pid, msg))
 * ```
 *
 * ```marbles
 * # envelopes from peers 2 and 4 pass, and the one from peer 3 is dropped
 * fromPeer 2 4
 * source  -a-b-c-|
 * a = 2: "hello"
 * b = 3: "hello"
 * c = 4: "hello"
 * ----
 * result  -a---c-|
 * ```
 *
 * If no pids are given, every envelope is dropped. Completion and errors pass through.
 *
 * @param pids the senders to keep
 * @see {@link groupByPeer} gives each sender its own stream.
 */
export function fromPeer<E extends Pick<Envelope, 'pid'>>(
  ...pids: readonly Pid[]
): MonoTypeOperatorFunction<E> {
  pids.forEach((pid, index) => checkArgument('fromPeer', `pids[${index}]`, pid, A_PID))
  const senders = new Set(pids)
  return filter((envelope) => senders.has(envelope.pid))
}
