/** The function `withSelf`. */
import { EMPTY, Observable, catchError, concat, defer, map, merge, throwError } from 'rxjs'
import { checkArgument } from '../common/model/check-arguments.ts'
import type { Envelope, MsgId, OutgoingEnvelope } from '../common/model/envelope.ts'
import type { Link, Peer } from '../common/model/peer.ts'
import { BROADCAST, type Pid } from '../common/model/pid.ts'
import type { Loopback } from '../common/ports/loopback.ts'
import { keepNode, servicesOf } from '../common/ports/node-services.ts'
import type { Channel, Mailbox, Receipts } from '../common/ports/mailbox.ts'
import { A_MAILBOX } from '../common/handlers/mailbox-rules.ts'
import { ownPeers } from '../common/ports/own-marks.ts'
import { PlainLoopback } from './internal/plain-loopback.ts'
import { rawMailboxOf, setRawMailbox } from '../common/handlers/raw-mailbox.ts'
import { awaitableReceipts } from '../common/runtime/awaited-calls.ts'

const UP: Link = Object.freeze({ state: 'up', sinceMs: 0 })
const RESULTS = new WeakMap<object, Mailbox>()
/** The outboxes that `withSelf` has created, so that a mailbox is not wrapped twice. */
const OUTBOXES = new WeakSet<object>()

/**
 * Returns a mailbox in which the node is one of its own peers, for algorithms that send "to all"
 * including the sender.
 *
 * ```ts usage
 * const all = withSelf(node)
 * all.inbox.pipe(decodeMessage(Vote), majority(all.peers)).subscribe(console.log)
 * of({ type: 'vote', term: 1 }).pipe(broadcast()).subscribe(all.outbox)
 * ```
 *
 * ```marbles
 * # a broadcast reaches the peers and the sender itself, node 1
 * withSelf
 * source -a--b-
 * a = to all as a: "prepare"
 * b = to 1 as b: "promise"
 * ----
 * result -A--B-
 * outbox -a----
 * A = 1 as a: "prepare"
 * B = 1 as b: "promise"
 * ```
 *
 * Broadcasts, and envelopes addressed to the node's own pid, arrive in its inbox asynchronously, in
 * order, and as copies. `peers` and `links` include the node, so `quorum` and `majority` count its
 * answer once, like any other. The node's own outbox still treats an envelope to its own pid as a
 * dead letter, so send replies through the returned mailbox too.
 *
 * The mailbox shares the node's inbox, so all inbox subscribers see these envelopes, and pausing
 * the node holds them back. If the waiting envelopes exceed `bufSize` or `bufBytes`, the newest
 * becomes a dead letter. `stats()` counts those dead letters, but no other envelopes that the node
 * sends to itself. Each channel needs its own `withSelf`.
 *
 * @param mailbox a node, a channel, the result of `typed`, or any other mailbox
 * @returns a mailbox. Repeated calls with the same argument return the same mailbox
 */
export function withSelf<In, Out>(mailbox: Mailbox<In, Out>): Mailbox<In, Out> {
  checkArgument('withSelf', 'mailbox', mailbox, A_MAILBOX)
  if (OUTBOXES.has(mailbox.outbox)) return mailbox
  let result = RESULTS.get(mailbox)
  if (result === undefined) {
    const view = includeSelf(mailbox as Mailbox)
    result = keepNode(view, mailbox)
    RESULTS.set(mailbox, result)
    OUTBOXES.add(result.outbox)
    const raw = rawMailboxOf(mailbox)
    if (raw !== mailbox) for (const one of [view, result]) setRawMailbox(one, withSelf(raw))
  }
  return result as Mailbox<In, Out>
}

function includeSelf(mailbox: Mailbox): Mailbox {
  const { pid, outbox, closed } = mailbox
  const { name } = mailbox as Partial<Channel>
  const loopback = servicesOf(outbox)?.loopbackOf(outbox) ?? new PlainLoopback(mailbox)
  const self: Peer = Object.freeze({ pid, endpoint: 'inproc://self' })
  ownPeers.add(self)
  return {
    ...(name === undefined ? {} : { name }),
    pid,
    closed,
    peers: withEntry(mailbox.peers, pid, self),
    links: withEntry(mailbox.links, pid, UP),
    outbox: {
      next: (envelope) => send(mailbox, loopback, envelope),
      error: (error) => outbox.error(error),
      complete: () => outbox.complete(),
    },
    deliver: (envelope) => awaitableReceipts(deliver(mailbox, loopback, envelope)),
    ...(mailbox.channel === undefined ? {} : { channel: mailbox.channel.bind(mailbox) }),
    ...(loopback instanceof PlainLoopback
      ? { inbox: mergeInto(mailbox.inbox, loopback.inbox) }
      : receivingSideOf(mailbox)),
  }
}

