/**
 * The pool of a transport's links, which the nodes of a process share: normally one link per
 * address, expected pid and channel.
 */
import type { SpareConnection } from './borrowed-connection.ts'
import { LinkDriver, type LinkTarget } from './link-driver.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { EMPTY_LIST, append } from '../../common/base/list.ts'
import { type HardeningSettings, hardeningOf } from '../../common/model/hardening.ts'
import type { OutboundSession } from '../protocol/session/outbound-session.ts'
import type { Transport } from '../../common/ports/transport.ts'
import type { Limits } from '../../common/model/limits.ts'

/** The most new links that may be opened without checking for free file descriptors. */
const LINKS_UNCHECKED_MAX = 3

const pools = new WeakMap<Transport, LinkPool>()

/**
 * Shares links between local nodes, so that the socket count grows with the number of addresses,
 * not of node pairs. Over TLS and NATS, each node has its own links.
 */
export class LinkPool {
  readonly #transport: Transport
  /** The links, keyed by endpoint. An endpoint usually has one link for each channel in use. */
  readonly #drivers = new Map<string, LinkDriver[]>()
  readonly #lagObservers = new Set<(lagMs: number) => void>()
  #lagReportedAtMs = -Infinity
  #spare: SpareConnection | undefined
  /** The callback, shared by all links, that reports a stall of the process. */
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
   * @param endpoints the addresses to connect to; existing links are not counted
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
    const budget = this.#transport.descriptorBudget?.(links, hardeningOf(node) !== undefined)
    if (budget === undefined || budget.needed <= budget.available) return undefined
    const { needed, available, limit } = budget
    const message =
      `${links} new links need ${needed} file descriptors, but only ${available} of ` +
      `${limit} are free: raise the limit (ulimit -n), or spread the nodes over more ` +
      'processes'
    return new ClusterError('DESCRIPTORS_EXHAUSTED', message)
  }

  /**
   * Runs `open` with a spare connection available. If `open` creates a main link to the same
   * endpoint, that link takes over the connection instead of dialing.
   */
  withSpare<T>(spare: SpareConnection, open: () => T): T {
    this.#spare = spare
    try {
      return open()
    } finally {
      this.#spare = undefined
    }
  }

  /** Adds a session to the link for its target address, and creates that link if needed. */
  attach(environment: Environment, target: LinkTarget, session: OutboundSession): LinkDriver {
    const { pid } = session.localNode
    const drivers = this.#drivers.get(target.endpoint) ?? EMPTY_LIST
    // Two local nodes with the same pid need separate links, because a peer allows one session per
    // pid on a connection.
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

  /** Reports each stall only once, although every link in the process detects it. */
  #emitLag(lagMs: number, { monotonicMs }: Environment): void {
    const nowMs = monotonicMs()
    if (nowMs - this.#lagReportedAtMs < lagMs) return
    this.#lagReportedAtMs = nowMs
    for (const notify of [...this.#lagObservers]) notify(lagMs)
  }
}
