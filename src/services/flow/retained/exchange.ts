/** Asks other nodes for the entries of any number of patterns that this node may lack. */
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
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Mesh } from '../association/mesh.ts'
import { tryDecode } from '../association/packet.ts'
import { type Entry, entryOf } from './entry.ts'
import { type Fetched, type Question, entriesOfAll, sumsOf } from './fetch.ts'

/** A node that sends nothing for this long is asked again later, and no longer holds up listeners. */
const SILENCE_MS = 5_000
/** The bytes that a question needs besides its patterns: the topic's name, and 64 checksums. */
const QUESTION_BYTES = 1_024
/** The questions that a node of 0.5.0 gets at a time, which is as many as it asks itself. */
const QUESTIONS_MAX = 32

/** What an exchange needs of its topic. */
export interface ExchangeHost {
  readonly name: string
  entriesOf(pattern: string): readonly Entry[]
  fetch(pid: Pid, question: Question): Observable<Fetched>
}

/** One stream per peer, unless the patterns exceed a message, or the peer runs 0.5.0. */
export class Exchange {
  /** The own entries that the questions describe, and that the answers may therefore leave out. */
  readonly described = new Set<Entry>()
  readonly #host: ExchangeHost
  readonly #mesh: Mesh
  readonly #patterns: readonly string[]
  readonly #onEntry: (entry: Entry) => void
  /** The questions by their patterns, so that all peers share the checksums. */
  readonly #questions = new Map<string, Question>()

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

  /** Emits the head of the peer's first answer, once the peer has answered for all patterns. */
  ask(pid: Pid): Observable<Fetched> {
    const { limits } = this.#mesh.peers.get(pid) ?? this.#mesh
    const [first = [], ...others] = batchesOf(
      this.#patterns,
      limits.maxMessageBytes - QUESTION_BYTES,
    )
    return this.#fetch(pid, first).pipe(
      concatMap((head) => {
        const takesBatches = head[4] !== undefined
        return from(takesBatches ? others : this.#patterns.slice(1).map((one) => [one])).pipe(
          mergeMap((patterns) => this.#fetch(pid, patterns), QUESTIONS_MAX),
          tap(([, incarnation]) => {
            if (incarnation !== head[1])
              throw new ClusterError('PEER_DOWN', `peer ${pid} restarted`)
          }),
          ignoreElements(),
          endWith(head),
        )
      }),
    )
  }

  /** Emits the head of one answer, when that answer has ended. */
  #fetch(pid: Pid, patterns: readonly string[]): Observable<Fetched> {
    let head: Fetched | undefined
    return defer(() => this.#host.fetch(pid, this.#questionOf(patterns))).pipe(
      timeout({ each: SILENCE_MS, scheduler: this.#mesh.environment.scheduler }),
      map((value) => {
        if (head !== undefined) this.#read(pid, value)
        return (head ??= value)
      }),
      last(),
    )
  }

  #questionOf(patterns: readonly string[]): Question {
    const key = patterns.join(' ')
    const known = this.#questions.get(key)
    if (known !== undefined) return known
    const own = entriesOfAll(this.#host, patterns)
    for (const entry of own) this.described.add(entry)
    const start = [this.#host.name, patterns[0] as string, sumsOf(own)] as const
    const question: Question = patterns.length > 1 ? [...start, patterns.slice(1).join(' ')] : start
    this.#questions.set(key, question)
    return question
  }

  #read(sender: Pid, [pid, incarnation, ageMs, memory]: Fetched): void {
    const { codec, pace } = this.#mesh
    const cell = memory && { memory, start: 0, end: memory.length }
    const fields = tryDecode(codec, cell, false)
    const entry =
      cell && Array.isArray(fields)
        ? entryOf({ pid, incarnation }, fields, cell, pace.nowMs - ageMs)
        : undefined
    if (entry !== undefined && entry.stamp > 0) this.#onEntry(entry)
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
