/**
 * A ledger of Apache BookKeeper on three servers, its bookies. One client appends entries. Another
 * takes the ledger over: it fences two bookies, reads on to the first missing entry, and closes it.
 *
 * The error (Vanlightly, github.com/apache/bookkeeper/issues/2614, 2021): the bookie that has missed
 * the fence denies having an entry, and accepts it afterwards. If another bookie had the entry before
 * its fence, the writer now has two confirmations for an entry beyond the end of the ledger.
 * The correction: a read of the recovery fences too.
 */
import * as rx from 'rxjs'
import type { Mailbox } from '../../../src/index.ts'
import type { Local, Scenario, TraceEvent } from '../../../src/testing.ts'
import { type Edition, draw, on, stable, wire } from './parts.ts'

const BOOKIES = [1, 2, 3]
const WRITER = 4
const RECOVERER = 5
const QUORUM = 2
const RETRY_MS = 100

type Call = { name: 'append' | 'recover' }
type Output = { type: 'confirmed' | 'closed'; entry: number }
/** Entries count from 1, and their number also stands for their content. */
type Question = { type: 'add' | 'fence' | 'read' | 'copy'; entry: number }
/** `confirmed` is the last entry that the bookie knows to be on a quorum. */
type Answer = { type: `${Question['type']}Ok`; entry: number; has: boolean; confirmed: number }

function bookie(node: Mailbox, local: Local, edition: Edition): rx.Observable<never> {
  const { received } = wire<Question>(node)
  const { send } = wire<Answer>(node)
  const state = stable(local, { entries: new Set<number>(), confirmed: 0, isFenced: false })

  function store(entry: number) {
    state.entries.add(entry)
    // A client sends an entry only once the one before it is on a quorum.
    state.confirmed = Math.max(state.confirmed, entry - 1)
  }

  return on(received, ({ from, msg: { type, entry } }) => {
    if (type === 'add' && state.isFenced) return
    if (type === 'add' || type === 'copy') store(entry)
    if (type === 'fence') state.isFenced = true
    if (type === 'read' && edition === 'corrected') state.isFenced = true
    const has = state.entries.has(entry)
    send(from, { type: `${type}Ok`, entry, has, confirmed: state.confirmed })
  })
}

/** Asks the bookies until they answer, and emits the first answer of each. */
function ask(node: Mailbox, question: Question): rx.Observable<Answer> {
  const { received } = wire<Answer>(node)
  const { send } = wire<Question>(node)
  const silent = new Set(BOOKIES)
  const answers = received.pipe(
    rx.filter(({ msg }) => msg.type === `${question.type}Ok` && msg.entry === question.entry),
    rx.filter(({ from }) => silent.delete(from)),
    rx.map(({ msg }) => msg),
  )
  const asking = on(rx.timer(0, RETRY_MS), () => {
    for (const pid of silent) send(pid, question)
  })
  return rx.merge(answers, asking)
}

function askQuorum(node: Mailbox, question: Question): rx.Observable<Answer[]> {
  return ask(node, question).pipe(rx.take(QUORUM), rx.toArray())
}

function append(node: Mailbox, entry: number): rx.Observable<Output> {
  return askQuorum(node, { type: 'add', entry }).pipe(rx.map(() => ({ type: 'confirmed', entry })))
}

/** Emits true once one bookie has the entry, or false once a quorum lacks it. */
function exists(node: Mailbox, entry: number): rx.Observable<boolean> {
  return ask(node, { type: 'read', entry }).pipe(
    rx.take(QUORUM),
    rx.first(({ has }) => has, undefined),
    rx.map((answer) => answer !== undefined),
  )
}

/** Copies each entry after `last` to a quorum, and closes the ledger before the first missing one. */
function closeAfter(node: Mailbox, last: number): rx.Observable<Output> {
  const entry = last + 1
  return exists(node, entry).pipe(
    rx.switchMap((isFound) => {
      if (!isFound) return rx.of<Output>({ type: 'closed', entry: last })
      const copied = askQuorum(node, { type: 'copy', entry })
      return copied.pipe(rx.switchMap(() => closeAfter(node, entry)))
    }),
  )
}

function recover(node: Mailbox): rx.Observable<Output> {
  return askQuorum(node, { type: 'fence', entry: 0 }).pipe(
    rx.map((answers) => Math.max(...answers.map(({ confirmed }) => confirmed))),
    rx.switchMap((confirmed) => closeAfter(node, confirmed)),
  )
}

function client(node: Mailbox, calls: rx.Observable<Call>): rx.Observable<Output> {
  const outputs = calls.pipe(
    rx.concatMap(({ name }, at) => (name === 'append' ? append(node, at + 1) : recover(node))),
  )
  // An answer that comes between two questions must not wait in the inbox.
  return rx.merge(outputs, node.inbox.pipe(rx.ignoreElements()))
}

function noLostEntry(trace: rx.Observable<TraceEvent<Output>>) {
  const last = { confirmed: 0, closed: Infinity }
  return trace.pipe(
    rx.filter((event) => event.type === 'output'),
    rx.tap(({ value }) => (last[value.type] = value.entry)),
    rx.filter(() => last.confirmed > last.closed),
    rx.map(() => `entry ${last.confirmed} is confirmed, but the ledger ends at ${last.closed}`),
  )
}

/** A short run, in which two appends and the recovery begin within 10 ms. */
export const bookKeeper = (edition: Edition): Scenario<Call, Output> => ({
  envelopeFaults: true,
  peers: 5,
  minPeers: 5,
  untilMs: 450,
  spared: [WRITER, RECOVERER],
  commands: (random) => [
    { atMs: 200 + draw(random, 10), pid: WRITER, name: 'append' },
    { atMs: 200 + draw(random, 10), pid: WRITER, name: 'append' },
    { atMs: 200 + draw(random, 10), pid: RECOVERER, name: 'recover' },
  ],
  protocol: (node, local, calls) =>
    BOOKIES.includes(node.pid) ? bookie(node, local, edition) : client(node, calls),
  checks: (world) => world.check('no lost entry', noLostEntry),
})
