/** Single-decree Paxos as streams (Lamport, "Paxos Made Simple", 2001). Pids must be below 100. */
import * as t from 'io-ts'
import type { Disk, DurableState, Mailbox, Pid } from 'rx-cluster'
import {
  BROADCAST,
  byType,
  durableState,
  majority,
  retryBackoff,
  sendTo,
  typed,
  withSelf,
} from 'rx-cluster'
import * as rx from 'rxjs'

const TIMEOUT_MS = 300
const TIMEOUT_MS_MAX = 5_000

const Vote = t.type({ ballot: t.number, value: t.string })
const Message = t.union([
  t.type({ type: t.literal('prepare'), ballot: t.number }),
  t.type({ type: t.literal('promise'), ballot: t.number, vote: t.union([Vote, t.null]) }),
  t.type({ type: t.literal('accept'), ballot: t.number, value: t.string }),
  t.type({ type: t.literal('accepted'), ballot: t.number }),
  t.type({ type: t.literal('chosen'), ballot: t.number, value: t.string }),
])
type Vote = t.TypeOf<typeof Vote>
type Message = t.TypeOf<typeof Message>
/** A mailbox whose broadcasts also reach this node. */
type All = Mailbox<Message, Message>
type State = { round: number; promised: number; vote: Vote | null }

/** Proposes each of `values`, and emits the chosen value, which is the same on every node. */
export function paxos(node: Mailbox, disk: Disk, values: rx.Observable<string>) {
  return durableState<State>(node, disk, { round: 0, promised: 0, vote: null }).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state, values)),
    rx.takeUntil(node.closed),
  )
}

function roles(all: All, state: DurableState<State>, values: rx.Observable<string>) {
  const to = (pid: Pid, msg: Message) => ({ pid, msg })
  const save = (change: Partial<State>) => state.save({ ...state.value, ...change })

  // The acceptor answers only when its promise or its vote is on the disk.

  function onPrepare(pid: Pid, ballot: number) {
    const promised = save({ promised: ballot })
    return promised.pipe(rx.map(({ vote }) => to(pid, { type: 'promise', ballot, vote })))
  }

  function onAccept(pid: Pid, { ballot, value }: Vote) {
    const accepted = save({ promised: ballot, vote: { ballot, value } })
    return accepted.pipe(rx.map(() => to(pid, { type: 'accepted', ballot })))
  }

  const acceptor = all.inbox.pipe(
    byType('prepare', 'accept'),
    rx.filter(({ msg }) => msg.ballot >= state.value.promised),
    rx.mergeMap(({ pid, msg }) =>
      msg.type === 'prepare' ? onPrepare(pid, msg.ballot) : onAccept(pid, msg),
    ),
    sendTo(all.outbox),
  )

  // The proposer goes through two phases, and starts again with a higher ballot if one times out.
  // Each attempt waits longer than the last, so that slow disks get their time.

  let attempts = 0

  /** Asks all nodes, and emits the answers of a majority. */
  function ask(question: Message, answerType: Message['type']) {
    all.outbox.next(to(BROADCAST, question))
    return all.inbox.pipe(
      rx.filter(({ msg }) => msg.type === answerType && msg.ballot === question.ballot),
      majority(all.peers),
      rx.timeout(Math.min(TIMEOUT_MS * attempts, TIMEOUT_MS_MAX)),
      rx.map(({ answers }) => answers.map(({ msg }) => msg)),
    )
  }

  function accept(ballot: number, value: string) {
    return ask({ type: 'accept', ballot, value }, 'accepted').pipe(
      rx.map(() => to(BROADCAST, { type: 'chosen', ballot, value })),
    )
  }

  function attempt(ballot: number, ownValue: string) {
    attempts++
    return ask({ type: 'prepare', ballot }, 'promise').pipe(
      rx.map((promises) => latestVote(promises)?.value ?? ownValue),
      rx.switchMap((value) => accept(ballot, value)),
    )
  }

  function propose(value: string) {
    attempts = 0
    const nextRound = rx.defer(() => save({ round: state.value.round + 1 }))
    return nextRound.pipe(
      // A ballot ends in the pid, so no two proposers have the same one.
      rx.switchMap(({ round }) => attempt(round * 100 + all.pid, value)),
      retryBackoff({ count: Infinity, baseMs: 50, maxMs: 500 }),
    )
  }

  const proposer = values.pipe(rx.exhaustMap(propose), sendTo(all.outbox))

  const learner = all.inbox.pipe(
    byType('chosen'),
    rx.map(({ msg }) => msg.value),
    rx.distinctUntilChanged(),
  )
  return rx.merge(acceptor, proposer, learner)
}

/** Returns the vote with the highest ballot that these promises report. */
function latestVote(promises: Message[]): Vote | undefined {
  const votes = promises.flatMap((msg) => (msg.type === 'promise' && msg.vote ? [msg.vote] : []))
  return votes.toSorted((a, b) => b.ballot - a.ballot)[0]
}
