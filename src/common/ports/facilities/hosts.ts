/** Remembers on which host each instance of `joinCluster` runs, for messages and dashboards. */
import { remember } from '../../base/remember.ts'
import { PORT_MAX, parseHostEndpoint } from '../../model/endpoint.ts'
import type { Peer } from '../../model/peer.ts'
import type { Pid } from '../../model/pid.ts'

/**
 * The most members to remember. It is several times the size of a large cluster, because former
 * members are included.
 */
export const REMEMBERED_MEMBERS_MAX = 1_024

/**
 * Maps pids to host names, because a hashed or random pid means nothing to an operator. Pids up to
 * `PORT_MAX` are left out.
 */
export class Hosts {
  readonly #places = new Map<Pid, { readonly host: string; readonly suffix: string }>()

  /**
   * Records the host and port of an instance.
   * @param name the host name that the process has reported, if any
   */
  add({ pid, endpoint }: Peer, name: string | undefined): void {
    const place = pid > PORT_MAX ? parseHostEndpoint(endpoint) : undefined
    if (place === undefined) return
    const host = name || (this.#places.get(pid)?.host ?? place.host)
    remember(this.#places, pid, { host, suffix: `:${place.port}` }, REMEMBERED_MEMBERS_MAX)
  }

  /**
   * Records the host of an instance that has no port. The last digits of its pid are shown instead
   * of a port.
   */
  name(pid: Pid, host: string): void {
    const suffix = `#${String(pid).slice(-4)}`
    if (pid > PORT_MAX) remember(this.#places, pid, { host, suffix }, REMEMBERED_MEMBERS_MAX)
  }

  /**
   * Returns a display name for each pid: its host, plus its port if that host has had instances on
   * several ports.
   */
  names(): Map<Pid, string> {
    const places = [...this.#places.values()]
    const last = new Map(places.map(({ host, suffix }) => [host, suffix]))
    const shared = new Set(places.map(({ host, suffix }) => last.get(host) !== suffix && host))
    const names = new Map<Pid, string>()
    for (const [pid, { host, suffix }] of this.#places) {
      names.set(pid, shared.has(host) ? host + suffix : host)
    }
    return names
  }
}
