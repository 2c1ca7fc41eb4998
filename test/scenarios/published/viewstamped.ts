/**
 * Three replicas of Viewstamped Replication (Liskov and Cowling, "Viewstamped Replication
 * Revisited", 2012). Each `prepare` has the whole log, so it also starts a view and transfers state.
 *
 * The error (Michael et al., "Recovering Shared Objects Without Stable Storage", 2017): a replica
 * hands its log to the next primary, crashes, and recovers into the view that it had left.
 * The correction: it keeps the number of its view on a disk.
 */
import * as rx from 'rxjs'
import { BROADCAST, type Mailbox, type Pid } from '../../../src/index.ts'
import { type Local, type Scenario, oneEntryPerIndex } from '../../../src/testing.ts'
import { ADVISED, type Edition, draw, on, stable, timeouts, upTo, wire } from './parts.ts'

const HEARTBEAT_MS = 50
const SUSPICION_MS = 150

type Request = { name: 'op'; args: number }
type Copy = { view: number; log: number[]; commit: number }
type DoViewChange = Copy & { type: 'doViewChange'; lastNormal: number }
type Message =
  | { type: 'request'; op: number }
  | (Copy & { type: 'prepare' })
  | { type: 'prepareOk'; view: number; length: number }
  | { type: 'startViewChange'; view: number }
  | DoViewChange
  | { type: 'recovery'; view: number; nonce: number }
  | (Copy & { type: 'recoveryResponse'; nonce: number })
type Output = 'recovered' | { index: number; entry: number }

const primaryOf = (view: number): Pid => (view % 3) + 1

function replica(node: Mailbox, local: Local, requests: rx.Observable<Request>, edition: Edition) {
  const { received, send } = wire<Message>(node)
  const state = edition === 'corrected' ? stable(local, { view: 0 }) : { view: 0 }
  /** Each value, even an equal one, starts the timer of its status anew. */
  const status = new rx.BehaviorSubject<'normal' | 'changing' | 'recovering'>(
    local.restarts > 0 ? 'recovering' : 'normal',
  )
  const outputs = new rx.Subject<Output>()
  const responses = new Map<Pid, Copy>()
  let log: number[] = []
  let commit = 0
  let lastNormal = 0

  const copy = (): Copy => ({ view: state.view, log: [...log], commit })
  const isPrimary = () => status.value === 'normal' && primaryOf(state.view) === node.pid
  const prepare = () => send(BROADCAST, { type: 'prepare', ...copy() })

  function commitUpTo(index: number) {
    for (const entry of log.slice(commit, index)) outputs.next({ index: ++commit, entry })
  }

  function adopt(other: Copy) {
    if (other.view > lastNormal || other.log.length > log.length) log = [...other.log]
    state.view = other.view
    lastNormal = other.view
    status.next('normal')
    commitUpTo(other.commit)
  }

  function onRequest(op: number) {
    if (!isPrimary() || log.includes(op)) return
    log.push(op)
    prepare()
  }

  function onPrepare(from: Pid, msg: Copy) {
    adopt(msg)
    if (msg.commit < log.length)
      send(from, { type: 'prepareOk', view: msg.view, length: log.length })
  }

  function startViewChange(view: number) {
    state.view = view
    status.next('changing')
    send(BROADCAST, { type: 'startViewChange', view })
  }

  // In both steps of a view change, the sender and this replica are a majority.

  function onStartViewChange() {
    const primary = primaryOf(state.view)
    if (status.value !== 'changing' || primary === node.pid) return
    send(primary, { type: 'doViewChange', ...copy(), lastNormal })
  }

  function onDoViewChange(msg: DoViewChange) {
    if (status.value !== 'changing') return
    const isNewer =
      msg.lastNormal === lastNormal ? msg.log.length > log.length : msg.lastNormal > lastNormal
    adopt(isNewer ? msg : copy())
    prepare()
  }

  /** A recovery needs both other replicas, and one of them must lead the latest view. */
  function whileRecovering(from: Pid, msg: Message) {
    if (msg.type !== 'recoveryResponse' || msg.nonce !== local.restarts) return
    responses.set(from, msg)
    const latest = Math.max(state.view, ...[...responses.values()].map(({ view }) => view))
    const ofPrimary = responses.get(primaryOf(latest))
    if (responses.size < 2 || ofPrimary?.view !== latest) return
    adopt(ofPrimary)
    outputs.next('recovered')
  }

  function onMessage(from: Pid, msg: Message) {
    if (status.value === 'recovering') return whileRecovering(from, msg)
    if (msg.type === 'request') return onRequest(msg.op)
    if (msg.type === 'prepare' && msg.view >= state.view) return onPrepare(from, msg)
    if (msg.view > state.view) startViewChange(msg.view)
    if (msg.type === 'recovery' && status.value === 'normal')
      send(from, { type: 'recoveryResponse', ...copy(), nonce: msg.nonce })
    if (msg.view < state.view) return
    if (msg.type === 'prepareOk' && isPrimary()) commitUpTo(msg.length)
    else if (msg.type === 'startViewChange') onStartViewChange()
    else if (msg.type === 'doViewChange') onDoViewChange(msg)
  }

  function submit({ args: op }: Request) {
    if (isPrimary()) onRequest(op)
    else send(BROADCAST, { type: 'request', op })
  }

  function timer() {
    const { view } = state
    const askForState = () => send(BROADCAST, { type: 'recovery', view, nonce: local.restarts })
    if (status.value === 'recovering') return on(rx.timer(0, SUSPICION_MS), askForState)
    if (isPrimary()) return on(rx.interval(HEARTBEAT_MS), prepare)
    return on(timeouts(local, SUSPICION_MS), () => startViewChange(view + 1))
  }

  return rx.merge(
    outputs,
    on(received, ({ from, msg }) => onMessage(from, msg)),
    on(requests, submit),
    status.pipe(rx.switchMap(timer)),
  )
}

/** Twelve operations, while at most one replica is down or recovering. */
export const viewstamped = (edition: Edition): Scenario<Request, Output> => ({
  ...ADVISED,
  recoveryFaults: true,
  peers: 3,
  minPeers: 3,
  untilMs: 4_000,
  recoveryMs: 1_000,
  maxDown: 1,
  isRecovered: (event) => event.type === 'output' && event.value === 'recovered',
  commands: (random) =>
    upTo(12).map((args) => ({ atMs: draw(random, 3_500), pid: draw(random, 3), name: 'op', args })),
  protocol: (node, local, requests) => replica(node, local, requests, edition),
  checks: (world) =>
    world.check(
      'one order',
      oneEntryPerIndex((output) => (output === 'recovered' ? undefined : output)),
    ),
})
