/** Corrects the address that a node has guessed, because the names of its seeds did not resolve yet. */
import { type Observable, catchError, of } from 'rxjs'
import type { ClusterError } from '../../common/model/cluster-error.ts'
import { formatEndpoint, parseHostEndpoint } from '../../common/model/endpoint.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { SourceReports } from '../source-reports.ts'
import type { SearchParts } from './introductions.ts'

/** Handshakes take seconds on a machine that starts many processes at once. */
const CALL_BACK_MS = 10_000

/** An address stays once a member on another host has connected to it. */
export class LateSeeds {
  readonly #parts: SearchParts
  readonly #reports: SourceReports
  /** By seed, whether its last question had a result. More look-ups would pile up at a silent name server. */
  readonly #isPrompt: Map<string, boolean>
  /** Since when the node has had members on other hosts. */
  #metMs = Infinity
  #wasCalled = false

  constructor(parts: SearchParts, reports: SourceReports) {
    this.#parts = parts
    this.#reports = reports
    this.#isPrompt = new Map(parts.settings.seeds.map((seed) => [formatEndpoint(seed), false]))
    parts.introductions.outcomes.subscribe(({ type, endpoint }) => {
      if (this.#isPrompt.has(endpoint)) this.#isPrompt.set(endpoint, type !== 'silent')
    })
  }

  /** Emits once the node is at its best address. */
  follow(): Observable<unknown> {
    const { node, place, settings, roster, environment } = this.#parts
    const nowMs = environment.monotonicMs()
    const remote = roster.members.filter(
      ({ endpoint }) => parseHostEndpoint(endpoint)?.host !== place.endpoint.host,
    )
    this.#wasCalled ||= remote.some(({ pid }) => internalsOf(node).hasCalled(pid))
    this.#metMs = remote.length === 0 ? Infinity : Math.min(this.#metMs, nowMs)
    const seeds = settings.seeds.filter((seed) => this.#isPrompt.get(formatEndpoint(seed)))
    if (this.#wasCalled || seeds.length === 0) return of(false)
    return place
      .follow(seeds, nowMs - this.#metMs >= CALL_BACK_MS)
      .pipe(catchError((error: ClusterError) => of(this.#reports.failed(error, 'move'))))
  }
}
