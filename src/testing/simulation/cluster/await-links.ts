/** Waits until the links of a simulated cluster are up. */
import type { NodeInstance } from './sim-cluster.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { SimulationError } from '../checks/simulation-error.ts'
import { Subscription } from 'rxjs'
import type { World } from '../world.ts'
import { isUsable } from '../../../common/model/peer.ts'

/** The default timeout of `awaitLinks`. Without faults, all links are up much sooner. */
const LINKS_UP_TIMEOUT_MS = 10_000

/**
 * Lets time pass until every link between running processes is up or idle.
 *
 * @param instances the running processes
 * @param isLossy whether frames may be lost, which selects the advice in the error
 * @throws SimulationError that names a link which is not up within `withinMs`
 */
export function awaitLinks(
  world: World,
  instances: ReadonlyMap<Pid, NodeInstance>,
  isLossy: () => boolean,
  withinMs = LINKS_UP_TIMEOUT_MS,
): void {
  const watch = new LinkWatch(instances)
  try {
    if (world.runUntil(() => watch.allUp(), withinMs)) return
    const [pid, to] = watch.pending ?? []
    const advice = isLossy()
      ? 'frames are being dropped, and each lost handshake frame delays the link by 5 s: wait ' +
        'longer with awaitLinks(120_000), or set connected: true to start dropping frames only ' +
        'after every link is up'
      : 'end the faults that block it, or wait longer'
    const detail = `the link from node ${pid} to node ${to} is not up after ${withinMs} ms: ${advice}`
    throw new SimulationError({ atMs: world.nowMs, check: 'awaitLinks', detail }, world.seed)
  } finally {
    watch.stop()
  }
}

type Direction = readonly [pid: Pid, to: Pid]

/**
 * Tracks whether all links are up (or idle). `allUp` runs after every event, so it usually checks
 * just one pending link. It rescans all links only when no link from the last scan is still
 * pending.
 */
class LinkWatch {
  readonly #instances: ReadonlyMap<Pid, NodeInstance>
  readonly #up = new Map<NodeInstance, Set<Pid>>()
  readonly #subscriptions = new Subscription()
  #pending: Direction[] = []

  constructor(instances: ReadonlyMap<Pid, NodeInstance>) {
    this.#instances = instances
  }

  /** A link that was not up when it was last checked. */
  get pending(): Direction | undefined {
    return this.#pending.at(-1)
  }

  allUp(): boolean {
    for (;;) {
      for (let last = this.pending; last !== undefined; last = this.pending) {
        if (this.#isDown(last)) return false
        this.#pending.pop()
      }
      this.#pending = this.#findDown()
      if (this.#pending.length === 0) return true
    }
  }

  stop(): void {
    this.#subscriptions.unsubscribe()
  }

  #isDown([pid, to]: Direction): boolean {
    const instance = this.#instances.get(pid)
    if (instance === undefined || !this.#instances.has(to)) return false
    return instance.node.peers.value.has(to) && !this.#upLinks(instance).has(to)
  }

  #findDown(): Direction[] {
    const down: Direction[] = []
    for (const [pid, instance] of this.#instances) {
      const up = this.#upLinks(instance)
      for (const to of instance.node.peers.value.keys()) {
        if (this.#instances.has(to) && !up.has(to)) down.push([pid, to])
      }
    }
    return down
  }

  /**
   * Returns the peers to which a node's link is up or idle. The node's events keep the set up to
   * date.
   */
  #upLinks(instance: NodeInstance): ReadonlySet<Pid> {
    const known = this.#up.get(instance)
    if (known !== undefined) return known
    const links = [...instance.node.links.value]
    const up = new Set(links.filter(([, { state }]) => isUsable(state)).map(([pid]) => pid))
    this.#up.set(instance, up)
    this.#subscriptions.add(
      instance.node.events.subscribe((event) => {
        if (event.type !== 'link') return
        if (isUsable(event.state)) up.add(event.pid)
        else up.delete(event.pid)
      }),
    )
    return up
  }
}
