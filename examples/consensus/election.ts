/** Leader election with durable votes, as in Raft: no term has two leaders, despite restarts. */
import * as t from 'io-ts'
import type { Disk, DurableState, Mailbox, Pid } from 'rx-cluster'
import { BROADCAST, durableState, majority, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'

const HEARTBEAT_MS = 100
const TIMEOUT_MS = 300

/** A candidate sends `ask`, and gets a `vote`. A leader repeats `lead`. */
const Message = t.type({ type: t.keyof({ ask: null, vote: null, lead: null }), term: t.number })
type Message = t.TypeOf<typeof Message>
/** A mailbox whose broadcasts also reach this node. */
type All = Mailbox<Message, Message>
type State = { term: number; votedFor: Pid | null }

/** Emits each leader that this node learns of. A partitioned leader does not step down. */
export function election(node: Mailbox, disk: Disk) {
  return durableState<State>(node, disk, { term: 0, votedFor: null }).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state)),
    rx.distinctUntilChanged((a, b) => a.leader === b.leader && a.term === b.term),
    rx.takeUntil(node.closed),
  )
}

function roles(all: All, state: DurableState<State>) {
  const send = (pid: Pid, msg: Message) => all.outbox.next({ pid, msg, ttlMs: TIMEOUT_MS })

  /** Emits the sender and the term of each message of this type, unless its term is over. */
  function on(type: Message['type']) {
    return all.inbox.pipe(
      rx.filter(({ msg }) => msg.type === type && msg.term >= state.value.term),
      rx.map(({ pid, msg }) => ({ pid, term: msg.term })),
    )
  }

  // The voter grants one vote per term, and saves it before it answers the candidate.

  function mayVoteFor(pid: Pid, term: number) {
    const { votedFor } = state.value
    return term > state.value.term || votedFor === null || votedFor === pid
  }

  function voteFor(pid: Pid, term: number) {
    return state.save({ term, votedFor: pid }).pipe(
      rx.tap(() => send(pid, { type: 'vote', term })),
      rx.map(() => ({ pid })),
    )
  }

  function adoptLaterTerm(term: number) {
    if (term > state.value.term) state.save({ term, votedFor: null })
  }

  const votes = on('ask').pipe(
    rx.filter(({ pid, term }) => mayVoteFor(pid, term)),
    rx.mergeMap(({ pid, term }) => voteFor(pid, term)),
  )
  const heartbeats = on('lead').pipe(
    rx.tap(({ term }) => adoptLaterTerm(term)),
    rx.share(),
  )

  // The candidate asks for votes, and sends heartbeats once it has a majority.

  /** Completes if no majority votes in time. */
  function campaign(term: number) {
    send(BROADCAST, { type: 'ask', term })
    return on('vote').pipe(
      majority(all.peers),
      rx.timeout({ first: TIMEOUT_MS, with: () => rx.EMPTY }),
      rx.switchMap(() => rx.timer(0, HEARTBEAT_MS)),
      rx.tap(() => send(BROADCAST, { type: 'lead', term })),
    )
  }

  // Random timeouts make it unlikely that two nodes campaign at once.
  const timeout = rx.defer(() => rx.timer(TIMEOUT_MS * (1 + Math.random())))
  const candidacy = timeout.pipe(
    rx.switchMap(() => state.save({ term: state.value.term + 1, votedFor: all.pid })),
    rx.switchMap(({ term }) => campaign(term)),
    rx.repeat(),
  )

  // Following another node ends a campaign or a leadership, and restarts the timeout.
  const following = rx.merge(votes, heartbeats).pipe(rx.filter(({ pid }) => pid !== all.pid))
  const background = following.pipe(
    rx.startWith(undefined),
    rx.switchMap(() => candidacy),
    rx.ignoreElements(),
  )
  const leaders = heartbeats.pipe(rx.map(({ pid, term }) => ({ leader: pid, term })))
  return rx.merge(background, leaders)
}
