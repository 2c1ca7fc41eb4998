/**
 * For a node with `connect: 'lazy'`, opens sessions at first use, and closes them when idle.
 *
 * A peer has an outbox in every pipeline or in none. A session ends only when all its envelopes are
 * settled, and the next session has a higher epoch, so no envelope is lost in between.
 */
import type { Unsubscribable } from 'rxjs'
import { IDLE_MS } from '../../common/model/limits.ts'
import type { Peer, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { IdlePeers } from '../sending/idle-peers.ts'
import type { ChannelPipeline } from './channel-pipeline.ts'
import type { Pipeline, SharedParts } from './pipeline.ts'

/**
 * The number of consecutive checks without traffic after which a session is closed. Together they
 * take `idleMs`.
 */
const QUIET_SWEEPS = 4

interface Pipelines {
  readonly main: Pipeline
  readonly open: ReadonlyMap<string, ChannelPipeline>
}

/** Opens and closes a lazy node's sessions. Its single timer runs only while a session is open. */
export class LazyPeers implements IdlePeers {
  members = new Map<Pid, Peer>()
  /**
   * Returns whether the `rx/flow` channel still needs a peer, for example for a stream or topic.
   */
  isNeeded: ((pid: Pid) => boolean) | undefined
  readonly #shared: SharedParts
  readonly #pipelines: Pipelines
  readonly #held = new Map<object, readonly Pid[]>()
  #seen = new Map<Pid, { readonly traffic: number; readonly quietSweeps: number }>()
  #timer: Unsubscribable | undefined
  #isClosed = false

  constructor(shared: SharedParts, pipelines: Pipelines) {
    this.#shared = shared
    this.#pipelines = pipelines
  }

  /** Replaces the members. @returns the pids that were removed */
  setMembers(peers: Peers): readonly Pid[] {
    const former = [...this.members.keys()].filter((pid) => !peers.has(pid))
    this.members = new Map(peers)
    return former
  }

  wake(pid: Pid): void {
    const { main, open } = this.#pipelines
    const peer = main.dispatcher.outboxes.has(pid) ? undefined : this.members.get(pid)
    if (peer === undefined || this.#isClosed) return
    this.#schedule()
    // Open the main link last, because its events may run application code.
    for (const { dispatcher } of [...open.values(), main]) dispatcher.open(peer)
    for (const channel of open.values()) channel.follow(pid)
  }

  /** Keeps these peers connected for `owner`, replacing the list from its previous call. */
  hold(owner: object, pids: readonly Pid[]): void {
    if (pids.length === 0) this.#held.delete(owner)
    else this.#held.set(owner, pids)
    this.wakeHeld()
  }

  wakeHeld(): void {
    for (const pid of [...this.#held.values()].flat()) this.wake(pid)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.unsubscribe()
  }

  #schedule(): void {
    const { environment, config } = this.#shared
    const everyMs = (config.idleMs ?? IDLE_MS) / QUIET_SWEEPS
    this.#timer ??= environment.scheduler.schedule(() => this.#sweep(), everyMs)
  }

  #sweep(): void {
    const { main, open } = this.#pipelines
    const before = this.#seen
    this.#timer = undefined
    this.#seen = new Map()
    for (const [pid, { peer }] of main.dispatcher.outboxes) {
      if (peer.occasional || this.#isClosed) continue
      const stats = main.dispatcher.statsOf(pid)
      let traffic = stats.sent + stats.received
      for (const { dispatcher } of open.values()) {
        const { sent, received } = dispatcher.statsOf(pid)
        traffic += sent + received
      }
      const last = before.get(pid)
      const quietSweeps = !this.isInUse(pid) && last?.traffic === traffic ? last.quietSweeps + 1 : 0
      if (quietSweeps < QUIET_SWEEPS) this.#seen.set(pid, { traffic, quietSweeps })
      else {
        // Reset the idle count first, because the application may send again in response to the
        // `idle` event.
        before.delete(pid)
        this.#retire(pid)
      }
    }
    if (this.#seen.size > 0 && !this.#isClosed) this.#schedule()
  }

  isInUse(pid: Pid): boolean {
    const { main, open } = this.#pipelines
    const hasEnvelopes = ({ dispatcher }: Pipeline): boolean =>
      (dispatcher.outboxes.get(pid)?.inFlight ?? 0) > 0
    if (this.members.get(pid)?.occasional || [main, ...open.values()].some(hasEnvelopes))
      return true
    if (this.#shared.replyConsumers.awaits(pid) || this.isNeeded?.(pid) === true) return true
    return [...this.#held.values()].some((pids) => pids.includes(pid))
  }

  #retire(pid: Pid): void {
    const { main, open } = this.#pipelines
    for (const { dispatcher, linkStates } of [...open.values(), main]) {
      dispatcher.retire(pid)
      linkStates.set(pid, 'idle')
    }
    for (const channel of open.values()) channel.onChanged?.(pid)
    this.#shared.events.next({ type: 'link', pid, state: 'idle' })
  }
}
