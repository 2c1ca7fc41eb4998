/**
 * Servers announce their patterns through the presence API. A client that has no `service` option
 * looks them up there.
 */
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
 * The presence that lists patterns, keyed by service. Each pattern is prefixed with one of `MARKS`.
 */
export const PATTERNS: PresenceDefinition<typeof isTexts> = {
  kind: 'presence',
  name: PATTERNS_PRESENCE,
  value: isTexts,
  // As long as the router waits for the first service offers.
  syncTimeoutMs: 1_000,
}
const MARKS = { message: 'm', event: 'e', fanOut: 'a' }
/** Maximum size of the MessagePack header of an entry's array or string. */
const HEADER_BYTES = 3
/** A longer pattern does not fit in an entry, so only a client with `service` reaches it. */
export const PATTERN_BYTES_MAX = 1_000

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
  readonly routes: Map<string, Route>
}

/**
 * Announces a server's patterns while subscribed. Avoids `track`, which costs kilobytes per entry.
 */
export function announce(
  node: ClusterNode,
  { service, fanOut }: { readonly service: string; readonly fanOut?: boolean | undefined },
  handlers: ReadonlyMap<unknown, MessageHandler>,
): Observable<never> {
  const { directory, mesh } = flowOf('ClusterServer', node)
  return new Observable((subscriber) => {
    for (const entry of entriesOf(handlers, fanOut === true ? MARKS.fanOut : MARKS.event)) {
      const cell = mesh.codec.tryEncode(entry, mesh.limits)
      if ('reason' in cell) throw notSent('a list of patterns', cell.reason, cell.detail)
      const value = copyOf(cell)
      const ref = directory.add({ kind: 'presence', name: PATTERNS.name, key: service, value })
      subscriber.add(() => directory.remove(ref))
    }
  })
}

/**
 * Packs patterns into few entries, because other nodes store them. Without patterns, it returns one
 * empty entry.
 */
function entriesOf(handlers: ReadonlyMap<unknown, MessageHandler>, eventMark: string): string[][] {
  let entry: string[] = []
  let entryBytes = HEADER_BYTES
  const entries = [entry]
  for (const [pattern, { isEventHandler }] of handlers) {
    if (!canAnnounce(pattern)) continue
    const text = (isEventHandler ? eventMark : MARKS.message) + pattern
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

  constructor(entries: readonly PresenceEntry<string[]>[]) {
    const byService = entries.toSorted((a, b) => Number(a.key > b.key) - Number(a.key < b.key))
    for (const entry of byService) {
      const { key: service, pid, value } = entry
      const announced = this.#services.get(service) ?? { owners: new Map(), routes: new Map() }
      this.#services.set(service, announced)
      announced.owners.set(pid, entry)
      for (const text of value) this.#routeOf(service, announced, text).owners.set(pid, entry)
    }
  }

  /** Returns the matching routes, most specific first, with ties ordered by service name. */
  find(subject: string): readonly Route[] {
    return this.#matching.match(subject)
  }

  /** @param pattern undefined for all instances */
  ownersOf(service: string, pattern: string | undefined): Route['owners'] | undefined {
    const announced = this.#services.get(service)
    return (pattern === undefined ? announced : announced?.routes.get(pattern))?.owners
  }

  /** Returns the instances that lack a pattern, as in a rolling deploy; undefined if none does. */
  lacking(service: string, pattern: string): ReadonlySet<Pid> | undefined {
    const announced = this.#services.get(service)
    const having = this.ownersOf(service, pattern)
    if (announced === undefined || announced.owners.size === having?.size) return undefined
    return new Set([...announced.owners.keys()].filter((pid) => having?.has(pid) !== true))
  }

  #routeOf(service: string, { routes }: Announced, text: string): Route {
    const [mark, pattern] = [text[0], text.slice(1)]
    const known = routes.get(pattern)
    if (known !== undefined) return known
    const isEvent = mark !== MARKS.message
    const route = { service, pattern, isEvent, fanOut: mark === MARKS.fanOut, owners: new Map() }
    routes.set(pattern, route)
    this.#matching.count(pattern, route, 1)
    return route
  }
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string')
}
