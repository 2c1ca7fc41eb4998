/**
 * One partition of Kafka. Node 1 is the controller, which appoints a broker in sync as the leader.
 *
 * The error (KIP-279): a follower cuts its log where the leader's copy of its last epoch ends, even
 * if the leader has never had that epoch. The correction: it asks again for an earlier epoch.
 */
import * as rx from 'rxjs'
import { BROADCAST, type ClusterNode, type Pid, durableState } from '../../../src/index.ts'
import { type Local, type Scenario, oneEntryPerIndex } from '../../../src/testing.ts'
import { type Edition, draw, on, upTo } from './parts.ts'

const CONTROLLER = 1
const BROKERS = [2, 3, 4]

type Entry = { epoch: number; value: number }
type Commit = { index: number; entry: Entry }
type Meta = { type: 'meta'; epoch: number; leader: Pid; isr: Pid[] }
type Message =
  | Meta
  | { type: 'beat'; epoch: number }
  | { type: 'expand'; epoch: number; pid: Pid }
  | { type: 'produce'; epoch?: undefined; value: number }
  | { type: 'endOf'; epoch: number; last: number }
  | { type: 'end'; epoch: number; last: number; known: number; offset: number }
  | { type: 'fetch'; epoch: number; from: number }
  | { type: 'records'; epoch: number; from: number; entries: Entry[]; hw: number }
type Of<Type> = Extract<Message, { type: Type }> & { sender: Pid }

function wire({ inbox, outbox }: ClusterNode) {
  const send = (pid: Pid, msg: Message) => outbox.next({ pid, msg })
  const heard = <Type extends Message['type']>(type: Type, epoch?: number) =>
    inbox.pipe(
      rx.map(({ pid, msg }) => ({ ...(msg as Message), sender: pid })),
      rx.filter((msg): msg is Of<Type> => msg.type === type),
      rx.filter((msg) => epoch === undefined || msg.epoch === epoch),
    )
  return { send, heard }
}

function controller(node: ClusterNode, { disk }: Local): rx.Observable<never> {
  const { send, heard } = wire(node)
  const first: Meta = { type: 'meta', epoch: 1, leader: 2, isr: BROKERS }
  return durableState(node, disk, first).pipe(
    rx.switchMap((state) => {
      function change(isr: Pid[]) {
        const { epoch, leader } = state.value
        const next = isr.includes(leader) ? leader : isr[0]!
        return state.save({ type: 'meta', epoch: epoch + 1, isr, leader: next })
      }
      const silences = BROKERS.map((pid) =>
        heard('beat').pipe(
          rx.filter(({ sender }) => sender === pid),
          rx.startWith(0),
          rx.switchMap(() => rx.interval(300)),
          rx.map(() => pid),
        ),
      )
      const shrunk = rx.merge(...silences).pipe(
        rx.filter((pid) => state.value.isr.length > 1 && state.value.isr.includes(pid)),
        rx.mergeMap((pid) => change(state.value.isr.filter((other) => other !== pid))),
      )
      const grown = heard('expand').pipe(
        rx.filter(
          ({ epoch, pid }) => epoch === state.value.epoch && !state.value.isr.includes(pid),
        ),
        rx.mergeMap(({ pid }) => change([...state.value.isr, pid])),
      )
      // A restarted broker beats with a negative epoch, and leads only in a new one.
      const told = heard('beat').pipe(
        rx.filter(({ epoch }) => epoch < state.value.epoch),
        rx.mergeMap(({ sender, epoch }) =>
          epoch === -state.value.epoch && sender === state.value.leader
            ? change(state.value.isr)
            : state.save(state.value),
        ),
      )
      return on(rx.merge(shrunk, grown, told), (meta) => send(BROADCAST, meta))
    }),
  )
}

