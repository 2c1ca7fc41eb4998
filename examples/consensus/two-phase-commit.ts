/** Two-phase commit as streams: a transaction commits on all nodes or on none. */
import * as t from 'io-ts'
import type { Disk, DurableState, Mailbox, Pid } from 'rx-cluster'
import { BROADCAST, durableState, quorum, sendTo, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'

const COORDINATOR = 1
const TIMEOUT_MS = 300

const Message = t.keyof({ prepare: null, yes: null, no: null, commit: null, abort: null })
type Message = t.TypeOf<typeof Message>
/** A mailbox whose broadcasts also reach this node. */
type All = Mailbox<Message, Message>
/** The vote of this participant, and the decision of the coordinator. */
type State = { vote?: Message; decision?: Message }
/** The coordinator starts when `begin` emits there. Each node votes as `canCommit` says. */
type Transaction = { begin: rx.Observable<unknown>; canCommit: () => boolean }

/** Emits the outcome. A node that has voted yes is blocked while the coordinator is away. */
export function twoPhaseCommit(node: Mailbox, disk: Disk, transaction: Transaction) {
  return durableState<State>(node, disk, {}).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state, transaction)),
    rx.takeUntil(node.closed),
  )
}

function roles(all: All, state: DurableState<State>, { begin, canCommit }: Transaction) {
  const on = (...names: Message[]) => all.inbox.pipe(rx.filter(({ msg }) => names.includes(msg)))
  const to = (pid: Pid, msg: Message) => ({ pid, msg, ttlMs: TIMEOUT_MS })

  /** Saves a vote or decision unless one exists. Emits the saved value once it is on the disk. */
  function settle(key: keyof State, wish: Message) {
    const settled = state.value[key] ?? wish
    const saved = state.save({ ...state.value, [key]: settled })
    return saved.pipe(rx.map(() => settled))
  }

  // A participant repeats its yes, also after a restart, until it is told the outcome.

  const outcome = on('commit', 'abort').pipe(rx.map(({ msg }) => msg))
  const inDoubt = rx.interval(TIMEOUT_MS).pipe(
    rx.map(() => to(COORDINATOR, 'yes')),
    sendTo(all.outbox),
    rx.takeUntil(outcome),
  )
  const savedVotes = state.value.vote === undefined ? [] : [state.value.vote]
  const participant = on('prepare').pipe(
    rx.mergeMap(() => settle('vote', canCommit() ? 'yes' : 'no')),
    rx.startWith(...savedVotes),
    rx.tap((vote) => all.outbox.next(to(COORDINATOR, vote))),
    rx.switchMap((vote) => (vote === 'no' ? rx.of('abort') : inDoubt)),
  )

  // The coordinator commits if all nodes vote yes in time, and otherwise aborts.

  let isCollecting = false

  function collectVotes() {
    isCollecting = true
    all.outbox.next(to(BROADCAST, 'prepare'))
    const commit = on('yes').pipe(
      quorum(all.peers.value.size),
      rx.map((): Message => 'commit'),
    )
    const abort = rx.merge(on('no'), rx.timer(TIMEOUT_MS)).pipe(
      rx.take(1),
      rx.map((): Message => 'abort'),
    )
    return rx.race(commit, abort).pipe(
      rx.switchMap((wish) => settle('decision', wish)),
      rx.map((decision) => to(BROADCAST, decision)),
      rx.finalize(() => {
        isCollecting = false
      }),
    )
  }

  /** Answers a late yes, or one from before a restart. If nothing was decided, abort is safe. */
  function tellDecision(pid: Pid) {
    return settle('decision', 'abort').pipe(rx.map((decision) => to(pid, decision)))
  }

  const decisions = begin.pipe(rx.exhaustMap(collectVotes))
  const latecomers = on('yes').pipe(
    rx.filter(() => !isCollecting),
    rx.mergeMap(({ pid }) => tellDecision(pid)),
  )
  const coordinator = rx.merge(decisions, latecomers).pipe(sendTo(all.outbox))

  const background = all.pid === COORDINATOR ? coordinator : rx.EMPTY
  return rx.merge(background, outcome, participant).pipe(rx.distinctUntilChanged())
}
