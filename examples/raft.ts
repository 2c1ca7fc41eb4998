/** Raft as streams: Figure 2 of Ongaro and Ousterhout, 2014. In production, use `rx-cluster/raft`. */
import { serialize } from 'node:v8'
import type { Disk, DurableLog, DurableState, Mailbox, Pid } from 'rx-cluster'
import { BROADCAST, byType, durableLog, durableState, fromPeer, majority, typed } from 'rx-cluster'
import * as rx from 'rxjs'
import * as t from 'io-ts'

const HEARTBEAT_MS = 50
const ELECTION_MS = 150
const ENTRIES_MAX = 500
const BATCH_BYTES_MAX = 60_000 // a value takes a byte or more, and a message may have 65,536 values

const [term, index] = [t.number, t.number]
const Entry = t.type({ term, command: t.unknown })
const Message = t.union([
  t.type({ type: t.literal('propose'), command: t.unknown }),
  t.type({ type: t.literal('requestVote'), term, lastIndex: index, lastTerm: term }),
  t.type({ type: t.literal('vote'), term, granted: t.boolean }),
  t.type({ type: t.literal('append'), term, prevIndex: index, prevTerm: term, entries: t.array(Entry), commit: index }),
  t.type({ type: t.literal('appended'), term, success: t.boolean, index }),
])
type Entry = t.TypeOf<typeof Entry>
type Message = t.TypeOf<typeof Message>
type State = { term: number; votedFor: Pid | null }
export type Output = { leader: Pid; term: number } | { index: number; entry: Entry }

const batchOf = (entries: Entry[]): Entry[] =>
  entries.length > 1 && serialize(entries).length > BATCH_BYTES_MAX ? batchOf(entries.slice(0, entries.length >> 1)) : entries

/** Offers each proposal to the leader, once. Emits the committed entries, and each term that it leads. */
export const raft = (node: Mailbox, disk: Disk, proposals: rx.Observable<unknown>) =>
  rx.combineLatest([durableState<State>(node, disk, { term: 0, votedFor: null }), durableLog<Entry>(node, disk)]).pipe(
    rx.switchMap(([state, log]) => server(typed(node, Message), state, log, proposals)),
    rx.takeUntil(node.closed),
  )