function broker(
  node: ClusterNode,
  { disk }: Local,
  values: rx.Observable<number>,
  edition: Edition,
) {
  const { send, heard } = wire(node)
  const empty = { log: [] as Entry[], hw: 0, epoch: 0 }
  return durableState(node, disk, empty).pipe(
    rx.switchMap((state) => {
      const save = (change: Partial<typeof empty>) => state.save({ ...state.value, ...change })
      const cut = (length: number) =>
        save({ log: state.value.log.slice(0, length), hw: Math.min(state.value.hw, length) })
      const endOf = (epoch: number) => state.value.log.filter((one) => one.epoch <= epoch).length

      function commit(length: number): Commit[] {
        const { hw, log } = state.value
        if (length > hw) save({ hw: length })
        return log.slice(hw, length).map((entry, at) => ({ index: hw + at + 1, entry }))
      }

      function lead({ epoch, isr }: Meta) {
        const start = state.value.log.length
        const ends = new Map(isr.map((pid) => [pid, 0])).set(node.pid, start)
        const appended = rx.merge(values, heard('produce').pipe(rx.map(({ value }) => value))).pipe(
          rx.mergeMap((value) => save({ log: [...state.value.log, { epoch, value }] })),
          rx.tap(({ log }) => ends.set(node.pid, log.length)),
        )
        const fetched = heard('fetch', epoch).pipe(
          rx.tap(({ sender: pid, from }) => {
            const { log, hw } = state.value
            if (ends.has(pid) || from >= Math.max(start, hw)) ends.set(pid, from)
            if (ends.has(pid) && !isr.includes(pid))
              send(CONTROLLER, { type: 'expand', epoch, pid })
            const entries = log.slice(from, ends.get(node.pid))
            send(pid, { type: 'records', epoch, from, entries, hw })
          }),
        )
        const answers = on(heard('endOf', epoch), ({ sender, last }) => {
          const known = state.value.log[endOf(last) - 1]?.epoch ?? 0
          send(sender, { type: 'end', epoch, last, offset: endOf(last), known })
        })
        const commits = rx.mergeMap(() => commit(Math.min(...ends.values())))
        return rx.merge(rx.merge(appended, fetched).pipe(commits), answers)
      }

      function follow({ epoch, leader }: Meta) {
        function ask<Answer>(question: Message, answers: rx.Observable<Answer>) {
          const asking = on(rx.timer(0, 200), () => send(leader, question))
          return rx.merge(answers, asking).pipe(rx.take(1))
        }
        const truncate: rx.Observable<unknown> = rx.defer(() => {
          const last = state.value.log.at(-1)?.epoch ?? 0
          if (last === 0 || last === epoch) return rx.EMPTY
          const answers = heard('end', epoch).pipe(rx.filter((end) => end.last === last))
          return ask({ type: 'endOf', epoch, last }, answers).pipe(
            rx.switchMap(({ known, offset }) =>
              edition === 'published' || known === last
                ? cut(offset)
                : rx.concat(cut(Math.min(offset, endOf(known))), truncate),
            ),
          )
        })
        const fetch = rx.defer(() => {
          const from = state.value.log.length
          const answers = heard('records', epoch).pipe(rx.filter((one) => one.from === from))
          return ask({ type: 'fetch', epoch, from }, answers)
        })
        const commits = fetch.pipe(
          rx.switchMap(({ entries, hw }) =>
            save({ log: [...state.value.log, ...entries] }).pipe(
              rx.mergeMap(({ log }) => commit(Math.min(hw, log.length))),
            ),
          ),
          rx.repeat({ delay: 50 }),
        )
        return rx.merge(
          rx.concat(truncate.pipe(rx.ignoreElements()), commits),
          on(values, (value) => send(leader, { type: 'produce', value })),
        )
      }

      let epoch = 0 - state.value.epoch
      const isNews = (meta: Meta) =>
        meta.epoch > Math.abs(epoch) || (meta.epoch === -epoch && meta.leader !== node.pid)
      const roles = heard('meta').pipe(
        rx.filter(isNews),
        rx.tap((meta) => (epoch = meta.epoch)),
        rx.switchMap((meta) =>
          save({ epoch }).pipe(
            rx.switchMap(() => (meta.leader === node.pid ? lead : follow)(meta)),
          ),
        ),
      )
      const beats = on(rx.timer(0, 100), () => send(CONTROLLER, { type: 'beat', epoch }))
      return rx.merge(roles, beats)
    }),
  )
}

/** Twenty writes, each at any broker. */
export const kafka = (edition: Edition): Scenario<{ name: 'write'; args: number }, Commit> => ({
  peers: 4,
  minPeers: 4,
  untilMs: 4_000,
  recoveryMs: 1_000,
  envelopeFaults: true,
  recoveryFaults: true,
  commands: (random) =>
    upTo(20).map((args) => ({
      atMs: draw(random, 3_000),
      pid: 1 + draw(random, 3),
      name: 'write',
      args,
    })),
  protocol: (node, local, writes) =>
    node.pid === CONTROLLER
      ? controller(node, local)
      : broker(node, local, writes.pipe(rx.map(({ args }) => args)), edition),
  checks: (world) =>
    world.check(
      'one entry per index',
      oneEntryPerIndex((commit: Commit) => commit),
    ),
})
