/**
 * Fetches from other nodes the retained entries that this node may lack, for any number of
 * patterns.
 */
import {
  type Observable,
  concatMap,
  defer,
  endWith,
  from,
  ignoreElements,
  last,
  map,
  mergeMap,
  tap,
  timeout,
} from 'rxjs'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Mesh } from '../../association/mesh.ts'
import { tryFieldsOf } from '../../topics/topic-cell.ts'
import { GRACE_MS } from '../../tuning.ts'
import { type Entry, entryOf } from '../history/entry.ts'
import { type Fetched, type FetchRequest, entriesOfAll, fineSumsOf, sumsOf } from './fetch.ts'

/**
 * The inactivity timeout of a fetch. After it, the fetch round continues without that node, and
 * retries it later.
 */
const SILENCE_MS = GRACE_MS
/**
 * The bytes reserved in a request for everything but its patterns: the topic's name, and 64
 * checksums.
 */
const REQUEST_BYTES = 1_024
/** The most concurrent requests to one peer. */
const REQUESTS_MAX = 32

/** What `Exchange` needs from its retained topic. */
export interface ExchangeHost {
  readonly name: string
  entriesOf(pattern: string): readonly Entry[]
  fetch(pid: Pid, request: FetchRequest): Observable<Fetched>
}

/**
 * Fetches some patterns from any number of peers. That takes one stream per peer, or more if the
 * patterns do not fit in one message.
 */
export class Exchange {
  /**
   * The local entries that the requests' checksums cover. Peers may therefore omit them from their
   * answers.
   */
  readonly described = new Set<Entry>()
  readonly #host: ExchangeHost
  readonly #mesh: Mesh
  readonly #patterns: readonly string[]
  readonly #onEntry: (entry: Entry) => void
  /** A cache of the requests, so that their checksums are computed once for all peers. */
  readonly #requests = new Map<string, FetchRequest>()

  constructor(
    host: ExchangeHost,
    mesh: Mesh,
    patterns: readonly string[],
    onEntry: (entry: Entry) => void,
  ) {
    this.#host = host
    this.#mesh = mesh
    this.#patterns = patterns
    this.#onEntry = onEntry
  }

  /**
   * Asks a peer how many entries a fetch would return. A count of 0 means that nothing differs, so
   * no fetch is needed. Any other count is a lower bound.
   */
  count(pid: Pid): Observable<{ readonly head: Fetched; readonly count: number }> {
    const [first = [], ...others] = batchesOf(this.#patterns, this.#roomAt(pid))
    const [name, pattern, sums, more, fineSums] = this.#requestOf(pid, first)
    return defer(() => this.#host.fetch(pid, [name, pattern, sums, more, fineSums, true])).pipe(
      timeout({ each: SILENCE_MS, scheduler: this.#mesh.environment.scheduler }),
      last(),
      map((head) => ({ head, count: Math.max(head[5] ?? 0, others.length === 0 ? 0 : 1) })),
    )
  }

  /**
   * Fetches all patterns from a peer, and calls `onEntry` for each entry. It then emits the head
   * (the first value, with the peer's clock) of the first answer.
   * @param headTimeoutMs how long to wait for that head
   */
  ask(pid: Pid, headTimeoutMs: number = SILENCE_MS): Observable<Fetched> {
    const [first = [], ...others] = batchesOf(this.#patterns, this.#roomAt(pid))
    return this.#fetch(pid, first, headTimeoutMs).pipe(
      concatMap((head) =>
        from(others).pipe(
          mergeMap((patterns) => this.#fetch(pid, patterns), REQUESTS_MAX),
          tap(([, incarnation]) => {
            if (incarnation !== head[1])
              throw new ClusterError('PEER_DOWN', `peer ${pid} restarted`)
          }),
          ignoreElements(),
          endWith(head),
        ),
      ),
    )
  }

  /**
   * Sends one request, and reads the entries of the answer. It then emits the answer's first value,
   * which has the peer's clock.
   */
  #fetch(pid: Pid, patterns: readonly string[], first = SILENCE_MS): Observable<Fetched> {
    let head: Fetched | undefined
    return defer(() => this.#host.fetch(pid, this.#requestOf(pid, patterns))).pipe(
      timeout({ first, each: SILENCE_MS, scheduler: this.#mesh.environment.scheduler }),
      map((value) => {
        if (head !== undefined) this.#read(pid, value)
        return (head ??= value)
      }),
      last(),
    )
  }

  /**
   * Returns how many bytes a request to a peer may use for its patterns and its fine-grained
   * checksums (`fineSums`).
   */
  #roomAt(pid: Pid): number {
    return (this.#mesh.peers.get(pid) ?? this.#mesh).limits.maxMessageBytes - REQUEST_BYTES
  }

  #requestOf(pid: Pid, patterns: readonly string[]): FetchRequest {
    const key = `${this.#roomAt(pid)} ${patterns.join(' ')}`
    const known = this.#requests.get(key)
    if (known !== undefined) return known
    const own = entriesOfAll(this.#host, patterns)
    for (const entry of own) this.described.add(entry)
    const start = [this.#host.name, patterns[0] as string, sumsOf(own)] as const
    const more = patterns.length > 1 ? patterns.slice(1).join(' ') : undefined
    const fineSums = fineSumsOf(own, this.#roomAt(pid) - Buffer.byteLength(key))
    const plain: FetchRequest = more === undefined ? start : [...start, more]
    const request: FetchRequest = fineSums === undefined ? plain : [...start, more, fineSums]
    this.#requests.set(key, request)
    return request
  }

  #read(sender: Pid, [pid, incarnation, ageMs, memory]: Fetched): void {
    const { codec, slicer } = this.#mesh
    const cell = memory && { memory, start: 0, end: memory.length }
    const entry =
      cell &&
      entryOf({ pid, incarnation }, tryFieldsOf(codec, cell, false), cell, slicer.nowMs - ageMs)
    if (entry !== undefined && entry.stamp > 0)
      this.#onEntry(entry.isTombstone ? { ...entry, isFetched: true } : entry)
    else this.#mesh.listen().badMessage(sender, 'a retained message is malformed')
  }
}

function batchesOf(patterns: readonly string[], bytesMax: number): string[][] {
  const batches: string[][] = []
  let room = 0
  for (const pattern of patterns) {
    const bytes = Buffer.byteLength(pattern) + 1
    if (bytes > room) {
      batches.push([])
      room = bytesMax
    }
    batches.at(-1)?.push(pattern)
    room -= bytes
  }
  return batches
}
