/** What an instance of `joinCluster` knows of the members beyond its links. */
import type { BehaviorSubject } from 'rxjs'
import { remember } from '../base/remember.ts'
import { PORT_MAX, parseHostEndpoint } from '../model/endpoint.ts'
import type { Peer } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'

/** Former members are remembered too, so this is several times the size of a large cluster. */
export const REMEMBERED_MEMBERS_MAX = 1_024

/** An address that DNS, the seeds or a member lists, and that has no peer. */
export interface MissingMember {
  readonly endpoint: string
  readonly pid: Pid | undefined
  /** Why the last attempt to reach the address failed, if an attempt has ended. */
  readonly reason: string | undefined
  readonly isRefusing: boolean
  readonly ageMs: number
}

/** The look-ups of the option `dns`, while they keep failing. */
export interface LookUpFailure {
  readonly name: string
  readonly reason: string
  readonly advice: string
  /** Whether no name server has answered. Otherwise the name has no records. */
  readonly isUnanswered: boolean
  readonly ageMs: number
}

export interface InstanceView {
  readonly hosts: Hosts
  missing(): readonly MissingMember[]
  lookUp(): LookUpFailure | undefined
  /** The addresses of `missing`, and those that have been silent since the start, in order. */
  readonly unreached: BehaviorSubject<readonly string[]>
}

/** The hosts of instances whose pids are hashes, and so tell an operator nothing. */
export class Hosts {
  readonly #places = new Map<Pid, { readonly host: string; readonly port: number }>()

  /** @param name the host name that the process has given, if any */
  add({ pid, endpoint }: Peer, name: string | undefined): void {
    const place = pid > PORT_MAX ? parseHostEndpoint(endpoint) : undefined
    if (place === undefined) return
    const host = name || (this.#places.get(pid)?.host ?? place.host)
    remember(this.#places, pid, { ...place, host }, REMEMBERED_MEMBERS_MAX)
  }

  /** Notes the host of an instance that has no port. */
  name(pid: Pid, host: string): void {
    if (pid > PORT_MAX) remember(this.#places, pid, { host, port: 0 }, REMEMBERED_MEMBERS_MAX)
  }

  /** Returns the host of each pid, with the port if that host has had instances on several. */
  names(): Map<Pid, string> {
    const places = [...this.#places.values()]
    const ports = new Map(places.map(({ host, port }) => [host, port]))
    const shared = new Set(places.map(({ host, port }) => ports.get(host) !== port && host))
    const names = new Map<Pid, string>()
    for (const [pid, { host, port }] of this.#places) {
      names.set(pid, shared.has(host) ? `${host}:${port}` : host)
    }
    return names
  }
}
