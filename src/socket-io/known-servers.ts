/** Tracks the adapters that a request must wait for. */
import type { ServerId } from 'socket.io-adapter'
import type { Pid } from '../common/model/pid.ts'

/** The heartbeats that an adapter may miss before it is forgotten, in case its goodbye was lost. */
const SILENT_BEATS_MAX = 2

interface Known {
  readonly pid: Pid
  silentBeats: number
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

  heard(nsp: string, uid: ServerId, pid: Pid): void {
    const servers = this.#namespaces.get(nsp) ?? new Map<ServerId, Known>()
    this.#namespaces.set(nsp, servers.set(uid, { pid, silentBeats: 0 }))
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
