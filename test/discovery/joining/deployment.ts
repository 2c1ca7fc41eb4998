/** Processes that join on the simulated network, with keys. Host `n` has the address `node-n`. */
import { type Observable, defer, of } from 'rxjs'
import type { ClusterError, ClusterNode, JoinOptions } from '../../../src/index.ts'
import { joinSettings } from '../../../src/discovery/joining/join-options.ts'
import { openMember } from '../../../src/discovery/joining/open-member.ts'
import { environmentOf, localOf } from '../../../src/testing/simulation/cluster/run-protocol.ts'
import { SimProcess } from '../../../src/testing/simulation/cluster/sim-process.ts'
import { simTransport } from '../../../src/testing/simulation/network/sim-transport.ts'
import type { SimWorld } from '../../../src/testing/simulation/sim-world.ts'
import { VirtualScheduler } from '../../../src/testing/simulation/time/virtual-scheduler.ts'
import { type Local, simulate } from '../../../src/testing.ts'

export const secretOf = (byte: number) => `rxcs1_${Buffer.alloc(32, byte).toString('base64url')}`
export const at = (host: number, port = 7200) => `tcp://node-${host}:${port}`

export interface Replica {
  readonly host: number
  readonly process: SimProcess
  readonly warnings: string[]
  /** The endpoint of every connection that it has dialled. */
  readonly dials: string[]
  readonly local: Local
  /** Present once it has joined. */
  node: ClusterNode
  error?: ClusterError
  /** When it joined or failed, from its start. */
  tookMs?: number
}

type Options = Partial<JoinOptions> & {
  readonly isClient?: boolean
  readonly isPod?: boolean
  readonly main?: (node: ClusterNode, replica: Replica) => void
}

export class Deployment {
  /** The hosts that DNS lists. */
  listed: number[] = []
  lookUp = (): Observable<string[]> => of(this.listed.map((host) => `node-${host}`))
  /** By endpoint, the error code with which the look-up of its name fails. */
  readonly unresolved = new Map<string, string>()
  /** The endpoint that each further name leads to. */
  readonly aliases = new Map<string, string>()
  /** The endpoints to which large packets are lost. As in TCP, all that follows waits behind them. */
  readonly narrow = new Set<string>()
  /** The endpoints that take no new connections. */
  readonly full = new Set<string>()
  readonly world: SimWorld
  readonly replicas = new Set<Replica>()
  #starts = 0

  constructor(world: SimWorld) {
    this.world = world
  }

  start(host: number, { main, isClient = false, isPod = false, ...options }: Options = {}): Replica {
    const { clock, microtasks, network, seed, nowMs } = this.world
    const process = new SimProcess(clock, microtasks, { pid: host, restarts: this.#starts++, seed })
    const local = localOf(process, new VirtualScheduler(process))
    const replica = { host, process, local, warnings: [], dials: [] } as unknown as Replica
    const environment = {
      ...environmentOf(process),
      warn: (text: string) => void replica.warnings.push(text),
    }
    const resolver = { srv: () => of([]), addresses: () => defer(this.lookUp) }
    const common = { cluster: 'shop', dns: 'shop.test', portCount: 4, resolver, environment }
    const settings = joinSettings({ ...common, ...options })
    const { clusterSecret = options.insecure ? undefined : secretOf(1) } = options
    const plan = { settings, host: `node-${host}`, hostName: `pod-${host}`, clusterSecret, isClient, isPod }
    const transport = simTransport(network, process)
    const connect = transport.connect.bind(transport)
    transport.connect = (endpoint, connectOptions, handler) => {
      replica.dials.push(endpoint)
      const code = this.full.has(endpoint) ? 'ECONNREFUSED' : this.unresolved.get(endpoint)
      if (code === undefined) {
        const connection = connect(this.aliases.get(endpoint) ?? endpoint, connectOptions, handler)
        const send = connection.send.bind(connection)
        let isStuck = false
        connection.send = (frame, ...rest) => {
          isStuck = this.narrow.has(endpoint) && (isStuck || frame.some((part) => part.length > 1_400))
          if (!isStuck) send(frame, ...rest)
        }
        return connection
      }
      const error = Object.assign(new Error(`getaddrinfo ${code}`), { code })
      environment.scheduler.schedule(() => handler.closed(error.message, error))
      return { send: () => {}, close: () => {} }
    }
    this.replicas.add(replica)
    process.runAs(() =>
      openMember(plan, transport).subscribe({
        next: (node) => {
          Object.assign(replica, { node, tookMs: this.world.nowMs - nowMs })
          main?.(node, replica)
        },
        error: (error) => Object.assign(replica, { error, tookMs: this.world.nowMs - nowMs }),
      }),
    )
    return replica
  }

  /** Starts a process, and waits until it has joined or failed. */
  join(host: number, options?: Options): Replica {
    const replica = this.start(host, options)
    this.world.runUntil(() => replica.tookMs !== undefined, 70_000)
    return replica
  }

  /** Lists these hosts in DNS, and joins one process on each. */
  joinAll<Hosts extends number[]>(hosts: [...Hosts], options?: Options) {
    this.listed = hosts
    return hosts.map((host) => this.join(host, options)) as { [At in keyof Hosts]: Replica }
  }

  /** @returns how long it took */
  close(...replicas: Replica[]): number {
    const { nowMs } = this.world
    let open = replicas.length
    for (const { node, process } of replicas) {
      node.closed.subscribe(() => open--)
      process.runAs(() => void node.close())
    }
    this.world.runUntil(() => open === 0, 20_000)
    for (const replica of replicas) this.replicas.delete(replica)
    return this.world.nowMs - nowMs
  }

  kill(replica: Replica): void {
    replica.process.die()
    this.world.network.processDied(replica.process)
    this.replicas.delete(replica)
  }

  /** Hosts in no group vanish without closing their sockets. */
  partition(...groups: number[][]): void {
    this.world.conditions.partition(groups)
    this.world.network.conditionsChanged()
  }

  /** Returns whether these processes have links that are up to each other, and no other peers. */
  areOneCluster(replicas = [...this.replicas]): boolean {
    return replicas.every(({ node }) => {
      const others = replicas.filter((other) => other.node !== node)
      const isUp = (other: Replica) => node.links.value.get(other.node?.pid)?.state === 'up'
      return node?.peers.value.size === others.length && others.every(isUp)
    })
  }
}

export function deploy(body: (deployment: Deployment, world: SimWorld) => void, seed = 1): void {
  const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: 5 } } as const
  simulate({ seed, peers: [999], conditions }, (world) => {
    const deployment = new Deployment(world as SimWorld)
    body(deployment, world as SimWorld)
    for (const replica of deployment.replicas) deployment.kill(replica)
  })
}