function server(
  mailbox: Mailbox<Message, Message>,
  state: DurableState<State>,
  log: DurableLog<Entry>,
  proposals: rx.Observable<unknown>,
): rx.Observable<Output> {
  const role = new rx.BehaviorSubject<'follower' | 'candidate' | 'leader'>('follower')
  const commit = new rx.BehaviorSubject(0)
  const heard = new rx.Subject<void>()
  const send = (pid: Pid, msg: Message) => mailbox.outbox.next({ pid, msg })
  const termAt = (index: number) => log.at(index)?.term ?? 0
  const follow = () => role.value !== 'follower' && role.next('follower')
  const commitUpTo = (index: number) => index > commit.value && commit.next(index)

  // All servers: a later term makes a follower, and an answer waits until what it says is on the disk.
  const inbox = mailbox.inbox.pipe(
    rx.tap(({ msg }) => {
      if (msg.type === 'propose' || msg.term <= state.value.term) return
      state.save({ term: msg.term, votedFor: null })
      follow()
    }),
    rx.share(),
  )
  const answer = (pid: Pid, msg: Message) =>
    rx.forkJoin([state.save(state.value), log.append([])]).pipe(rx.tap(() => send(pid, msg)))

  const votes = inbox.pipe(
    byType('requestVote'),
    rx.mergeMap(({ pid, msg }) => {
      const { term, votedFor } = state.value
      const isUpToDate = (msg.lastTerm - termAt(log.lastIndex) || msg.lastIndex - log.lastIndex) >= 0
      const granted = msg.term === term && (votedFor ?? pid) === pid && isUpToDate
      if (granted) {
        state.save({ term, votedFor: pid })
        heard.next()
      }
      return answer(pid, { type: 'vote', term, granted })
    }),
  )

  const appends = inbox.pipe(
    byType('append'),
    rx.mergeMap(({ pid, msg: { prevIndex, prevTerm, entries, ...msg } }) => {
      const { term } = state.value
      const refuse = () => answer(pid, { type: 'appended', term, success: false, index: Math.min(prevIndex - 1, log.lastIndex) })
      if (msg.term < term) return refuse()
      follow()
      heard.next()
      if (termAt(prevIndex) !== prevTerm) return refuse()
      const firstNew = entries.findIndex((entry, at) => termAt(prevIndex + at + 1) !== entry.term)
      if (firstNew >= 0) {
        log.truncateAfter(prevIndex + firstNew)
        log.append(entries.slice(firstNew))
      }
      const index = prevIndex + entries.length
      commitUpTo(Math.min(msg.commit, index))
      return answer(pid, { type: 'appended', term, success: true, index })
    }),
  )

  // Followers and candidates: silence starts an election, and a majority wins it.
  const timeout = heard.pipe(
    rx.startWith(undefined),
    rx.switchMap(() => rx.timer(ELECTION_MS * (1 + Math.random()))),
    rx.tap(() => role.next('candidate')),
    rx.ignoreElements(),
  )
  const campaign = rx.defer(() => state.save({ term: state.value.term + 1, votedFor: mailbox.pid })).pipe(
    rx.switchMap(({ term }) => {
      send(BROADCAST, { type: 'requestVote', term, lastIndex: log.lastIndex, lastTerm: termAt(log.lastIndex) })
      return inbox.pipe(byType('vote'), rx.filter(({ msg }) => msg.granted && msg.term === term), majority(mailbox.peers))
    }),
    rx.tap(() => role.next('leader')),
    rx.ignoreElements(),
  )

  // Leaders: sends a follower what it lacks, or heartbeats, and emits how much of the log it has.
  const replicate = (pid: Pid, term: number, stored: rx.Observable<number>) => {
    const sendFrom = (next: number) =>
      stored.pipe(
        rx.map(() => log.lastIndex >= next),
        rx.distinctUntilChanged(),
        rx.switchMap(() => rx.timer(0, HEARTBEAT_MS)),
        rx.map(() => ({ prevIndex: next - 1, prevTerm: termAt(next - 1), entries: batchOf(log.slice(next, next + ENTRIES_MAX)) })),
        rx.tap((part) => send(pid, { type: 'append', term, ...part, commit: commit.value })),
        rx.ignoreElements(),
      )
    const start = { match: 0, next: log.lastIndex + 1 }
    return inbox.pipe(
      fromPeer(pid),
      byType('appended'),
      rx.filter(({ msg }) => msg.term === term),
      rx.scan(({ match, next }, { msg: { success, index } }) => {
        if (success) return { match: Math.max(match, index), next: Math.max(next, index + 1) }
        return { match, next: Math.max(match + 1, Math.min(next, index + 1)) }
      }, start),
      rx.startWith(start),
      rx.distinctUntilChanged((a, b) => a.match === b.match && a.next === b.next),
      rx.switchMap(({ match, next }) => sendFrom(next).pipe(rx.startWith(match))),
    )
  }
  const lead = rx.defer(() => {
    const { term } = state.value
    const received = inbox.pipe(byType('propose'), rx.map(({ msg }) => msg.command))
    const stored = rx.merge(proposals, received).pipe(
      rx.map((command) => [{ term, command }]),
      rx.startWith([]),
      rx.mergeMap((entries) => log.append(entries)),
      rx.shareReplay({ bufferSize: 1, refCount: true }),
    )
    const followers = [...mailbox.peers.value.keys()].map((pid) => replicate(pid, term, stored))
    return rx.combineLatest([stored, ...followers]).pipe(
      rx.map((matches) => matches.toSorted((a, b) => b - a)[matches.length >> 1] ?? 0),
      rx.filter((index) => termAt(index) === term), // the commit rule of section 5.4.2
      rx.tap(commitUpTo),
      rx.ignoreElements(),
      rx.startWith({ leader: mailbox.pid, term }),
    )
  })

  const roles = { follower: timeout, candidate: rx.merge(timeout, campaign), leader: lead }
  const forwarded = proposals.pipe(
    rx.filter(() => role.value !== 'leader'),
    rx.tap((command) => send(BROADCAST, { type: 'propose', command })),
  )
  const applied = commit.pipe(
    rx.pairwise(),
    rx.mergeMap(([from, to]) => log.slice(from + 1, to + 1).map((entry, at) => ({ index: from + at + 1, entry }))),
  )
  const background = rx.merge(votes, appends, forwarded).pipe(rx.ignoreElements())
  return rx.merge(applied, background, role.pipe(rx.switchMap((name) => roles[name])))
}
