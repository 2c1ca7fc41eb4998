/**
 * Multi-Paxos as streams (Lamport, "Paxos Made Simple", 2001, section 3). Pids must be below 100.
 */
import * as t from 'io-ts'
import type { Disk, DurableLog, DurableState, Mailbox, Pid } from 'rx-cluster'
import {
  BROADCAST,
  broadcast,
  byType,
  durableLog,
  durableState,
  majority,
  sendTo,
  typed,
  withSelf,
} from 'rx-cluster'
import * as rx from 'rxjs'

const HEARTBEAT_MS = 50
const ELECTION_MS = 150
const CATCH_UP_MAX = 100
/** A ballot is `round * BALLOTS_PER_ROUND + pid`, so no two leaders have the same one. */
const BALLOTS_PER_ROUND = 100

// No message has more than one command, so none grows with the log.
const Vote = t.type({ ballot: t.number, index: t.number, command: t.unknown })
const Message = t.union([
  t.type({ type: t.literal('propose'), command: t.unknown }),
  t.type({ type: t.literal('prepare'), ballot: t.number, index: t.number }),
  t.type({
    type: t.literal('promise'),
    ballot: t.number,
    index: t.number,
    vote: t.union([Vote, t.null]),
    last: t.number,
  }),
  t.type({ type: t.literal('accept'), ballot: t.number, index: t.number, command: t.unknown }),
  t.type({ type: t.literal('accepted'), ballot: t.number, index: t.number }),
  t.type({ type: t.literal('refused'), ballot: t.number }),
  t.type({ type: t.literal('heartbeat'), ballot: t.number, index: t.number }),
  t.type({ type: t.literal('missing'), index: t.number }),
  t.type({ type: t.literal('chosen'), index: t.number, command: t.unknown }),
])
type Vote = t.TypeOf<typeof Vote>
type Message = t.TypeOf<typeof Message>
/** The fields that a leader's request and its answers share. */
type Slot = { ballot: number; index: number }
type State = { promised: number }

/**
 * Offers each proposal to the leader, once. Emits the chosen commands in order; null fills a hole.
 */
export function multiPaxos(node: Mailbox, disk: Disk, proposals: rx.Observable<unknown>) {
  const savedState = durableState<State>(node, disk, { promised: 0 })
  const savedLog = durableLog<Vote>(node, disk)
  return rx.combineLatest([savedState, savedLog]).pipe(
    rx.switchMap(([state, log]) => server(typed(withSelf(node), Message), state, log, proposals)),
    rx.takeUntil(node.closed),
  )
}

