/**
 * Decides whether a call that a provider has accepted may start.
 *
 * A handler often reads a retained value and writes it back. After a stall or an outage, that value
 * may be out of date, so the steps in `catch-up/` close this gate until they have fetched it again.
 * A held call keeps its place in the queue of `Starts`, which checks the gate again at each
 * `release`.
 *
 *     a call is held while        until                                       opened by
 *     this node has just stalled  the caller confirms the association         `Directory`
 *     this node is catching up    it has caught up after a stall or outage    `WakeUp`
 *     new calls are paused        a fetch from a returning peer ends          `PeerRejoin`
 *     its caller is returning     `welcome`, or an `EarlyRule` lets it start  `PeerRejoin`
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
  /** Whether the call is a request to this node's own pid, as opposed to one routed by `oneOf`. */
  readonly isToPid: boolean
}

/**
 * Returns whether a call from a reconnecting peer may start before `CallGate.welcome` admits that
 * peer.
 */
export type EarlyRule = (service: string, id: number) => boolean

/** Holds back a node's incoming calls while its retained values may be out of date. */
export class CallGate {
  /** Starts the held calls that may start now. */
  readonly release: () => void
  readonly #mesh: Mesh
  readonly #directory: Directory
  /**
   * The wire names of the services whose calls are not held, because nodes need them to catch up on
   * retained topics.
   */
  readonly #lasting: ReadonlySet<string>
  readonly #earlyRules = new WeakMap<Association, EarlyRule | undefined>()
  #isBehind = false
  /**
   * When the current pause began, or Infinity if there is none. Calls that arrived since then wait.
   */
  #pausedMs = Infinity

  constructor(mesh: Mesh, directory: Directory, lasting: ReadonlySet<string>, release: () => void) {
    this.#mesh = mesh
    this.#directory = directory
    this.#lasting = lasting
    this.release = release
    directory.answers.subscribe(release)
  }

  /** Returns whether a call must keep waiting. */
  holds({ association, service, id, arrivedMs, isToPid }: GatedCall, nowMs: number): boolean {
    this.#mesh.noticeStall(nowMs)
    if (this.#directory.isInDoubt(association)) return true
    const isBehind = this.#isBehind || arrivedMs >= this.#pausedMs
    if (!isBehind && !association.isReturning) return false
    const name = service.id.wire
    if (!service.offer || isToPid || this.#lasting.has(name)) return false
    return isBehind || this.earlyRuleOf(association)?.(name, id) !== true
  }

  /**
   * Holds all peers' calls while this node catches up after a stall or an outage (true), or
   * releases them (false).
   */
  setBehind(isBehind: boolean): void {
    this.#isBehind = isBehind
    if (!isBehind) this.release()
  }

  /**
   * Holds newly arriving calls for as long as it is subscribed to. Supports one subscriber at a
   * time.
   */
  readonly pause = new Observable<never>(() => {
    this.#pausedMs = this.#mesh.environment.monotonicMs()
    return () => {
      this.#pausedMs = Infinity
      this.release()
    }
  })

  /** Holds the calls from a peer that was lost or silent, until `welcome` is called. */
  holdReturning(association: Association): void {
    association.isReturning = true
  }

  /** Releases the held calls of a peer that has reconnected. */
  welcome(association: Association): void {
    association.isReturning = false
    this.release()
  }

  earlyRuleOf(association: Association): EarlyRule | undefined {
    return this.#earlyRules.get(association)
  }

  /** Sets or removes the rule that lets some held calls of a reconnecting peer start early. */
  setEarlyRule(association: Association, rule: EarlyRule | undefined): void {
    this.#earlyRules.set(association, rule)
  }
}
