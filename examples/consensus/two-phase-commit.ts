/** Two-phase commit as streams: a transaction commits on all nodes or on none. */
import { BROADCAST, type Disk, type DurableState, type Mailbox, type Pid } from 'rx-cluster'
import { durableState, quorum, typed, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'
import * as t from 'io-ts'

const Message = t.keyof({ prepare: 0, yes: 0, no: 0, commit: 0, abort: 0 })
type Message = t.TypeOf<typeof Message>
type All = Mailbox<Message, Message>
/** The vote of this participant, and the decision of the coordinator. */
type State = { vote?: Message; decision?: Message }
/** The coordinator starts when `begin` emits there. Each node votes as `canCommit` says. */
type Transaction = { begin: rx.Observable<unknown>; canCommit: () => boolean }
const COORDINATOR = 1
const TIMEOUT_MS = 300

/** Emits the outcome. A node that has voted yes is blocked for as long as the coordinator is away. */
export const twoPhaseCommit = (node: Mailbox, disk: Disk, transaction: Transaction) =>
  durableState<State>(node, disk, {}).pipe(
    rx.switchMap((state) => roles(typed(withSelf(node), Message), state, transaction)),
    rx.takeUntil(node.closed),
  )

function roles(all: All, state: DurableState<State>, { begin, canCommit }: Transaction) {
  const on = (...names: Message[]) => all.inbox.pipe(rx.filter(({ msg }) => names.includes(msg)))
  const send = (pid: Pid) => (msg: Message) => all.outbox.next({ pid, msg, ttlMs: TIMEOUT_MS })
  // The first vote and the first decision stand. Emits that one when it is on the disk.
  const settle = (key: keyof State, wish: Message) => {
    const settled = state.value[key] ?? wish
    return state.save({ ...state.value, [key]: settled }).pipe(rx.map(() => settled))
  }

  // A participant repeats its yes, also after a restart, until it is told the outcome.
  const told = on('commit', 'abort').pipe(rx.map(({ msg }) => msg))
  const remind = () => send(COORDINATOR)('yes')
  const inDoubt = rx.interval(TIMEOUT_MS).pipe(rx.tap(remind), rx.ignoreElements(), rx.takeUntil(told))
  const participant = on('prepare').pipe(
    rx.mergeMap(() => settle('vote', canCommit() ? 'yes' : 'no')),
    rx.startWith(...(state.value.vote ? [state.value.vote] : [])),
    rx.tap(send(COORDINATOR)),
    rx.switchMap((vote) => (vote === 'no' ? rx.of('abort') : inDoubt)),
  )

  let isCollecting = false
  const collect = () => {
    isCollecting = true
    send(BROADCAST)('prepare')
    const allAgree = on('yes').pipe(quorum(all.peers.value.size), rx.map(() => true))
    const giveUp = rx.merge(on('no'), rx.timer(TIMEOUT_MS)).pipe(rx.map(() => false))
    return rx.race(allAgree, giveUp.pipe(rx.take(1))).pipe(
      rx.switchMap((commits) => settle('decision', commits ? 'commit' : 'abort')),
      rx.tap(send(BROADCAST)),
      rx.finalize(() => (isCollecting = false)),
    )
  }
  // Any other yes is late, or from before a restart. If nothing was decided, it is safe to abort.
  const latecomers = on('yes').pipe(
    rx.filter(() => !isCollecting),
    rx.mergeMap(({ pid }) => settle('decision', 'abort').pipe(rx.tap(send(pid)))),
  )
  const coordinator = rx.merge(begin.pipe(rx.exhaustMap(collect)), latecomers)

  const work = all.pid === COORDINATOR ? coordinator.pipe(rx.ignoreElements()) : rx.EMPTY
  return rx.merge(work, told, participant).pipe(rx.distinctUntilChanged())
}
