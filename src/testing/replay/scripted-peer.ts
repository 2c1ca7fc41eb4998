/** A scripted peer: a real node that sends what a peer sent in a recording. */
import type { Incarnation, OutgoingEnvelope } from '../../common/model/envelope.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { DEFAULT_LIMITS } from '../../common/model/limits.ts'
import type { MemoryNetwork } from '../../node/transports/memory/memory-network.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Recording } from '../../node/recording/recording.ts'
import type { SimProcess } from '../simulation/cluster/sim-process.ts'
import { presetRandom } from './preset-random.ts'
import { environmentOf } from '../simulation/cluster/run-protocol.ts'
import { memoryTransport } from '../../node/transports/memory/memory-transport.ts'
import type { Binding, Connection, Transport } from '../../common/ports/transport.ts'
import { openConfigured } from '../../node/open-configured.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'

/** Effectively disables timeouts, because every recorded envelope must be delivered again. */
const NEVER_MS = 2 ** 31 - 1
const BUF_SIZE_MAX = 2 ** 31 - 1

/** Disables flow control, which must not delay recorded envelopes. */
export const UNLIMITED_WINDOW = { windowBytes: 2 ** 32 - 1 } as const

/** Returns the endpoint that a scripted peer binds. */
export function scriptedPeerEndpoint(pid: Pid): string {
  return `inproc://scripted-peer-${pid}`
}

/** One incarnation of a peer. */
export class ScriptedPeer {
  readonly #process: SimProcess
  readonly #node: ClusterNode
  readonly #channels = new Map<string | undefined, Mailbox | undefined>()
  readonly #kill: () => void

  /** @param endpoint the endpoint of the replayed node */
  constructor(
    process: SimProcess,
    network: MemoryNetwork,
    { pid, cluster, limits, events }: Recording,
    endpoint: string,
    incarnation: Incarnation,
  ) {
    const microtask = (work: () => void): void => process.microtask(work)
    const { transport, kill } = killableTransport(memoryTransport({ microtask, network }))
    const environment = {
      ...environmentOf(process),
      random: presetRandom(incarnation, process.random),
    }
    const config = {
      ...DEFAULT_LIMITS,
      ...UNLIMITED_WINDOW,
      bufSize: BUF_SIZE_MAX,
      bufBytes: Number.MAX_SAFE_INTEGER,
      maxMessageBytes: Math.max(DEFAULT_LIMITS.maxMessageBytes, limits.maxMessageBytes),
      maxMessageValues: Math.max(DEFAULT_LIMITS.maxMessageValues, limits.maxMessageValues),
      ttlMs: NEVER_MS,
      peerTimeoutMs: NEVER_MS,
      pid: process.pid,
      cluster,
      bind: scriptedPeerEndpoint(process.pid),
      peers: new Map([[pid, { pid, endpoint }]]),
      members: new Map(),
      insecure: true,
    }
    this.#process = process
    this.#kill = kill
    this.#node = process.runAs(() => openConfigured(config, environment, transport))
    this.#node.inbox.subscribe()
    for (const event of events) {
      const name = 'channel' in event ? event.channel : undefined
      if (name === undefined || this.#channels.has(name)) continue
      const channel = process.runAs(() => servicesOf(this.#node)?.channel(name))
      channel?.inbox.subscribe()
      this.#channels.set(name, channel)
    }
  }

  send(envelope: OutgoingEnvelope, channel: string | undefined): void {
    const { outbox } = this.#channels.get(channel) ?? this.#node
    this.#process.runAs(() => outbox.next(envelope))
  }

  /** Ends the peer's process at once. */
  crash(): void {
    this.#process.die()
    this.#kill()
  }
}

/** A transport, and a function that closes everything it has opened. */
interface KillableTransport {
  readonly transport: Transport
  /** Closes all bindings and connections, so that the remote ends see a close. */
  kill(): void
}

/** Tracks what a transport opens, so that `kill` can close it. */
function killableTransport(inner: Transport): KillableTransport {
  const handles: (Binding | Connection)[] = []
  const track = <T extends Binding | Connection>(handle: T): T => {
    handles.push(handle)
    return handle
  }
  return {
    transport: {
      name: inner.name,
      bind: (endpoint, options, handler) => track(inner.bind(endpoint, options, handler)),
      connect: (endpoint, options, handler) => track(inner.connect(endpoint, options, handler)),
    },
    kill: () => {
      for (const handle of handles) handle.close(0)
    },
  }
}
