/** A simulated cluster, and the definitions that the tests of this folder share. */
import * as t from 'io-ts'
import { type Observable, type Subscription, of } from 'rxjs'
import {
  type ClusterNode,
  type PresenceUpdate,
  type TopicDefinition,
  definePresence,
  defineRequest,
  defineStream,
  defineTopic,
  publish,
} from '../../../src/index.ts'
import { type SimulationOptions, type World, simulate } from '../../../src/testing.ts'

export const Numbers = defineStream({ name: 'numbers', request: t.unknown, value: t.number })
export const Anything = defineStream({ name: 'numbers', request: t.unknown, value: t.unknown })
export const Work = defineRequest({ name: 'work', request: t.number, reply: t.number })
export const AnyWork = defineRequest({ name: 'work', request: t.unknown, reply: t.unknown })
export const News = defineTopic({ name: 'news', value: t.number })
export const AnyNews = defineTopic({ name: 'news', value: t.unknown })
export const Online = definePresence({ name: 'online', value: t.number })
export const AnyOnline = definePresence({ name: 'online', value: t.unknown })

export interface Seen<T> {
  values: T[]
  /** `open`, `complete`, or the code of the error, with that of its cause. */
  end: string
  error?: Error
  subscription?: Subscription
}

export function see<T>(source: Observable<T>): Seen<T> {
  const seen: Seen<T> = { values: [], end: 'open' }
  seen.subscription = source.subscribe({
    next: (value) => seen.values.push(value),
    complete: () => (seen.end = 'complete'),
    error: (error) => {
      seen.error = error
      seen.end = [error.code ?? error.message, error.cause?.code].filter(Boolean).join(' ')
    },
  })
  return seen
}

/** Subscribes on a node, and lets `ms` pass. */
export type On = <T>(
  pid: number,
  source: (node: ClusterNode) => Observable<T>,
  ms?: number,
) => Seen<T>

export function cluster(
  body: (on: On, world: World) => void,
  options: Partial<SimulationOptions> = {},
) {
  simulate({ peers: 3, connected: true, ...options }, (world) => {
    body((pid, source, ms = 50) => {
      const seen = world.as(pid, (node) => see(source(node)))
      if (ms > 0) world.run(ms)
      return seen
    }, world)
  })
}

export const upTo = (count: number) => Array.from({ length: count }, (_, index) => index)

/** Returns the entries after all updates, as `key=value`. */
export function viewOf(updates: readonly PresenceUpdate[]): string[] {
  const view = new Map<string, string>()
  for (const update of updates) {
    for (const one of update.type === 'state' ? update.entries : update.changes) {
      if ('type' in one && one.type === 'leave') view.delete(one.ref)
      else view.set(one.ref, `${one.key}=${String(one.value)}`)
    }
  }
  return [...view.values()].toSorted()
}

/** Publishes a value through the operator, which does not throw if the value is refused. */
export function publishAny(node: ClusterNode, topic: TopicDefinition, subject: string, value: unknown) {
  of(value).pipe(publish(node, topic, subject)).subscribe()
}
