/**
 * Servers announce their patterns and their handlers' own queues through the presence API, where
 * clients look them up.
 */
import { createHash } from 'node:crypto'
import type { MessageHandler } from '@nestjs/microservices'
import { Observable } from 'rxjs'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { copyOf } from '../../services/flow/association/cells.ts'
import type { PresenceDefinition } from '../../services/flow/definitions.ts'
import { RECORD_BYTES_MAX, type RecordOwner } from '../../services/flow/directory/record.ts'
import { flowOf } from '../../services/flow/flow.ts'
import { PATTERNS_PRESENCE } from '../../services/flow/presence/presences.ts'
import { notSent } from '../../services/flow/streams/calling/router.ts'
import { SubjectTrie } from '../../services/flow/topics/subjects.ts'
import type { PresenceEntry } from '../../services/flow/presence.ts'

/**
 * The presence that lists patterns, keyed by service. Each pattern or queue's key is prefixed with one of `MARKS`.
 */
export const PATTERNS: PresenceDefinition<typeof isTexts> = {
  kind: 'presence',
  name: PATTERNS_PRESENCE,
  value: isTexts,
  // As long as the router waits for the first service offers.
  syncTimeoutMs: 1_000,
}
const MARKS = { message: 'm', event: 'e', fanOut: 'a', queue: 'q' }
/** The length of the hash that stands for a queue's name, so that any name fits in an entry. */
const QUEUE_HASH_LENGTH = 16
/** Maximum size of the MessagePack header of an entry's array or string. */
const HEADER_BYTES = 3
/** A longer pattern does not fit in an entry, so only a client with `service` reaches it. */
export const PATTERN_BYTES_MAX = 1_000

type Handlers = ReadonlyMap<unknown, MessageHandler>

interface Server {
  readonly node: ClusterNode
  readonly service: string
  readonly fanOut?: boolean | undefined
}

/** One pattern of one service. */
export interface Route {
  readonly service: string
  readonly pattern: string
  readonly isEvent: boolean
  readonly fanOut: boolean
  /** The instances that have announced the pattern. */
  readonly owners: Map<Pid, RecordOwner>
}

interface Announced {
  /** All instances that have announced an entry. */
  readonly owners: Route['owners']
  /** The routes by their pattern, and those of queues by their key. */
  readonly routes: Map<string, Route>
  /** The keys of each pattern's queues. */
  readonly queues: Map<string, string[]>
  /** Caches the results of `lacking`. */
  readonly lacking: Map<string, ReadonlySet<Pid>>
}

/**
 * Returns a key for each event handler that names a `queue`: the hash of that name, and then the
 * pattern. As on NATS, an empty name means that each instance gets the event.
 */
export function queueKeysOf(handlers: Handlers, { node, service }: Server): ReadonlySet<string> {
  const keys = new Set<string>()
  for (const [pattern, { isEventHandler, extras }] of handlers) {
    const queue: unknown = extras?.['queue'] ?? undefined
    if (!isEventHandler || queue === undefined || !canAnnounce(pattern)) continue
    const name = String(queue) || `${service} at ${node.pid}`
    keys.add(createHash('sha256').update(name).digest('hex').slice(0, QUEUE_HASH_LENGTH) + pattern)
  }
  return keys
}

/** Returns the part of a queue's key that all its patterns share. */
export function hashOfQueue(key: string): string {
  return key.slice(0, QUEUE_HASH_LENGTH)
}

/**
 * Announces a server's patterns while subscribed. Avoids `track`, which costs kilobytes per entry.
 */
export function announce(
  { node, service, fanOut }: Server,
  handlers: Handlers,
  queueKeys: ReadonlySet<string>,
): Observable<never> {
  const { directory, mesh } = flowOf('ClusterServer', node)
  const eventMark = fanOut === true ? MARKS.fanOut : MARKS.event
  const patterns = [...handlers].flatMap(([pattern, { isEventHandler }]) =>
    canAnnounce(pattern) ? (isEventHandler ? eventMark : MARKS.message) + pattern : [],
  )
  // Queues have entries of their own, which match no subject at a client of 0.16.0.
  const queues = queueKeys.size > 0 ? entriesOf([...queueKeys].map((key) => MARKS.queue + key)) : []
  return new Observable((subscriber) => {
    const refs: number[] = []
    // Queues come first and go last, so that no client sees a pattern without its queue.
    subscriber.add(() => refs.toReversed().forEach((ref) => directory.remove(ref)))
    for (const entry of [...queues, ...entriesOf(patterns)]) {
      const cell = mesh.codec.tryEncode(entry, mesh.limits)
      if ('reason' in cell) throw notSent('a list of patterns', cell.reason, cell.detail)
      const value = copyOf(cell)
      refs.push(directory.add({ kind: 'presence', name: PATTERNS.name, key: service, value }))
    }
  })
}

