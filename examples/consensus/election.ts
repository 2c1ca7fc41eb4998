/** Leader election with durable votes, as in Raft: no term has two leaders, even across restarts. */
import { BROADCAST, type Disk, type DurableState, type Mailbox, type Pid } from 'rx-cluster'
import { durableState, majority, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'
import * as t from 'io-ts'

/** A candidate sends `ask`, and gets a `vote`. A leader repeats `lead`. */
const Message = t.type({ type: t.keyof({ ask: 0, vote: 0, lead: 0 }), term: t.number })
type Message = t.TypeOf<typeof Message>
type All = Mailbox<Message, Message>
type State = { term: number; votedFor: Pid | null }
const HEARTBEAT_MS = 100
const TIMEOUT_MS = 300

/** Emits each leader that this node learns of. A leader that is cut off does not know that it is. */
export const election = (node: Mailbox, disk: Disk) =>
  durableState<State>(node, disk, { term: 0, votedFor: null }).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state)),
    rx.distinctUntilChanged((a, b) => a.leader === b.leader && a.term === b.term),
    rx.takeUntil(node.closed),
  )

function roles(all: All, state: DurableState<State>) {
  const send = (pid: Pid, msg: Message) => all.outbox.next({ pid, msg, ttlMs: TIMEOUT_MS })
  const on = (type: Message['type']) =>
    all.inbox.pipe(
      rx.filter(({ msg }) => msg.type === type && msg.term >= state.value.term),
      rx.map(({ pid, msg }) => ({ pid, term: msg.term })),
    )

  // One vote in each term, which is on the disk before the candidate hears of it.
  const vote = (pid: Pid, term: number) =>
    state.save({ term, votedFor: pid }).pipe(rx.tap(() => send(pid, { type: 'vote', term })))
  const votes = on('ask').pipe(
    rx.filter(({ pid, term }) => term > state.value.term || (state.value.votedFor ?? pid) === pid),
    rx.mergeMap(({ pid, term }) => vote(pid, term).pipe(rx.map(() => ({ pid })))),
  )
  const leaders = on('lead').pipe(
    rx.tap(({ term }) => term > state.value.term && state.save({ term, votedFor: null })),
    rx.share(),
  )

  const campaign = (term: number) => {
    send(BROADCAST, { type: 'ask', term })
    return on('vote').pipe(
      majority(all.peers),
      rx.timeout({ first: TIMEOUT_MS, with: () => rx.EMPTY }),
      rx.switchMap(() => rx.timer(0, HEARTBEAT_MS)),
      rx.tap(() => send(BROADCAST, { type: 'lead', term })),
    )
  }
  // Random timeouts make it unlikely that two nodes campaign at once.
  const candidacy = rx.defer(() => rx.timer(TIMEOUT_MS * (1 + Math.random()))).pipe(
    rx.switchMap(() => state.save({ term: state.value.term + 1, votedFor: all.pid })),
    rx.switchMap(({ term }) => campaign(term)),
    rx.repeat(),
  )
  // Following another node ends a campaign or a leadership, and restarts the timeout.
  const following = rx.merge(votes, leaders).pipe(rx.filter(({ pid }) => pid !== all.pid))
  const work = following.pipe(rx.startWith(0), rx.switchMap(() => candidacy), rx.ignoreElements())
  return rx.merge(work, leaders.pipe(rx.map(({ pid, term }) => ({ leader: pid, term }))))
}
