/** The operator `broadcast`. */
import { type OperatorFunction, map } from 'rxjs'
import type { OutgoingEnvelope } from '../common/model/envelope.ts'
import { BROADCAST } from '../common/model/pid.ts'
import { warnOnce } from './internal/warn-once.ts'

/**
 * Wraps each value in an envelope addressed to all peers.
 *
 * ```ts usage
 * of('hello')
 *   .pipe(broadcast())
 *   .subscribe(node.outbox)
 * ```
 *
 * ```marbles
 * # each value becomes an envelope to all peers
 * broadcast
 * source  -a-b-|
 * a = "hello"
 * b = "world"
 * ----
 * result  -A-B-|
 * A = to all: "hello"
 * B = to all: "world"
 * ```
 *
 * The receivers are the node's peers at the moment when the envelope enters the outbox, and do not
 * include the node itself. If there are no peers, the envelope goes nowhere and does not become a
 * dead letter. Completion and errors pass through.
 *
 * @see {@link toPeer} sends to one peer.
 */
export function broadcast<T>(): OperatorFunction<T, OutgoingEnvelope<T>> {
  if (arguments[0] !== undefined)
    warnOnce(
      'broadcast ignores its argument, and sends to all peers: to choose one, use toPeer(pid)',
    )
  return map((msg) => ({ pid: BROADCAST, msg }))
}
