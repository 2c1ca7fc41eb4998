/**
 * A register on three replicas without disks. A restarted replica reads it from the other two.
 *
 * Its error is of the kind that `viewstamped.ts` cites: a replica confirms a write, crashes, and
 * recovers from replicas that the write has yet to reach. The writer still counts that confirmation.
 * The correction: answers list the restarts that their sender knows of, which exposes an outdated one.
 */
import * as rx from 'rxjs'
import type { Mailbox, Pid } from '../../../src/index.ts'
import type { Local, Scenario } from '../../../src/testing.ts'
import {
  ADVISED,
  type Edition,
  type RegisterOutput,
  draw,
  freshReads,
  on,
  upTo,
  wire,
} from './parts.ts'

const REPLICAS = [1, 2, 3]
const WRITER = 4
const READER = 5
const RETRY_MS = 100

type Call = { name: 'write' | 'read' }
/** `restarts` has a count for each replica. Both fields only rise. */
type Knowledge = { value: number; restarts: number[] }
type Message = Knowledge & { type: 'write' | 'read' | 'recover' | 'answer'; id: number }

const NOTHING: Knowledge = { value: 0, restarts: [0, 0, 0] }

function merged(a: Knowledge, b: Knowledge): Knowledge {
  const restarts = a.restarts.map((count, at) => Math.max(count, b.restarts[at] ?? 0))
  return { value: Math.max(a.value, b.value), restarts }
}

/** Asks until two replicas have answered, and emits what they know. */
function askMajority(node: Mailbox, question: Message, edition: Edition): rx.Observable<Knowledge> {
  const { received, send } = wire<Message>(node)
  const answers = new Map<Pid, Knowledge>()
  let known = NOTHING

  function askTheRest() {
    for (const pid of REPLICAS) if (pid !== node.pid && !answers.has(pid)) send(pid, question)
  }

  function count(from: Pid, answer: Knowledge) {
    answers.set(from, answer)
    known = merged(known, answer)
    if (edition !== 'corrected') return
    for (const [pid, { restarts }] of answers)
      if (restarts[pid - 1] !== known.restarts[pid - 1]) answers.delete(pid)
  }

  return rx.merge(received, on(rx.timer(0, RETRY_MS), askTheRest)).pipe(
    rx.filter(({ msg }) => msg.type === 'answer' && msg.id === question.id),
    rx.tap(({ from, msg }) => count(from, msg)),
    rx.filter(() => answers.size >= 2),
    rx.take(1),
    rx.map(() => known),
  )
}

function replica(node: Mailbox, local: Local, edition: Edition): rx.Observable<RegisterOutput> {
  const { received, send } = wire<Message>(node)
  const serve = (known: Knowledge) =>
    on(received, ({ from, msg }) => {
      if (msg.type === 'answer') return
      known = merged(known, msg)
      send(from, { type: 'answer', id: msg.id, ...known })
    })
  if (local.restarts === 0) return serve(NOTHING)
  // A real process would take this count from its clock.
  const restarts = NOTHING.restarts.with(node.pid - 1, local.restarts)
  return askMajority(
    node,
    { type: 'recover', id: local.restarts, value: 0, restarts },
    edition,
  ).pipe(rx.switchMap((known) => serve(known).pipe(rx.startWith({ type: 'recovered' } as const))))
}

function client(node: Mailbox, calls: rx.Observable<Call>, edition: Edition) {
  const write = (id: number, value: number) =>
    askMajority(node, { type: 'write', id, ...NOTHING, value }, edition).pipe(
      rx.map((): RegisterOutput => ({ type: 'written', value })),
    )
  const read = (id: number) =>
    askMajority(node, { type: 'read', id, ...NOTHING }, edition).pipe(
      rx.map(({ value }): RegisterOutput => ({ type: 'read', id, value })),
      rx.startWith<RegisterOutput>({ type: 'reading', id }),
    )
  return calls.pipe(
    rx.concatMap(({ name }, id) => (name === 'write' ? write(id, id + 1) : read(id))),
  )
}

/** Six writes and six reads, by two clients that never crash. */
export const disklessRegister = (edition: Edition): Scenario<Call, RegisterOutput> => ({
  ...ADVISED,
  recoveryFaults: true,
  peers: 5,
  minPeers: 5,
  untilMs: 4_000,
  recoveryMs: 1_000,
  maxDown: 1,
  spared: [WRITER, READER],
  isRecovered: (event) => event.type === 'output' && event.value.type === 'recovered',
  commands: (random) =>
    upTo(6).flatMap(() => [
      { atMs: draw(random, 2_900), pid: WRITER, name: 'write' },
      { atMs: draw(random, 2_900), pid: READER, name: 'read' },
    ]),
  protocol: (node, local, calls) =>
    REPLICAS.includes(node.pid) ? replica(node, local, edition) : client(node, calls, edition),
  checks: (world) => world.check('fresh reads', freshReads),
})