/**
 * Packs texts into few entries, because other nodes store them. Without texts, it returns one empty
 * entry.
 */
function entriesOf(texts: readonly string[]): string[][] {
  let entry: string[] = []
  let entryBytes = HEADER_BYTES
  const entries = [entry]
  for (const text of texts) {
    const bytes = HEADER_BYTES + Buffer.byteLength(text)
    if (entryBytes + bytes > RECORD_BYTES_MAX) {
      entries.push((entry = []))
      entryBytes = HEADER_BYTES
    }
    entry.push(text)
    entryBytes += bytes
  }
  return entries
}

/** Returns whether a pattern can be announced. Nest also registers handlers without a pattern. */
export function canAnnounce(pattern: unknown): pattern is string {
  if (typeof pattern !== 'string' || !pattern.isWellFormed()) return false
  return Buffer.byteLength(pattern) <= PATTERN_BYTES_MAX
}

/** A snapshot of the announced patterns. */
export class Routes {
  readonly #services = new Map<string, Announced>()
  readonly #matching = new SubjectTrie<Route>()
  /** The first service by name that is in each queue, by the queue's key. */
  readonly #firstInQueue = new Map<string, string>()

  constructor(entries: readonly PresenceEntry<string[]>[]) {
    const byService = entries.toSorted((a, b) => Number(a.key > b.key) - Number(a.key < b.key))
    for (const entry of byService) {
      const { key: service, pid, value } = entry
      const announced = this.#services.get(service) ?? {
        owners: new Map(),
        routes: new Map(),
        queues: new Map(),
        lacking: new Map(),
      }
      this.#services.set(service, announced)
      announced.owners.set(pid, entry)
      for (const text of value) this.#routeOf(service, announced, text).owners.set(pid, entry)
    }
    for (const [service, announced] of this.#services) this.#settleQueues(service, announced)
  }

  /** Returns the matching routes, most specific first, with ties ordered by service name. */
  find(subject: string): readonly Route[] {
    return this.#matching.match(subject)
  }

  /** Returns the keys of the queues that each get a pattern's events, if its handlers name any. */
  queuesOf(service: string, pattern: string): readonly string[] | undefined {
    return this.#services.get(service)?.queues.get(pattern)
  }

  /** Returns the service that gets a queue's events by pattern, although others may share it. */
  firstInQueue(key: string): string | undefined {
    return this.#firstInQueue.get(key)
  }

  /** Returns whether another service is in a queue too. */
  isShared(service: string, key: string): boolean {
    return [...this.#services].some(([name, { routes }]) => name !== service && routes.has(key))
  }

  /** @param pattern a pattern or a queue's key, or undefined for all instances */
  ownersOf(service: string, pattern: string | undefined): Route['owners'] | undefined {
    const announced = this.#services.get(service)
    return (pattern === undefined ? announced : announced?.routes.get(pattern))?.owners
  }

  /**
   * Returns the instances that lack a pattern or a queue's key, as in a rolling deploy; undefined
   * if none does.
   */
  lacking(service: string, pattern: string): ReadonlySet<Pid> | undefined {
    const announced = this.#services.get(service)
    const having = this.ownersOf(service, pattern)
    if (announced === undefined || announced.owners.size === having?.size) return undefined
    const pids =
      announced.lacking.get(pattern) ??
      new Set([...announced.owners.keys()].filter((pid) => having?.has(pid) !== true))
    announced.lacking.set(pattern, pids)
    return pids
  }

  #routeOf(service: string, { routes, queues }: Announced, text: string): Route {
    const [mark, pattern] = [text[0], text.slice(1)]
    const known = routes.get(pattern)
    if (known !== undefined) return known
    const isEvent = mark !== MARKS.message
    const route = { service, pattern, isEvent, fanOut: mark === MARKS.fanOut, owners: new Map() }
    routes.set(pattern, route)
    if (mark === MARKS.queue) {
      const handled = pattern.slice(QUEUE_HASH_LENGTH)
      queues.set(handled, [...(queues.get(handled) ?? []), pattern])
    } else this.#matching.count(pattern, route, 1)
    return route
  }

  /**
   * Ignores a pattern's queues while some instance handles it without one. That instance may run
   * 0.16.0, which announces no queues, and would then repeat the work of its own queue.
   */
  #settleQueues(service: string, { routes, queues }: Announced): void {
    for (const [pattern, keys] of queues) {
      const members = new Set(keys.flatMap((key) => [...(routes.get(key) as Route).owners.keys()]))
      const handling = [...(routes.get(pattern)?.owners.keys() ?? [])]
      if (handling.some((pid) => !members.has(pid))) queues.delete(pattern)
      else if (handling.length > 0)
        for (const key of keys) this.#firstInQueue.set(key, this.#firstInQueue.get(key) ?? service)
    }
  }
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string')
}
