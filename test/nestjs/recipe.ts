/** The client of the recipe, in each state that changes the route of its events. */
import { promisify } from 'node:util'
import { type ClusterNode, type Frame, type Transport, memoryTransport, openNode } from 'rx-cluster'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { lastValueFrom } from 'rxjs'
import { expect, vi } from 'vitest'

export const STATES = ['fresh', 'after a burst', 'beside a silent instance'] as const
export type State = (typeof STATES)[number]

const BURST = 1_000
const BATCH_OF_EVENTS = '"data":["{'
const eventually = (check: () => void) => vi.waitFor(check, { timeout: 50_000, interval: 20 })

/** Once `isMuted`, its connections stay open and carry nothing, as those of a frozen process. */
function tapped(inner: Transport, tap: { isMuted: boolean; hasSeenBatch: boolean }): Transport {
  function passes(frame: Frame) {
    tap.hasSeenBatch ||= Buffer.concat(frame).includes(BATCH_OF_EVENTS)
    return !tap.isMuted
  }
  function through<T extends object>(end: T): T {
    function get(_: T, name: string) {
      const method = Reflect.get(end, name) as ((...args: unknown[]) => unknown) | undefined
      if (name !== 'send' && name !== 'frame') return method?.bind(end)
      return (...args: unknown[]) => passes(args.at(-1) as Frame) && method!.apply(end, args)
    }
    return new Proxy(end, { get })
  }
  return {
    name: inner.name,
    bind: (endpoint, options, handler) => through(inner.bind(endpoint, options, through(handler))),
    connect: (endpoint, options, handler) => through(inner.connect(endpoint, options, through(handler))),
  }
}

/** Nodes 0 to 2 are for the test, and the client is on node 0. Node 3 has served `pattern` before. */
export async function recipeCluster(state: State, service: string, pattern: string) {
  const transport = memoryTransport({ microtask: queueMicrotask })
  const peers = [0, 1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://recipe-${pid}` }))
  const tap = { isMuted: false, hasSeenBatch: false }
  const nodes: ClusterNode[] = peers.map(({ pid }) =>
    openNode({ peers }, pid, { transport: pid === 3 ? tapped(transport, tap) : transport }),
  )
  const node = nodes[0]!
  const client = new ClusterClient({ node, decoupled: true })
  const close = () => Promise.all(nodes.map((one) => one.close()))
  if (state === 'fresh') return { nodes, client, close }

  const server = new ClusterServer({ node: nodes[3]!, service })
  server.addHandler(pattern, async () => {}, true)
  await promisify(server.listen).call(server)
  const counts = () => node.stats().calls?.find((call) => call.name === `${service}/${pattern}`)
  let sent = 0
  async function emit(count: number) {
    await Promise.all(Array.from({ length: count }, () => lastValueFrom(client.emit(pattern, sent++))))
    await eventually(() => expect(counts()).toMatchObject({ succeeded: sent }))
  }
  if (state === 'after a burst') {
    // Events share their calls only once they have proved to be quick.
    while (!tap.hasSeenBatch) await emit(BURST)
    await server.close()
    // Until the client has heard of the close, it sends events there, which then move and arrive late.
    await eventually(() => expect(node.stats().flow?.presences).toBe(0))
  } else {
    await emit(1)
    tap.isMuted = true
    client.emit(pattern, 'for the silent instance')
    await eventually(() => expect(counts()).toMatchObject({ waiting: 1 }))
  }
  return { nodes, client, close }
}
