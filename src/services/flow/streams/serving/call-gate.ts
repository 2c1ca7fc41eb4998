/**
 * Decides whether a call that a provider has accepted may start.
 *
 * A handler often reads a retained value and writes it back. After a stall or an outage, that value
 * may be out of date, so the steps in `catch-up/` close this gate until they have fetched it anew.
 * A held call keeps its place in `Starts`, which asks the gate again at each `release`.
 *
 *     a call is held while       until                                       opened by
 *     its caller is in doubt     the caller confirms the association         `Directory`
 *     the node is behind         the node has caught up after its own stall  `WakeUp`
 *     new calls are paused       a fetch from a returning peer ends          `PeerRejoin`
 *     its caller is returning    `welcome`, or an `EarlyRule` lets it start  `PeerRejoin`
 *
 * The first row applies to every call. The others apply only to the calls of offered services.
 */
import { Observable } from 'rxjs'
import type { Association } from '../../association/association.ts'
import type { Mesh } from '../../association/mesh.ts'
import type { Directory } from '../../directory/directory.ts'
import type { Service } from './service.ts'

/** What the gate needs to know of a call. */
export interface GatedCall {
  readonly association: Association
  readonly service: Service
  readonly id: number
  readonly arrivedMs: number
  /** Whether the call is a request to this node's own pid, and so was not routed by an offer. */
  readonly isToPid: boolean
}

/** Returns whether a call of a returning peer may start before that peer is welcomed. */
export type EarlyRule = (service: string, id: number) => boolean

/** The gate of all services of one node. */
export class CallGate {
  /** Starts the held calls that may start now. */
  readonly release: () => void
  readonly #mesh: Mesh
  readonly #directory: Directory
  /** The wire names of the library's own services, which a catch-up needs and so does not hold. */
  readonly #lasting: ReadonlySet<string>
  readonly #earlyRules = new WeakMap<Association, EarlyRule | undefined>()
  #isBehind = false
  /**
   * When the current pause began. Calls that have arrived since then wait. Infinity without one.
   */
  #pausedMs = Infinity

  constructor(mesh: Mesh, directory: Directory, lasting: ReadonlySet<string>, release: () => void) {
    this.#mesh = mesh
    this.#directory = directory
    this.#lasting = lasting
    this.release = release
    directory.answers.subscribe(release)
  }

  /** Returns whether a call must go on waiting. */
  holds({ association, service, id, arrivedMs, isToPid }: GatedCall, nowMs: number): boolean {
    this.#mesh.noticeStall(nowMs)
    if (this.#directory.isInDoubt(association)) return true
    const isBehind = this.#isBehind || arrivedMs >= this.#pausedMs
    if (!isBehind && !association.isReturning) return false
    const name = service.id.wire
    if (!service.offer || isToPid || this.#lasting.has(name)) return false
    return isBehind || this.earlyRuleOf(association)?.(name, id) !== true
  }

  /** Holds the calls of all peers while this node catches up, or lets them start again. */
  setBehind(isBehind: boolean): void {
    this.#isBehind = isBehind
    if (!isBehind) this.release()
  }

  /** Holds the calls that arrive while this is subscribed. It takes one subscriber at a time. */
  readonly pause = new Observable<never>(() => {
    this.#pausedMs = this.#mesh.environment.monotonicMs()
    return () => {
      this.#pausedMs = Infinity
      this.release()
    }
  })

  /** Holds the calls of a peer that was lost or silent, until `welcome`. */
  holdReturning(association: Association): void {
    association.isReturning = true
  }

  /** Lets the calls of a returning peer start. */
  welcome(association: Association): void {
    association.isReturning = false
    this.release()
  }

  earlyRuleOf(association: Association): EarlyRule | undefined {
    return this.#earlyRules.get(association)
  }

  /** Sets or removes the rule for a returning peer. It is asked for each held call of that peer. */
  setEarlyRule(association: Association, rule: EarlyRule | undefined): void {
    this.#earlyRules.set(association, rule)
  }
}
