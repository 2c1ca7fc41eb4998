/** The protocols `streams`, `services`, `topics` and `presence`. */
import * as t from 'io-ts'
import {
  EMPTY,
  Subject,
  catchError,
  endWith,
  ignoreElements,
  interval,
  map,
  merge,
  mergeMap,
  of,
  switchMap,
  take,
  tap,
  timer,
} from 'rxjs'
import * as rx from '../../../../src/index.ts'
import type { Protocol } from '../../../../src/testing.ts'

const Count = rx.defineStream({ name: 'count', request: t.number, value: t.number })
const Job = rx.defineRequest({ name: 'job', request: t.number, reply: t.unknown })
const News = rx.defineTopic({ name: 'news', value: t.unknown })
const Online = rx.definePresence({ name: 'online', value: t.unknown })
const orCode = catchError((error: rx.ClusterError) => of(error.code))

export const FLOW_PROTOCOLS: Readonly<Record<string, Protocol<unknown>>> = {
  /** A command observes that many values of node 2, or unsubscribes. */
  streams: (node, _, commands) => {
    const notes = new Subject<string>()
    const noted = tap<number>({ unsubscribe: () => notes.next('torn down') })
    const observed = (count: unknown) =>
      rx.observe(node, 2, Count, Number(count)).pipe(endWith('complete'), orCode)
    return merge(
      notes,
      rx.serve(node, Count, ({ msg }) => interval(200).pipe(take(msg), noted)),
      commands.pipe(switchMap((count) => (count === 'unsubscribe' ? EMPTY : observed(count)))),
    )
  },
  /** A command of node 1 is a job of that many milliseconds, for one of the others. */
  services: (node, _, commands) =>
    node.pid > 1
      ? rx.handle(node, Job, ({ msg }) => timer(msg), { offer: true }).pipe(ignoreElements())
      : commands.pipe(
          mergeMap((ms) =>
            rx.request(node, rx.oneOf(), Job, Number(ms)).pipe(
              map(({ pid }) => `done by ${pid}`),
              orCode,
            ),
          ),
        ),
  /** A command of node 1 is a subject to publish to, and one of the others a pattern. */
  topics: (node, _, commands) => {
    if (node.pid === 1) return commands.pipe(rx.publish(node, News, String), ignoreElements())
    const notes = new Subject<string>()
    const sinks = {
      ready: () => notes.next('ready'),
      missed: ({ pid }: rx.Missed) => notes.next(`lost publisher ${pid}`),
    }
    return merge(
      notes,
      commands.pipe(
        switchMap((pattern) => rx.listen(node, News, String(pattern), sinks)),
        map(({ subject }) => subject),
      ),
    )
  },
  /** A command is the status of its node. */
  presence: (node, _, commands) =>
    merge(
      commands.pipe(rx.track(node, Online, `node ${node.pid}`), ignoreElements()),
      rx.presence(node, Online).pipe(
        mergeMap((update) => (update.type === 'state' ? [] : update.changes)),
        map(({ type, key, value }) => `${type} ${key}: ${String(value)}`),
      ),
    ),
}
