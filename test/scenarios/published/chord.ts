/**
 * The ring of Chord (Stoica et al. 2001), with two successors for each member, so that it should
 * survive one failure. Pids are the identifiers. Chord assumes that failures are detected without
 * mistakes, so a crashed node stays out of the ring, and its next process only says so.
 *
 * The error, one of several (Zave, "Reasoning About Identifier Spaces: How to Make Chord Correct",
 * 2017): a ring begins with one member, so both successors of another may be the same node.
 * The correction: a ring begins with three members, one more than a list of successors has.
 */
import * as rx from 'rxjs'
import { type Mailbox, type Pid, withSelf } from '../../../src/index.ts'
import type { Local, PlanCommand, Scenario, World } from '../../../src/testing.ts'
import { type Edition, draw, on, upTo, wire } from './parts.ts'

const NODES = 5
const PERIOD_MS = 200
const FOUNDERS = { published: [1], corrected: [1, 3, 5] }

/** A node without successors is no member. */
type Pointers = { successors: Pid[]; predecessor: Pid }
type Message =
  { type: 'query'; id: number } | ({ type: 'pointers'; id: number } & Pointers) | { type: 'notify' }

/** Returns whether `pid` lies strictly between two nodes, clockwise. */
function isBetween(from: Pid, pid: Pid, to: Pid): boolean {
  return from < to ? from < pid && pid < to : from < pid || pid < to
}

function neighbourOf(ring: Pid[], pid: Pid, steps: number): Pid {
  return ring.at((ring.indexOf(pid) + steps) % ring.length) as Pid
}

/** Emits its successors whenever they change. */
function member(node: Mailbox, local: Local, joins: rx.Observable<unknown>, founders: Pid[]) {
  const { received, send } = wire<Message>(withSelf(node))
  const successors = new rx.BehaviorSubject<Pid[]>([])
  let predecessor = node.pid
  let queries = 0

  function pointersOf(pid: Pid): rx.Observable<Pointers> {
    const id = ++queries
    const asking = on(rx.timer(0, PERIOD_MS), () => send(pid, { type: 'query', id }))
    return rx.merge(received, asking).pipe(
      rx.mergeMap(({ msg }) => (msg.type === 'pointers' && msg.id === id ? [msg] : [])),
      rx.take(1),
    )
  }

  /** Joins behind a node if that is the right place. */
  function joinBehind(pid: Pid) {
    return on(pointersOf(pid), (theirs) => {
      const [next] = theirs.successors
      if (next === undefined || !isBetween(pid, node.pid, next)) return
      predecessor = pid
      successors.next(theirs.successors)
    })
  }

  /** Takes a node as the first successor if it lives, and then looks for a nearer one. */
  function stabilize(pid: Pid): rx.Observable<never> {
    return pointersOf(pid).pipe(
      rx.switchMap((theirs) => {
        const [next] = theirs.successors
        if (next === undefined) {
          successors.next(successors.value.filter((other) => other !== pid))
          return rx.EMPTY
        }
        successors.next([pid, next])
        send(pid, { type: 'notify' })
        return isBetween(node.pid, theirs.predecessor, pid)
          ? stabilize(theirs.predecessor)
          : rx.EMPTY
      }),
    )
  }

  /** Takes a node as the predecessor if it is nearer than the present one, or if that has failed. */
  function rectify(pid: Pid) {
    if (isBetween(predecessor, pid, node.pid)) predecessor = pid
    if (predecessor === pid) return rx.EMPTY
    return on(pointersOf(predecessor), (theirs) => {
      if (theirs.successors.length === 0) predecessor = pid
    })
  }

  const answering = on(received, ({ from, msg }) => {
    if (msg.type === 'query')
      send(from, { type: 'pointers', id: msg.id, successors: successors.value, predecessor })
  })
  if (local.restarts > 0) return rx.merge(answering, joins.pipe(rx.ignoreElements()))
  if (founders.includes(node.pid)) {
    successors.next([1, 2].map((steps) => neighbourOf(founders, node.pid, steps)))
    predecessor = neighbourOf(founders, node.pid, -1)
  }
  const attempts = rx.timer(0, PERIOD_MS).pipe(
    rx.switchMap(() => rx.merge(...[...node.peers.value.keys()].map(joinBehind))),
    rx.takeUntil(successors.pipe(rx.filter(({ length }) => length > 0))),
  )
  const joining = joins.pipe(rx.switchMap(() => attempts))
  const stabilizing = rx.interval(PERIOD_MS).pipe(
    rx.mergeMap(() => successors.value.slice(0, 1)),
    rx.exhaustMap(stabilize),
  )
  const rectifying = received.pipe(
    rx.filter(({ msg }) => msg.type === 'notify'),
    rx.exhaustMap(({ from }) => rectify(from)),
  )
  const changes = successors.pipe(
    rx.skipWhile(({ length }) => length === 0),
    rx.distinctUntilChanged((a, b) => `${a}` === `${b}`),
  )
  return rx.merge(changes, answering, joining, stabilizing, rectifying)
}

/** Checks that in the end, each living member points to the next one. */
function checkRing(world: World<Pid[]>, healedMs: number | undefined) {
  const firsts = new Map<Pid, Pid | undefined>()
  world.trace.subscribe((event) => {
    if (event.type === 'output') firsts.set(event.pid, event.value[0])
    if (event.type === 'crashed') firsts.delete(event.pid)
  })
  const isWhole = () => {
    const ring = [...firsts.keys()].sort((a, b) => a - b)
    return ring.every((pid) => firsts.get(pid) === neighbourOf(ring, pid, 1))
  }
  if (healedMs !== undefined)
    world.at(healedMs, () => world.eventually('one ring', 15_000, isWhole))
}

/** All nodes join, and at most one ever fails. */
export const chord = (edition: Edition): Scenario<PlanCommand, Pid[]> => ({
  peers: NODES,
  minPeers: NODES,
  untilMs: 3_000,
  maxDown: 1,
  isRecovered: () => false,
  commands: (random) =>
    upTo(NODES).map((pid) => ({ atMs: draw(random, 1_500), pid, name: 'join' })),
  protocol: (node, local, joins) => member(node, local, joins, FOUNDERS[edition]),
  checks: (world, { healedMs }) => checkRing(world, healedMs),
})