function receivingSideOf(
  mailbox: Mailbox,
): Pick<Mailbox, 'inbox' | 'consumeReplies' | 'ignoreReplies'> {
  const { inbox, consumeReplies, ignoreReplies } = mailbox
  return {
    inbox,
    ...(consumeReplies === undefined ? {} : { consumeReplies: consumeReplies.bind(mailbox) }),
    ...(ignoreReplies === undefined ? {} : { ignoreReplies: ignoreReplies.bind(mailbox) }),
  }
}

function send({ pid, outbox }: Mailbox, loopback: Loopback, envelope: OutgoingEnvelope): void {
  const own = ownCopy(pid, envelope)
  const msgId = own && loopback.send(own)
  if (own === undefined) return outbox.next(envelope)
  // If the loopback rejected the envelope as invalid, pass it to the outbox, which reports a dead
  // letter for each receiver.
  if (msgId === undefined) outbox.next({ ...own, pid })
  if (envelope.pid === BROADCAST)
    outbox.next(msgId === undefined ? envelope : withId(envelope, msgId))
}

function deliver(mailbox: Mailbox, loopback: Loopback, envelope: OutgoingEnvelope): Receipts {
  const own = ownCopy(mailbox.pid, envelope)
  const ofSelf = own && loopback.deliver(own)
  if (ofSelf === undefined) return mailbox.deliver(envelope)
  if (envelope.pid !== BROADCAST) return ofSelf
  const { msgId } = ofSelf
  const ofPeers = mailbox.deliver(withId(envelope, msgId))
  // Postpone errors until all receipts have settled, so that one failed receiver does not cancel
  // the others.
  const all = defer(() => {
    const errors: Observable<never>[] = []
    const postponeError = catchError((error) => (errors.push(throwError(() => error)), EMPTY))
    const settled = [ofSelf, ofPeers].map((receipts) => receipts.pipe(postponeError) as Receipts)
    return concat(
      merge(...settled),
      defer(() => errors[0] ?? EMPTY),
    )
  })
  return Object.assign(all, { msgId })
}

/** Returns the envelope to deliver to this node itself, or undefined if it is not a receiver. */
function ownCopy(pid: Pid, envelope: OutgoingEnvelope): OutgoingEnvelope | undefined {
  // Use `?.`, because the value may not be an envelope at all. The outbox reports that.
  if (envelope?.pid === pid) return envelope
  // Drop `transfer` from this node's copy, because the buffers can be handed over only once, to the
  // peers.
  return envelope?.pid === BROADCAST ? { ...envelope, transfer: undefined } : undefined
}

/**
 * Gives the peers' copy of a broadcast the id of the node's own copy. Drops the `incarnation` of a
 * forwarded envelope, because the outbox would otherwise replace that id.
 */
function withId(envelope: OutgoingEnvelope, msgId: MsgId | undefined): OutgoingEnvelope {
  const { incarnation: _sender, ...own } = envelope as OutgoingEnvelope & Partial<Envelope>
  return { ...own, msgId }
}

/** Merges the node's own envelopes into `inbox`. The result ends when `inbox` does. */
function mergeInto(inbox: Observable<Envelope>, own: Observable<Envelope>): Observable<Envelope> {
  return new Observable((subscriber) => {
    subscriber.add(own.subscribe((envelope) => subscriber.next(envelope)))
    return inbox.subscribe(subscriber)
  })
}

type Current<T> = Observable<ReadonlyMap<Pid, T>> & { readonly value: ReadonlyMap<Pid, T> }

/**
 * Adds an entry to each emitted map. Results are memoized, so that an unchanged map keeps its
 * identity.
 */
function withEntry<T>(source: Current<T>, pid: Pid, entry: T): Current<T> {
  const results = new WeakMap<object, ReadonlyMap<Pid, T>>()
  const extend = (others: ReadonlyMap<Pid, T>): ReadonlyMap<Pid, T> => {
    if (!results.has(others)) results.set(others, new Map([[pid, entry], ...others]))
    return results.get(others) as ReadonlyMap<Pid, T>
  }
  const extended = new Observable<ReadonlyMap<Pid, T>>((subscriber) =>
    source.pipe(map(extend)).subscribe(subscriber),
  )
  return Object.defineProperty(extended, 'value', { get: () => extend(source.value) }) as Current<T>
}
