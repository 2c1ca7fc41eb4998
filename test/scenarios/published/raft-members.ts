/**
 * Raft with changes of one member at a time (Ongaro, "Consensus: Bridging Theory and Practice", 2014).
 *
 * The error (Ongaro, "Bug in single-server membership changes", raft-dev, 2015): two leaders each
 * change the same list of members, and the majorities of their lists need not overlap.
 * The correction: a leader changes the members only once it has committed an entry of its term.
 */
import * as rx from 'rxjs'
import { BROADCAST, type Mailbox, type Pid } from '../../../src/index.ts'
import { type Local, type Scenario, oneEntryPerIndex } from '../../../src/testing.ts'
import { ADVISED, type Edition, draw, on, stable, timeouts, upTo, wire } from './parts.ts'

const FIRST_MEMBERS = [1, 2, 3, 4]
const HEARTBEAT_MS = 50
const ELECTION_MS = 150

/** `toggle` adds a node that is no member, and removes one that is. */
type Wish = { name: 'write' | 'toggle'; args: number }
type Entry = { term: number; value?: number; members?: Pid[] }
type Ask = { type: 'ask'; term: number; last: number; lastTerm: number }
type Append = { type: 'append'; term: number; prev: number; entries: Entry[]; commit: number }
type Ack = { type: 'ack'; term: number; match: number }
type Message = Ask | Append | Ack | { type: 'vote'; term: number } | { type: 'wish'; wish: Wish }
type Applied = { index: number; entry: Entry }

function server(node: Mailbox, local: Local, wishes: rx.Observable<Wish>, edition: Edition) {
  const { received, send } = wire<Message>(node)
  const state = stable(local, { term: 0, votedFor: 0, log: [] as Entry[] })
  const { log } = state
  /** Each value, even an equal one, starts the timer of its role anew. */
  const role = new rx.BehaviorSubject<'follower' | 'candidate' | 'leader'>('follower')
  const applied = new rx.Subject<Applied>()
  const voters = new Set<Pid>()
  /** How much of this leader's log each follower has. */
  const matches = new Map<Pid, number>()
  let commit = 0

  const termAt = (index: number) => log[index - 1]?.term ?? 0
  const members = () => log.findLast((entry) => entry.members)?.members ?? FIRST_MEMBERS
  const others = () => members().filter((pid) => pid !== node.pid)
  const isChanging = () => log.slice(commit).some((entry) => entry.members)
  const isRemoved = () => !members().includes(node.pid) && !isChanging()
  const isMajority = (has: (pid: Pid) => boolean) =>
    2 * members().filter(has).length > members().length

  function commitUpTo(index: number) {
    for (const entry of log.slice(commit, index)) applied.next({ index: ++commit, entry })
  }

  function campaign() {
    if (isRemoved()) return
    const term = ++state.term
    state.votedFor = node.pid
    voters.clear()
    role.next('candidate')
    for (const pid of others())
      send(pid, { type: 'ask', term, last: log.length, lastTerm: termAt(log.length) })
    onVote(node.pid)
  }

  function onAsk(from: Pid, { term, last, lastTerm }: Ask) {
    const ownTerm = termAt(log.length)
    const isUpToDate = lastTerm === ownTerm ? last >= log.length : lastTerm > ownTerm
    if (!isUpToDate || ![0, from].includes(state.votedFor)) return
    state.votedFor = from
    role.next('follower')
    send(from, { type: 'vote', term })
  }

  function onVote(from: Pid) {
    voters.add(from)
    if (role.value !== 'candidate' || !isMajority((pid) => voters.has(pid))) return
    matches.clear()
    role.next('leader')
    replicate()
  }

  /** Sends each follower all that it has not confirmed in this term. */
  function replicate() {
    const { term } = state
    for (const pid of others()) {
      const prev = matches.get(pid) ?? 0
      send(pid, { type: 'append', term, prev, entries: log.slice(prev), commit })
    }
  }

  function onAppend(from: Pid, msg: Append) {
    const { term, prev, entries } = msg
    role.next('follower')
    const firstNew = entries.findIndex((entry, at) => entry.term !== termAt(prev + at + 1))
    if (firstNew >= 0) log.splice(prev + firstNew, Infinity, ...entries.slice(firstNew))
    commitUpTo(msg.commit)
    send(from, { type: 'ack', term, match: prev + entries.length })
  }

  function onMatch(from: Pid, match: number) {
    if (role.value !== 'leader') return
    matches.set(from, Math.max(match, matches.get(from) ?? 0))
    const isStored = isMajority((pid) => (matches.get(pid) ?? 0) >= match)
    if (isStored && termAt(match) === state.term) commitUpTo(match)
    if (isRemoved()) role.next('follower')
  }

  function append(entry: Entry) {
    log.push(entry)
    replicate()
    onMatch(node.pid, log.length)
  }

  function onWish({ name, args }: Wish) {
    const { term } = state
    if (role.value !== 'leader') return
    if (name === 'write') return append({ term, value: args })
    if (isChanging()) return
    if (edition === 'corrected' && termAt(commit) !== term) return append({ term })
    const rest = members().filter((pid) => pid !== args)
    const changed = members().includes(args) ? rest : [...rest, args]
    if (changed.length > 0) append({ term, members: changed })
  }

  function onMessage(from: Pid, msg: Message) {
    if (msg.type === 'wish') return onWish(msg.wish)
    if (msg.term > state.term) {
      state.term = msg.term
      state.votedFor = 0
      if (role.value !== 'follower') role.next('follower')
    }
    if (msg.term < state.term) {
      if (msg.type === 'append') send(from, { type: 'ack', term: state.term, match: 0 })
      return
    }
    switch (msg.type) {
      case 'ask':
        return onAsk(from, msg)
      case 'vote':
        return onVote(from)
      case 'append':
        return onAppend(from, msg)
      case 'ack':
        return onMatch(from, msg.match)
    }
  }

  function submit({ name, args }: Wish) {
    if (role.value === 'leader') onWish({ name, args })
    else send(BROADCAST, { type: 'wish', wish: { name, args } })
  }

  const heartbeats = on(rx.interval(HEARTBEAT_MS), replicate)
  const elections = on(timeouts(local, ELECTION_MS), campaign)
  return rx.merge(
    applied,
    on(received, ({ from, msg }) => onMessage(from, msg)),
    on(wishes, submit),
    role.pipe(rx.switchMap((name) => (name === 'leader' ? heartbeats : elections))),
  )
}

/** Four first members among five nodes, with 4 writes and 16 changes. */
export const raftMembers = (edition: Edition): Scenario<Wish, Applied> => ({
  ...ADVISED,
  recoveryFaults: true,
  peers: 5,
  minPeers: 5,
  untilMs: 4_000,
  recoveryMs: 1_000,
  commands: (random) =>
    upTo(20).map((count) => {
      const wish: Wish =
        count <= 4 ? { name: 'write', args: count } : { name: 'toggle', args: draw(random, 5) }
      return { atMs: draw(random, 2_900), pid: draw(random, 5), ...wish }
    }),
  protocol: (node, local, wishes) => server(node, local, wishes, edition),
  checks: (world) =>
    world.check(
      'one entry per index',
      oneEntryPerIndex((applied) => applied),
    ),
})
