/** Single-decree Paxos as streams (Lamport, "Paxos Made Simple", 2001). Pids must be below 100. */
import { BROADCAST, type Disk, type DurableState, type Mailbox, type Pid } from 'rx-cluster'
import { durableState, majority, retryBackoff, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'
import * as t from 'io-ts'

const Vote = t.type({ ballot: t.number, value: t.string })
const Message = t.union([
  t.type({ type: t.keyof({ prepare: 0, accepted: 0 }), ballot: t.number }),
  t.type({ type: t.literal('promise'), ballot: t.number, vote: t.union([Vote, t.null]) }),
  t.type({ type: t.keyof({ accept: 0, chosen: 0 }), ...Vote.props }),
])
type Message = t.TypeOf<typeof Message>
type All = Mailbox<Message, Message>
type State = { round: number; promised: number; vote: t.TypeOf<typeof Vote> | null }

/** Proposes each of `values`, and emits the chosen value. Every node that learns one gets the same. */
export const paxos = (node: Mailbox, disk: Disk, values: rx.Observable<string>) =>
  durableState<State>(node, disk, { round: 0, promised: 0, vote: null }).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state, values)),
    rx.takeUntil(node.closed),
  )

function roles(all: All, state: DurableState<State>, values: rx.Observable<string>) {
  const send = (pid: Pid, msg: Message) => all.outbox.next({ pid, msg })
  const save = (change: Partial<State>) => state.save({ ...state.value, ...change })

  // The acceptor answers only when its promise or its vote is on the disk.
  const answer = (pid: Pid, msg: Message): rx.Observable<unknown> => {
    const { ballot } = msg
    if (ballot < state.value.promised) return rx.EMPTY
    if (msg.type === 'prepare') {
      const promised = save({ promised: ballot })
      return promised.pipe(rx.tap(({ vote }) => send(pid, { type: 'promise', ballot, vote })))
    }
    if (msg.type !== 'accept') return rx.EMPTY
    const accepted = save({ promised: ballot, vote: { ballot, value: msg.value } })
    return accepted.pipe(rx.tap(() => send(pid, { type: 'accepted', ballot })))
  }
  const acceptor = all.inbox.pipe(rx.mergeMap(({ pid, msg }) => answer(pid, msg)))

  // The proposer asks all nodes, and waits for the answers of a majority.
  const phase = (ask: Message, type: Message['type']) => {
    send(BROADCAST, ask)
    const isAnswer = (msg: Message) => msg.type === type && msg.ballot === ask.ballot
    return all.inbox.pipe(rx.filter(({ msg }) => isAnswer(msg)), majority(all.peers), rx.timeout(300))
  }
  const accept = (ballot: number, value: string) =>
    phase({ type: 'accept', ballot, value }, 'accepted').pipe(
      rx.tap(() => send(BROADCAST, { type: 'chosen', ballot, value })),
    )
  const attempt = (ballot: number, own: string) =>
    phase({ type: 'prepare', ballot }, 'promise').pipe(
      rx.map(({ answers }) => answers.flatMap(({ msg }) => ('vote' in msg && msg.vote) || [])),
      rx.map((votes) => votes.sort((a, b) => b.ballot - a.ballot)[0]?.value ?? own),
      rx.switchMap((value) => accept(ballot, value)),
    )
  const propose = (own: string) =>
    rx.defer(() => save({ round: state.value.round + 1 })).pipe(
      rx.switchMap(({ round }) => attempt(round * 100 + all.pid, own)),
      retryBackoff({ count: Infinity, baseMs: 50, maxMs: 500 }),
    )

  const chosen = all.inbox.pipe(rx.mergeMap(({ msg }) => (msg.type === 'chosen' ? [msg.value] : [])))
  const work = rx.merge(acceptor, values.pipe(rx.exhaustMap(propose))).pipe(rx.ignoreElements())
  return rx.merge(work, chosen.pipe(rx.distinctUntilChanged()))
}
