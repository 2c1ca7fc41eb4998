/**
 * Three servers of Raft with a leader's lease (Ongaro, "Consensus: Bridging Theory and Practice",
 * 2014, section 6.4.1). A follower that has heard the leader refuses all votes for an election
 * timeout, and the lease relies on that. The log holds only the empty entry of each leader.
 *
 * The error (github.com/tikv/tikv/issues/15035, 2023): a follower restarts, forgets that it has
 * heard the leader, and votes for a server that is cut off from the leader.
 * The correction: a server also refuses votes for an election timeout after its start.
 */
import * as rx from 'rxjs'
import { BROADCAST, type Mailbox, type Pid, durableState } from '../../../src/index.ts'
import type { DurableState } from '../../../src/index.ts'
import type { Local, Scenario, TraceEvent } from '../../../src/testing.ts'
import { ADVISED, type Edition, on, timeouts, wire } from './parts.ts'

const HEARTBEAT_MS = 50
const ELECTION_MS = 300
const LEASE_MS = 270

type State = { term: number; votedFor: Pid | null; lastTerm: number }
type RequestVote = { type: 'requestVote'; term: number; lastTerm: number }
type Message =
  | RequestVote
  | { type: 'vote' | 'refused'; term: number }
  | { type: 'append' | 'appended'; term: number; sentMs: number }
/** For how much longer a server has the lease. */
type Output = { leaseMs: number }

function server(node: Mailbox, local: Local, state: DurableState<State>, edition: Edition) {
  const { received, send } = wire<Message>(node)
  /** Each value, even an equal one, starts the timer of its role anew. */
  const role = new rx.BehaviorSubject<'follower' | 'candidate' | 'leader'>('follower')
  const leases = new rx.Subject<Output>()
  const saves = new rx.Subject<rx.Observable<never>>()
  let refusesUntilMs = edition === 'corrected' ? performance.now() + ELECTION_MS : -Infinity

  /** Changes the state at once, and calls `whenDurable` when it is on the disk. */
  function save(change: Partial<State>, whenDurable = () => {}) {
    saves.next(on(state.save({ ...state.value, ...change }), whenDurable))
  }

  function follow() {
    if (role.value === 'leader') leases.next({ leaseMs: 0 })
    role.next('follower')
  }

  function campaign() {
    const request: RequestVote = {
      type: 'requestVote',
      term: state.value.term + 1,
      lastTerm: state.value.lastTerm,
    }
    role.next('candidate')
    save({ term: request.term, votedFor: node.pid }, () => send(BROADCAST, request))
  }

  function onRequestVote(from: Pid, { term, lastTerm }: RequestVote) {
    if ((state.value.votedFor ?? from) !== from || lastTerm < state.value.lastTerm) return
    follow()
    save({ votedFor: from }, () => send(from, { type: 'vote', term }))
  }

  function onAppend(from: Pid, term: number, sentMs: number) {
    follow()
    refusesUntilMs = performance.now() + ELECTION_MS
    save({ lastTerm: term }, () => send(from, { type: 'appended', term, sentMs }))
  }

  // The sender of one vote or one answer and this server are a majority.

  function onVote(term: number) {
    if (role.value !== 'candidate') return
    save({ lastTerm: term })
    role.next('leader')
  }

  function onAppended(sentMs: number) {
    if (role.value === 'leader') leases.next({ leaseMs: sentMs + LEASE_MS - performance.now() })
  }

  function onMessage(from: Pid, msg: Message) {
    if (msg.type === 'requestVote' && performance.now() < refusesUntilMs) return
    if (msg.term > state.value.term) {
      save({ term: msg.term, votedFor: null })
      if (role.value !== 'follower') follow()
    }
    const { term } = state.value
    if (msg.term < term) {
      if (msg.type === 'append') save({}, () => send(from, { type: 'refused', term }))
    } else if (msg.type === 'requestVote') onRequestVote(from, msg)
    else if (msg.type === 'vote') onVote(term)
    else if (msg.type === 'append') onAppend(from, term, msg.sentMs)
    else if (msg.type === 'appended') onAppended(msg.sentMs)
  }

  function timer() {
    if (role.value !== 'leader') return on(timeouts(local, ELECTION_MS), campaign)
    return on(rx.timer(0, HEARTBEAT_MS), () =>
      send(BROADCAST, { type: 'append', term: state.value.term, sentMs: performance.now() }),
    )
  }

  return rx.merge(
    leases,
    saves.pipe(rx.mergeAll()),
    on(received, ({ from, msg }) => onMessage(from, msg)),
    role.pipe(rx.switchMap(timer)),
  )
}

function oneLeaseAtATime(trace: rx.Observable<TraceEvent<Output>>) {
  const endsMs = new Map<Pid, number>()
  return trace.pipe(
    rx.mergeMap((event) => {
      if (event.type === 'crashed') endsMs.delete(event.pid)
      if (event.type !== 'output') return []
      endsMs.set(event.pid, event.atMs + event.value.leaseMs)
      const holders = [...endsMs].filter(([, endMs]) => endMs > event.atMs).map(([pid]) => pid)
      return holders.length > 1 ? [`nodes ${holders.join(' and ')} have a lease`] : []
    }),
  )
}

/** A lease relies on time, so no timer fires early. */
export const raftLease = (edition: Edition): Scenario<never, Output> => ({
  ...ADVISED,
  timingFaults: ['disk-stall'],
  peers: 3,
  untilMs: 3_500,
  recoveryMs: 500,
  protocol: (node, local) =>
    durableState<State>(node, local.disk, { term: 0, votedFor: null, lastTerm: 0 }).pipe(
      rx.switchMap((state) => server(node, local, state, edition)),
    ),
  checks: (world) => world.check('one lease at a time', oneLeaseAtATime),
})
