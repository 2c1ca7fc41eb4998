/** The calls and the provider that the tests of order share. */
import { type Observable, merge, of, tap } from 'rxjs'
import * as rx from '../../../src/index.ts'
import { AnyNews, Anything, News, type On, Online, Work } from './cluster.ts'

export const Progress = rx.defineTopic({ name: 'progress', value: News.value })
export const say = (node: rx.ClusterNode, value: unknown, subject = 'a') =>
  of(value).pipe(rx.publish(node, AnyNews, subject))

export const CALLS: [string, (node: rx.ClusterNode, n: number) => Observable<unknown>][] = [
  ['a request to oneOf', (node, n) => rx.request(node, rx.oneOf(), Work, n)],
  ['a request with a key', (node, n) => rx.request(node, rx.oneOf({ key: 'k' }), Work, n)],
  ['a stream of oneOf', (node, n) => rx.observe(node, rx.oneOf(), Anything, n)],
  ['a stream by pid', (node, n) => rx.observe(node, 2, Anything, n)],
]

/** Node 2 logs all that it gets, and each of its handlers publishes its argument. */
export function provider(on: On, ms = 500): string[] {
  const log: string[] = []
  const answer = (node: rx.ClusterNode, n: number) => {
    log.push(`call ${n}`)
    return of(n).pipe(rx.publish(node, Progress, `job${n}`))
  }
  const onUpdate = (update: rx.PresenceUpdate) => {
    const entries = update.type === 'state' ? update.entries : update.changes
    for (const { key } of entries) log.push(`track ${key}`)
  }
  on(
    2,
    (node) =>
      merge(
        rx.listen(node, AnyNews).pipe(tap(({ msg }) => log.push(`publish ${msg}`))),
        rx.presence(node, Online).pipe(tap(onUpdate)),
        rx.handle(node, Work, ({ msg }) => answer(node, msg), { offer: true }),
        rx.serve(node, Anything, ({ msg }) => answer(node, msg as number)),
      ),
    ms,
  )
  return log
}
