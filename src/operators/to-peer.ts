/** The operator `toPeer`. */
import { type OperatorFunction, map } from 'rxjs'
import { A_RECEIVER, checkArgument } from '../common/model/check-arguments.ts'
import type { OutgoingEnvelope } from '../common/model/envelope.ts'
import type { Pid } from '../common/model/pid.ts'

/**
 * Wraps each value in an envelope addressed to one peer.
 *
 * ```ts usage
 * of('hello')
 *   .pipe(toPeer(2))
 *   .subscribe(node.outbox)
 * ```
 *
 * ```marbles
 * # each value becomes an envelope to peer 2
 * toPeer 2
 * source  -a-b-|
 * a = "hello"
 * b = "world"
 * ----
 * result  -A-B-|
 * A = to 2: "hello"
 * B = to 2: "world"
 * ```
 *
 * If the pid is not a peer when the envelope is sent, the envelope becomes a dead letter.
 * Completion and errors pass through.
 *
 * @param pid the receiver: an integer from 0 to 2³¹ − 1, or `BROADCAST`
 * @see {@link broadcast} sends to all peers.
 * @see {@link request} sends to one peer and waits for its reply.
 */
export function toPeer<T>(pid: Pid): OperatorFunction<T, OutgoingEnvelope<T>> {
  checkArgument('toPeer', 'pid', pid, A_RECEIVER)
  return map((msg) => ({ pid, msg }))
}
