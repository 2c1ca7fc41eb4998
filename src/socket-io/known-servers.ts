/** Tracks the adapters that a request must wait for. */
import type { ServerId } from 'socket.io-adapter'
import type { Pid } from '../common/model/pid.ts'

/** The heartbeats that an adapter may miss before it is forgotten, in case its goodbye was lost. */
const SILENT_BEATS_MAX = 2

interface Known {
  readonly pid: Pid
  silentBeats: number
  /**
   * Whether the adapter's hub is known to understand rosters (lists of adapters). Older releases
   * need one heartbeat per adapter.
   */
  readsRosters: boolean
}

/** The adapters that a hub has discovered from incoming messages, by namespace. */
export class KnownServers {
  readonly #namespaces = new Map<string, Map<ServerId, Known>>()
  readonly #onRemoved: (uid: ServerId, isLost: boolean) => void
  readonly #onBreak: () => void
  /** The nodes whose links have just gone down. */
  readonly #broken = new Set<Pid>()

  constructor(onRemoved: (uid: ServerId, isLost: boolean) => void, onBreak: () => void) {
    this.#onBreak = onBreak
    this.#onRemoved = onRemoved
  }

  get allReadRosters(): boolean {
    for (const servers of this.#namespaces.values())
      for (const { readsRosters } of servers.values()) if (!readsRosters) return false
    return true
  }

  /** Returns the adapters of a namespace, except `uid`. */
  beside(nsp: string, uid: ServerId): ServerId[] {
    return [...(this.#namespaces.get(nsp)?.keys() ?? [])].filter((other) => other !== uid)
  }

  /** Returns the adapters of a namespace whose links have just gone down. */
  brokenIn(nsp: string): ServerId[] {
    if (this.#broken.size === 0) return []
    const servers = [...(this.#namespaces.get(nsp) ?? [])]
    return servers.filter(([, { pid }]) => this.isBroken(pid)).map(([uid]) => uid)
  }

  isBroken(pid: Pid): boolean {
    return this.#broken.has(pid)
  }

  noteBreak(pid: Pid): void {
    this.#broken.add(pid)
    this.#onBreak()
  }

  endBreak(pid: Pid): void {
    this.#broken.delete(pid)
  }

  /**
   * Returns whether a node has an adapter for a namespace, but has sent no roster (adapter list)
   * for it. Older releases never send one.
   */
  hasOlder(nsp: string, pid: Pid): boolean {
    const servers = [...(this.#namespaces.get(nsp)?.values() ?? [])]
    return servers.some((one) => one.pid === pid && !one.readsRosters)
  }

  heard(nsp: string, uid: ServerId, pid: Pid, readsRosters: boolean): void {
    const servers = this.#namespaces.get(nsp) ?? new Map<ServerId, Known>()
    const known = servers.get(uid)
    if (known === undefined) {
      this.#namespaces.set(nsp, servers.set(uid, { pid, silentBeats: 0, readsRosters }))
      return
    }
    known.silentBeats = 0
    known.readsRosters ||= readsRosters
  }

  /**
   * Forgets silent adapters. It counts heartbeats rather than time, so that a local stall does not
   * expire them.
   */
  beat(): void {
    this.forget((known) => ++known.silentBeats > SILENT_BEATS_MAX)
  }

  forget(isLost: (known: Known) => boolean): void {
    for (const [nsp, servers] of this.#namespaces)
      for (const [uid, known] of servers) if (isLost(known)) this.remove(nsp, uid, true)
  }

  remove(nsp: string, uid: ServerId, isLost: boolean): void {
    const servers = this.#namespaces.get(nsp)
    servers?.delete(uid)
    if (servers?.size === 0) this.#namespaces.delete(nsp)
    this.#onRemoved(uid, isLost)
  }
}
