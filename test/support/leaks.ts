/**
 * Fails a simulation that ends with a byte, slot or turn counter which nothing accounts for, or with a broken feed.
 * It also fails one in which an inbox, a dispatcher, a session, the waiting calls or a paced lane break an invariant.
 */
import { findFlow } from '../../src/services/flow/flow.ts'
import { violationsOf } from '../../src/services/flow/retained/retained-topics.ts'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import type { NodeLoopback } from '../../src/node/sending/node-loopback.ts'
import { servicesOf } from '../../src/common/ports/node-services.ts'
import { PacedLane } from '../../src/raft/replication/members/paced-lane.ts'
import type { SimWorld } from '../../src/testing/simulation/sim-world.ts'
import { brokenEquationsOf, wrongCountsOf } from '../node/protocol/session-equations.ts'

/** Test files that share a process run the setup again. */
const CHECKED = Symbol.for('rx-cluster tests: leaks are checked')
/** One node is checked after this many events. A prime, so that no periodic event always comes last. */
const EVENTS_PER_CHECK = Number(process.env['EVENTS_PER_CHECK'] ?? 61)
/** A session with more entries is checked only at the end: adding them up would outweigh the events. */
const SUMMED_MAX = 256

function partsOf(node: ClusterNode) {
  const { channels, flow, calls } = node.stats()
  const services = servicesOf(node)!
  const mailboxes = [node, ...[...(channels?.keys() ?? [])].map((name) => services.channel(name))]
  return {
    loopbacks: mailboxes.map(({ outbox }) => services.loopbackOf(outbox) as NodeLoopback),
    // Looking for the flow would create it.
    flow: flow === undefined && calls === undefined ? undefined : findFlow(node),
  }
}

function* idleCountersOf(node: ClusterNode): Iterable<readonly [string, number]> {
  const { loopbacks, flow } = partsOf(node)
  for (const { idleBytes } of loopbacks) yield ['bytes sent to itself', idleBytes]
  if (flow === undefined) return
  for (const text of violationsOf(flow)) yield [text, 1]
  for (const part of [...flow.mesh.features, ...flow.mesh.associations]) yield* part.idleCounters?.() ?? []
}

function checkInvariants(node: ClusterNode, entriesMax = Infinity): void {
  const { loopbacks, flow } = partsOf(node)
  const parts = {
    'an inbox': loopbacks.map(({ ends }) => ends.inbox),
    'a dispatcher': loopbacks.map(({ ends }) => ends.dispatcher),
    'a session': loopbacks
      .flatMap(({ ends }) => [...ends.dispatcher.outboxes.values()])
      .filter(({ inFlight }) => inFlight <= entriesMax)
      .map((outbox) => outbox.inspect())
      .map(({ session, hasLink }) => ({
        violations: () => (hasLink ? brokenEquationsOf(session) : wrongCountsOf(session)),
      })),
    'the waiting calls': flow === undefined ? [] : [flow.providers],
  }
  for (const [name, all] of Object.entries(parts))
    for (const part of all) check(`${name} of node ${node.pid}`, part)
}

function check(name: string, part: { violations(): Iterable<string> }): void {
  const broken = [...part.violations()]
  if (broken.length > 0) throw new Error(`an invariant of ${name} is broken: ${broken.join('; ')}`)
}

/** No handle leads to a paced lane. @returns a function that checks the lane that has sent last */
function watchLanes(): () => void {
  const { send } = PacedLane.prototype
  const latest: PacedLane[] = []
  PacedLane.prototype.send = function (...args) {
    latest[0] = this
    send.apply(this, args)
  }
  return () => latest.splice(0).forEach((lane) => check('a paced lane', lane))
}

/** Adds the check to every world. It lets no time pass, so it cannot change a run. */
export function checkLeaksOf({ prototype }: typeof SimWorld): void {
  if (CHECKED in prototype) return
  const conclude = Reflect.get(prototype, 'conclude') as () => void
  const checkEvent = Reflect.get(prototype, 'checkEvent') as () => void
  const checkLane = watchLanes()
  const events = new WeakMap<SimWorld, number>()
  Object.assign(prototype, {
    [CHECKED]: true,
    checkEvent(this: SimWorld) {
      checkEvent.call(this)
      const count = (events.get(this) ?? 0) + 1
      events.set(this, count)
      if (count % EVENTS_PER_CHECK !== 0) return
      checkLane()
      const instance = this.cluster.instances.get(this.pids[(count / EVENTS_PER_CHECK) % this.pids.length]!)
      if (instance !== undefined) checkInvariants(instance.node, SUMMED_MAX)
    },
    conclude(this: SimWorld) {
      conclude.call(this)
      for (const { node } of this.cluster.instances.values()) checkInvariants(node)
      const leaks = [...this.cluster.instances].flatMap(([pid, { node }]) =>
        [...idleCountersOf(node)]
          .filter(([, count]) => count !== 0)
          .map(([name, count]) => `node ${pid}, ${name}: ${count}`),
      )
      if (leaks.length > 0)
        throw new Error(`counters of idle parts are not zero: ${leaks.join('; ')}`)
    },
  })
}