function server(
  all: Mailbox<Message, Message>,
  state: DurableState<State>,
  log: DurableLog<Vote>,
  proposals: rx.Observable<unknown>,
) {
  const { inbox } = all
  const members = [...all.peers.value.keys()]
  const send = (pid: Pid, msg: Message) => all.outbox.next({ pid, msg })

  // The acceptor: one promise covers all indexes.

  /** This node's votes by index. A later vote replaces an earlier one. */
  const votes = new Map(log.slice(1).map((vote) => [vote.index, vote]))
  let lastVoted = [...votes.keys()].reduce((a, b) => Math.max(a, b), 0)
  /** Emits when this node receives a current ballot of another node. */
  const rivals = new rx.Subject<void>()

  /** Sends an answer once the state and the log are on the disk. */
  function answer(pid: Pid, msg: Message) {
    const flushed = rx.forkJoin([state.save(state.value), log.append([])])
    return flushed.pipe(
      rx.map(() => ({ pid, msg })),
      sendTo(all.outbox),
    )
  }

  function onPrepare(pid: Pid, { ballot, index }: Slot) {
    const vote = votes.get(index) ?? null
    return answer(pid, { type: 'promise', ballot, index, vote, last: lastVoted })
  }

  function onAccept(pid: Pid, { ballot, index, command }: Vote) {
    const vote = { ballot, index, command }
    votes.set(index, vote)
    log.append([vote])
    lastVoted = Math.max(lastVoted, index)
    return answer(pid, { type: 'accepted', ballot, index })
  }

  function onBallot(pid: Pid, msg: Extract<Message, { ballot: number }>) {
    const { ballot } = msg
    const { promised } = state.value
    if (ballot < promised) {
      return msg.type === 'refused' ? rx.EMPTY : answer(pid, { type: 'refused', ballot: promised })
    }
    if (ballot > promised) state.save({ promised: ballot })
    if (ballot % BALLOTS_PER_ROUND !== all.pid) rivals.next()
    if (msg.type === 'prepare') return onPrepare(pid, msg)
    if (msg.type === 'accept') return onAccept(pid, msg)
    return rx.EMPTY
  }

  const acceptor = inbox.pipe(
    byType('prepare', 'accept', 'heartbeat', 'refused'),
    rx.mergeMap(({ pid, msg }) => onBallot(pid, msg)),
  )

  // The learner applies commands in order, and asks the leader for those that it has missed.

  const chosen = new Map<number, unknown>()
  /** The index up to which all commands are known. */
  const applied = new rx.BehaviorSubject(0)

  function learn(index: number, command: unknown) {
    chosen.set(index, command)
    while (chosen.has(applied.value + 1)) applied.next(applied.value + 1)
  }

  function sendChosen(pid: Pid, first: number) {
    for (let index = first; chosen.has(index) && index < first + CATCH_UP_MAX; index++) {
      send(pid, { type: 'chosen', index, command: chosen.get(index) })
    }
  }

  const learner = inbox.pipe(
    rx.tap(({ pid, msg }) => {
      if (msg.type === 'chosen') {
        learn(msg.index, msg.command)
      } else if (msg.type === 'heartbeat' && msg.index > applied.value) {
        send(pid, { type: 'missing', index: applied.value + 1 })
      } else if (msg.type === 'missing') {
        sendChosen(pid, msg.index)
      }
    }),
  )

  // The leader runs both phases for the indexes in use. New indexes need no first phase.

  function broadcastEvery(periodMs: number, message: () => Message) {
    return rx.timer(0, periodMs).pipe(rx.map(message), broadcast(), sendTo(all.outbox))
  }

  /** Repeats a request until a majority has answered, and emits those answers. */
  function ask<Answer extends Slot>(
    question: Message & Slot,
    replies: rx.Observable<{ pid: Pid; msg: Answer }>,
  ) {
    const asking = broadcastEvery(ELECTION_MS, () => question)
    return rx.merge(replies, asking).pipe(
      rx.filter(({ msg }) => msg.ballot === question.ballot && msg.index === question.index),
      majority(members),
      rx.map(({ answers }) => answers.map(({ msg }) => msg)),
    )
  }

  function prepare(ballot: number, index: number) {
    return ask({ type: 'prepare', ballot, index }, inbox.pipe(byType('promise')))
  }

  function accept(ballot: number, index: number, command: unknown) {
    return ask({ type: 'accept', ballot, index, command }, inbox.pipe(byType('accepted'))).pipe(
      rx.tap(() => {
        learn(index, command)
        send(BROADCAST, { type: 'chosen', index, command })
      }),
    )
  }

  /** Decides an index that an earlier leader may have used: with its latest vote, or with null. */
  function recover(ballot: number, index: number) {
    return prepare(ballot, index).pipe(
      rx.map((promises) => promises.flatMap(({ vote }) => vote ?? [])),
      rx.map((earlier) => earlier.toSorted((a, b) => b.ballot - a.ballot)[0]),
      rx.mergeMap((latest) => accept(ballot, index, latest ? latest.command : null)),
    )
  }

  function lead(ballot: number, lastUsed: number) {
    const unsettled = rx.range(applied.value + 1, lastUsed - applied.value)
    const recovered = unsettled.pipe(rx.mergeMap((index) => recover(ballot, index), CATCH_UP_MAX))
    const proposed = inbox.pipe(
      byType('propose'),
      rx.mergeMap(({ msg }, count) => accept(ballot, lastUsed + 1 + count, msg.command)),
    )
    const heartbeat = (): Message => ({ type: 'heartbeat', ballot, index: applied.value })
    return rx.merge(recovered, proposed, broadcastEvery(HEARTBEAT_MS, heartbeat))
  }

  /** Learns from a majority which indexes are in use, and then leads. */
  function takeOver(ballot: number) {
    return prepare(ballot, 0).pipe(
      rx.map((promises) => Math.max(applied.value, ...promises.map(({ last }) => last))),
      rx.switchMap((lastUsed) => lead(ballot, lastUsed)),
    )
  }

  function campaign() {
    const round = Math.floor(state.value.promised / BALLOTS_PER_ROUND) + 1
    const saved = state.save({ promised: round * BALLOTS_PER_ROUND + all.pid })
    return saved.pipe(rx.switchMap(({ promised }) => takeOver(promised)))
  }

  // A rival's ballot ends this node's campaign or leadership, and restarts the timeout.
  const timeout = rx.defer(() => rx.timer(ELECTION_MS * (1 + Math.random())))
  const candidacy = timeout.pipe(rx.switchMap(campaign))
  const leader = rivals.pipe(
    rx.startWith(undefined),
    rx.switchMap(() => candidacy),
  )

  // The whole server: every node plays all three roles.

  const forwarded = proposals.pipe(
    rx.map((command): Message => ({ type: 'propose', command })),
    broadcast(),
    sendTo(all.outbox),
  )
  const entries = applied.pipe(
    rx.skip(1),
    rx.map((index) => ({ index, command: chosen.get(index) })),
  )
  const background = rx.merge(acceptor, learner, leader, forwarded).pipe(rx.ignoreElements())
  return rx.merge(entries, background)
}
