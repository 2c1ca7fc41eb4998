/** Multi-Paxos as streams (Lamport, "Paxos Made Simple", 2001, section 3). Pids must be below 100. */
import type { Disk, DurableLog, DurableState, Mailbox, Pid } from 'rx-cluster'
import { BROADCAST, byType, durableLog, durableState, majority, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'
import * as t from 'io-ts'

const HEARTBEAT_MS = 50
const ELECTION_MS = 150
const CATCH_UP_MAX = 100

// No message has more than one command, so none grows with the log.
const [ballot, index, command] = [t.number, t.number, t.unknown]
const Vote = t.type({ ballot, index, command })
const Message = t.union([
  t.type({ type: t.literal('propose'), command }),
  t.type({ type: t.literal('prepare'), ballot, index }),
  t.type({ type: t.literal('promise'), ballot, index, vote: t.union([Vote, t.null]), last: index }),
  t.type({ type: t.literal('accept'), ballot, index, command }),
  t.type({ type: t.literal('accepted'), ballot, index }),
  t.type({ type: t.literal('refused'), ballot }),
  t.type({ type: t.literal('heartbeat'), ballot, index }),
  t.type({ type: t.literal('missing'), index }),
  t.type({ type: t.literal('chosen'), index, command }),
])
type Vote = t.TypeOf<typeof Vote>
type Message = t.TypeOf<typeof Message>
type State = { promised: number }

/** Offers each proposal to the leader, once. Emits the chosen commands in order; null fills a hole. */
export const multiPaxos = (node: Mailbox, disk: Disk, proposals: rx.Observable<unknown>) =>
  rx.combineLatest([durableState<State>(node, disk, { promised: 0 }), durableLog<Vote>(node, disk)]).pipe(
    rx.switchMap(([state, log]) => server(typed(withSelf(node), Message), state, log, proposals)),
    rx.takeUntil(node.closed),
  )

function server(all: Mailbox<Message, Message>, state: DurableState<State>, log: DurableLog<Vote>, proposals: rx.Observable<unknown>) {
  const { inbox } = all
  const members = [...all.peers.value.keys()]
  const votes = new Map(log.slice(1).map((vote) => [vote.index, vote])) // a later vote replaces an earlier one
  const chosen = new Map<number, unknown>()
  const applied = new rx.BehaviorSubject(0)
  const rivals = new rx.Subject<void>()
  const send = (pid: Pid, msg: Message) => all.outbox.next({ pid, msg })
  let last = [...votes.keys()].reduce((a, b) => Math.max(a, b), 0)

  // The acceptor: one promise covers all indexes, and an answer waits until what it says is on the disk.
  const answer = (pid: Pid, msg: Message) => rx.forkJoin([state.save(state.value), log.append([])]).pipe(rx.tap(() => send(pid, msg)))
  const acceptor = inbox.pipe(
    byType('prepare', 'accept', 'heartbeat', 'refused'),
    rx.mergeMap(({ pid, msg }) => {
      const [{ ballot }, { promised }] = [msg, state.value]
      if (ballot < promised) return msg.type === 'refused' ? [] : answer(pid, { type: 'refused', ballot: promised })
      if (ballot > promised) state.save({ promised: ballot })
      if (ballot % 100 !== all.pid) rivals.next()
      if (msg.type === 'prepare') return answer(pid, { ...msg, type: 'promise', vote: votes.get(msg.index) ?? null, last })
      if (msg.type !== 'accept') return []
      const vote = { ballot, index: msg.index, command: msg.command }
      votes.set(vote.index, vote)
      log.append([vote])
      last = Math.max(last, vote.index)
      return answer(pid, { type: 'accepted', ballot, index: vote.index })
    }),
  )

  // The learner applies commands in order, and asks the leader for those that it has missed.
  const learn = (index: number, command: unknown) => {
    chosen.set(index, command)
    while (chosen.has(applied.value + 1)) applied.next(applied.value + 1)
  }
  const learner = inbox.pipe(
    rx.tap(({ pid, msg }) => {
      if (msg.type === 'chosen') learn(msg.index, msg.command)
      if (msg.type === 'heartbeat' && msg.index > applied.value) send(pid, { type: 'missing', index: applied.value + 1 })
      if (msg.type !== 'missing') return
      for (let { index } = msg; chosen.has(index) && index < msg.index + CATCH_UP_MAX; index++)
        send(pid, { type: 'chosen', index, command: chosen.get(index) })
    }),
  )

  // The leader repeats each question until a majority has answered. New indexes need no first phase.
  const every = (ms: number, msg: () => Message) => rx.timer(0, ms).pipe(rx.tap(() => send(BROADCAST, msg())), rx.ignoreElements())
  const lead = (ballot: number) => {
    const ask = <E extends { pid: Pid; msg: Omit<Vote, 'command'> }>(question: Message & { index: number }, answers: rx.Observable<E>) =>
      rx.merge(answers, every(ELECTION_MS, () => question)).pipe(
        rx.filter(({ msg }) => msg.ballot === ballot && msg.index === question.index),
        majority(members),
        rx.map(({ answers }) => answers.map(({ msg }): E['msg'] => msg)),
      )
    const prepare = (index: number) => ask({ type: 'prepare', ballot, index }, inbox.pipe(byType('promise')))
    const accept = (index: number, command: unknown) =>
      ask({ type: 'accept', ballot, index, command }, inbox.pipe(byType('accepted'))).pipe(
        rx.tap(() => learn(index, command)),
        rx.tap(() => send(BROADCAST, { type: 'chosen', index, command })),
      )
    const recover = (index: number) =>
      prepare(index).pipe(
        rx.map((promises) => promises.flatMap(({ vote }) => vote ?? []).sort((a, b) => b.ballot - a.ballot)),
        rx.mergeMap(([latest]) => accept(index, latest ? latest.command : null)),
      )
    return prepare(0).pipe(
      rx.map((promises) => Math.max(applied.value, ...promises.map(({ last }) => last))),
      rx.switchMap((end) => rx.merge(
        rx.range(applied.value + 1, end - applied.value).pipe(rx.mergeMap(recover, CATCH_UP_MAX)),
        inbox.pipe(byType('propose'), rx.mergeMap(({ msg }, count) => accept(end + 1 + count, msg.command))),
        every(HEARTBEAT_MS, () => ({ type: 'heartbeat', ballot, index: applied.value })),
      )),
    )
  }
  const campaign = () =>
    state.save({ promised: (Math.floor(state.value.promised / 100) + 1) * 100 + all.pid }).pipe(rx.switchMap(({ promised }) => lead(promised)))
  const leader = rivals.pipe(rx.startWith(undefined), rx.switchMap(() => rx.timer(ELECTION_MS * (1 + Math.random())).pipe(rx.switchMap(campaign))))

  const forwarded = proposals.pipe(rx.tap((command) => send(BROADCAST, { type: 'propose', command })))
  const entries = applied.pipe(rx.skip(1), rx.map((index) => ({ index, command: chosen.get(index) })))
  return rx.merge(entries, rx.merge(acceptor, learner, leader, forwarded).pipe(rx.ignoreElements()))
}
