/** The operator `sendTo`. */
import { type Observer, type OperatorFunction, ignoreElements, pipe, tap } from 'rxjs'
import {
  A_RECEIVER,
  type Rule,
  checkArgument,
  withMethods,
} from '../common/model/check-arguments.ts'
import type { OutgoingEnvelope } from '../common/model/envelope.ts'
import { BROADCAST } from '../common/model/pid.ts'

const AN_OUTBOX: Rule = {
  ...withMethods('an outbox, such as node.outbox', 'next'),
  advice: (value) => {
    if (!A_RECEIVER.accepts(value)) return ''
    const addressing = value === BROADCAST ? 'broadcast()' : `toPeer(${value})`
    return `: write pipe(${addressing}, sendTo(node.outbox))`
  },
}

/**
 * Sends each envelope through an outbox, and emits nothing.
 *
 * ```ts usage
 * const greetings = of('hello').pipe(broadcast(), sendTo(node.outbox))
 * merge(node.inbox, greetings).subscribe(console.log)
 * ```
 *
 * ```marbles
 * # the outbox gets the envelopes, and the result gets the completion
 * sendTo
 * source -a-b-|
 * a = to 2: "vote"
 * b = to all: "ask"
 * ----
 * result -----|
 * outbox -a-b--
 * ```
 *
 * Merge the result into what a protocol returns, so that subscribing starts the protocol and
 * unsubscribing stops it. At the top level of a program, `subscribe(outbox)` is enough. Completion
 * and errors pass downstream, never to the outbox. Nothing waits for an envelope to arrive: one that
 * cannot be delivered becomes a dead letter. For a receipt, use `deliver`.
 *
 * @param outbox the outbox of a node, a channel, `typed` or `withSelf`. The messages must have its type
 * @see {@link toPeer} addresses values to one peer.
 * @see {@link broadcast} addresses them to all peers.
 */
export function sendTo<T>(
  outbox: Pick<Observer<OutgoingEnvelope<T>>, 'next'>,
): OperatorFunction<OutgoingEnvelope<T>, never> {
  checkArgument('sendTo', 'outbox', outbox, AN_OUTBOX)
  return pipe(
    tap((envelope) => outbox.next(envelope)),
    ignoreElements(),
  )
}
