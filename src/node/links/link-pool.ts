/** The links of a transport, shared by the nodes of a process: one per address and expected pid. */
import type { SpareConnection } from './borrowed-connection.ts'
import { LinkDriver, type LinkTarget } from './link-driver.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { EMPTY_LIST, append } from '../../common/base/list.ts'
import { type HardeningSettings, hardeningOf } from '../../common/model/hardening.ts'
import type { OutboundSession } from '../protocol/session/outbound-session.ts'
import type { Transport } from '../../common/ports/transport.ts'
import { formerBudget } from '../../common/compat/node.ts'
import type { Limits } from '../../common/model/limits.ts'

/** Up to this many new links are opened without counting the free file descriptors. */
const LINKS_UNCHECKED_MAX = 3

const pools = new WeakMap<Transport, LinkPool>()

/** Shares links between nodes, so that sockets grow with the addresses, not with pairs of nodes. */
export class LinkPool {
  readonly #transport: Transport
  /** The links by endpoint. Nearly every endpoint has only one. */
  readonly #drivers = new Map<string, LinkDriver[]>()
  readonly #lagObservers = new Set<(lagMs: number) => void>()
  #lagReportedAtMs = -Infinity
  #spare: SpareConnection | undefined
  /** The one callback through which all links report a stall of the process. */
  readonly #onLag = (lagMs: number, environment: Environment): void =>
    this.#emitLag(lagMs, environment)

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Returns the pool of a transport. */
  static of(transport: Transport): LinkPool {
    let pool = pools.get(transport)
    if (pool === undefined) {
      pool = new LinkPool(transport)
      pools.set(transport, pool)
    }
    return pool
  }

  /** Calls `notify` after each stall of the process, until the returned function is called. */
  observeLag(notify: (lagMs: number) => void): () => void {
    this.#lagObservers.add(notify)
    return () => this.#lagObservers.delete(notify)
  }

  /**
   * Returns an error if new links would need more file descriptors than are free.
   *
   * @param endpoints the addresses of the links; an address that has a link needs no descriptor
   * @param channels the channels that may connect to each address, beside the main link
   */
  descriptorShortage(
    endpoints: Iterable<string>,
    node: HardeningSettings & Pick<Limits, 'connect'>,
    channels: readonly string[] = EMPTY_LIST,
  ): ClusterError | undefined {
    if (node.connect === 'lazy') return undefined
    let links = 0
    for (const endpoint of endpoints) {
      const drivers = this.#drivers.get(endpoint)
      if (drivers === undefined) links++
      for (const name of channels) {
        if (drivers?.some(({ channel }) => channel === name) !== true) links++
      }
    }
    if (links <= LINKS_UNCHECKED_MAX) return undefined
    const budget =
      this.#transport.descriptorBudget?.(links, hardeningOf(node) !== undefined) ??
      formerBudget(this.#transport, links)
    if (budget === undefined || budget.needed <= budget.available) return undefined
    const { needed, available, limit } = budget
    const message =
      `${links} new links need ${needed} file descriptors, but only ${available} of ` +
      `${limit} are free: raise the limit (ulimit -n), or spread the nodes over more ` +
      'processes'
    return new ClusterError('DESCRIPTORS_EXHAUSTED', message)
  }

  /**
   * Runs `open`. If that attaches a main link to the spare's endpoint, the link uses the spare
   * connection instead of dialling.
   */
  withSpare<T>(spare: SpareConnection, open: () => T): T {
    this.#spare = spare
    try {
      return open()
    } finally {
      this.#spare = undefined
    }
  }

  /** Adds a session to the link to an address. The first session opens the link. */
  attach(environment: Environment, target: LinkTarget, session: OutboundSession): LinkDriver {
    const { pid } = session.localNode
    const drivers = this.#drivers.get(target.endpoint) ?? EMPTY_LIST
    // A peer admits one session per pid and connection: two nodes of one pid need a link each.
    let driver = drivers.find((one) => one.matches(target) && !one.hasLocal(pid))
    if (driver === undefined) {
      driver = new LinkDriver(environment, this.#transport, target, this.#onLag)
      this.#drivers.set(target.endpoint, append(drivers, driver))
    }
    const isSpareFor = target.channel === undefined && target.endpoint === this.#spare?.endpoint
    driver.add(session, isSpareFor ? this.#spare : undefined)
    return driver
  }

  /** Removes a session from its link, and closes the link after the last session. */
  detach(driver: LinkDriver, session: OutboundSession, migrates: boolean): void {
    driver.remove(session, migrates)
    if (!driver.isIdle) return
    driver.close()
    const others = (this.#drivers.get(driver.endpoint) ?? []).filter((one) => one !== driver)
    if (others.length > 0) this.#drivers.set(driver.endpoint, others)
    else this.#drivers.delete(driver.endpoint)
  }

  /** Reports a stall once, although every link of the process notices it. */
  #emitLag(lagMs: number, { monotonicMs }: Environment): void {
    const nowMs = monotonicMs()
    if (nowMs - this.#lagReportedAtMs < lagMs) return
    this.#lagReportedAtMs = nowMs
    for (const notify of [...this.#lagObservers]) notify(lagMs)
  }
}
