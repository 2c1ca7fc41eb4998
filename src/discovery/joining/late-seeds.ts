/** Corrects the address that a node has guessed, because the names of its seeds did not resolve yet. */
import { type Observable, catchError, of } from 'rxjs'
import type { ClusterError } from '../../common/model/cluster-error.ts'
import { formatEndpoint, parseHostEndpoint } from '../../common/model/endpoint.ts'
import { internalsOf } from '../../node/node-internals.ts'
import { SourceReports } from '../source-reports.ts'
import type { Failure, SearchParts } from './introductions.ts'

/** Handshakes take seconds on a machine that starts many processes at once. */
const CALL_BACK_MS = 10_000

/** An address stays once a member on another host has connected to it. */
export class LateSeeds {
  readonly #parts: SearchParts
  readonly #reports: SourceReports
  /** Since when the node has had members on other hosts. */
  #metMs = Infinity
  #wasCalled = false

  constructor(parts: SearchParts) {
    this.#parts = parts
    this.#reports = new SourceReports(internalsOf(parts.node).peers.discovering)
  }

  /** Emits once the node is at its best address. @param failures those of the seeds in this round */
  follow(failures: readonly Failure[]): Observable<unknown> {
    const { node, place, settings, roster, environment } = this.#parts
    const nowMs = environment.monotonicMs()
    const remote = roster.members.filter(
      ({ endpoint }) => parseHostEndpoint(endpoint)?.host !== place.endpoint.host,
    )
    this.#wasCalled ||= remote.some(({ pid }) => internalsOf(node).hasCalled(pid))
    this.#metMs = remote.length === 0 ? Infinity : Math.min(this.#metMs, nowMs)
    const isUnreached = nowMs - this.#metMs >= CALL_BACK_MS
    const mayBeCalled = this.#wasCalled || (remote.length > 0 && !isUnreached)
    if (mayBeCalled || settings.dns !== undefined) return of(false)
    // Further look-ups would pile up at a silent name server.
    const results = new Map(failures.map(({ endpoint, type }) => [endpoint, type]))
    const seeds = settings.seeds.filter((seed) => results.get(formatEndpoint(seed)) !== 'silent')
    return place
      .follow(seeds, isUnreached)
      .pipe(catchError((error: ClusterError) => of(this.#reports.failed(error))))
  }
}
