/** Processes that join on a simulated server, which can hang or drop each of its clients. */
import type { ClusterNode, JoinOptions } from '../../../../src/index.ts'
import type { Bus, BusHandler } from '../../../../src/common/ports/bus.ts'
import { joinBus } from '../../../../src/discovery/joining/bus/join-bus.ts'
import { joinSettings } from '../../../../src/discovery/joining/join-options.ts'
import { environmentOf, localOf } from '../../../../src/testing/simulation/cluster/run-protocol.ts'
import { SimProcess } from '../../../../src/testing/simulation/cluster/sim-process.ts'
import { simTransport } from '../../../../src/testing/simulation/network/sim-transport.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { VirtualScheduler } from '../../../../src/testing/simulation/time/virtual-scheduler.ts'
import { simulate } from '../../../../src/testing.ts'
import { Deployment, type Replica } from '../deployment.ts'

const MAX_BYTES = 16_384
const HOP_MS = 2

type Options = Partial<JoinOptions> & {
  readonly isClient?: boolean
  /** The first results of `random`. */
  readonly draws?: number[]
  readonly main?: (node: ClusterNode, replica: Replica) => void
}

export class BusDeployment extends Deployment {
  readonly published: { host: number; subject: string }[] = []
  readonly unsubscribedMs = new Map<string, number>()
  frames = 0
  /** While it is set, a link ends at its next frame, as after a server's "no responders". */
  refusesFrames = false
  drops = (_subject: string, _host: number) => false
  rewrite = (bytes: Buffer, _host: number) => bytes
  readonly #subscriptions = new Set<{ replica: Replica; subject: string; handler: BusHandler }>()
  readonly #away = new Map<Replica, 'hanging' | 'down'>()
  readonly #hosts = new Map<string, number>()
  #apart: number[] = []

  get subscriptions(): number {
    return [...this.#subscriptions].filter(({ replica }) => replica.process.alive).length
  }

  override start(host: number, { main, isClient = false, draws = [], ...options }: Options = {}) {
    const { clock, microtasks, network, seed, nowMs } = this.world
    const process = new SimProcess(clock, microtasks, { pid: host, restarts: 0, seed })
    const local = localOf(process, new VirtualScheduler(process))
    const replica = { host, process, local, warnings: [] } as unknown as Replica
    const environment = {
      ...environmentOf(process),
      random: () => draws.shift() ?? process.random(),
      warn: (text: string) => void replica.warnings.push(text),
    }
    const transport = simTransport(network, process)
    const connect = transport.connect.bind(transport)
    transport.connect = (...details) => {
      const connection = connect(...details)
      const send = connection.send.bind(connection)
      connection.send = (...frame) => {
        this.frames++
        if (!this.refusesFrames) return send(...frame)
        connection.close(0)
        environment.scheduler.schedule(() => details[2].closed('no responders'))
      }
      return connection
    }
    const bind = transport.bind.bind(transport)
    transport.bind = (endpoint, bindOptions, handler) => {
      const { bound } = handler
      handler.bound = (at) => (this.#hosts.set(endpoint, host), bound.call(handler, at))
      return bind(endpoint, bindOptions, handler)
    }
    network.pidOf = (endpoint) => this.#hosts.get(endpoint) ?? 0
    transport.bus = ({ pid }) => this.#busOf(replica, pid)
    const settings = joinSettings({ cluster: 'shop', nats: {}, insecure: true, environment, ...options })
    this.replicas.add(replica)
    const end = (result: object) => Object.assign(replica, result, { tookMs: this.world.nowMs - nowMs })
    process.runAs(() =>
      joinBus({ settings, isClient, hostName: `pod-${host}` }, transport).subscribe({
        next: (node) => (end({ node }), main?.(node, replica)),
        error: (error) => end({ error }),
      }),
    )
    return replica
  }

  /** A client knows that its server is down, but not that it hangs. */
  cut(how: 'hanging' | 'down', ...replicas: Replica[]): void {
    for (const replica of replicas) this.#away.set(replica, how)
    this.#route()
  }

  reconnect(...replicas: Replica[]): void {
    for (const replica of replicas) this.#away.delete(replica)
    this.#route()
    for (const { replica, handler } of this.#subscriptions)
      if (replicas.includes(replica)) this.#deliver(replica, () => handler.subscribed())
  }

  /** Cuts the routes of the server that these hosts use. */
  split(hosts: number[]): void {
    this.#apart = hosts
    this.#route()
  }

  /** Blocks the thread of a process from now on. */
  block({ process }: Replica, ms: number): void {
    process.pause()
    this.world.clock.at(this.world.nowMs + ms, () => process.resume())
  }

  #route(): void {
    const away = new Set([...this.#away.keys()].map(({ host }) => host))
    const hosts = Array.from({ length: 100 }, (_, host) => host)
    this.partition(this.#apart, hosts.filter((host) => !away.has(host) && !this.#apart.includes(host)))
  }

  #deliver(to: Replica, work: () => void): void {
    this.world.clock.at(this.world.nowMs + HOP_MS, () => this.#away.has(to) || to.process.receive(work))
  }

  #busOf(replica: Replica, pid: number): Bus {
    const outage = () => (this.#away.get(replica) === 'down' ? 'no connection to the NATS server' : undefined)
    return {
      maxBytes: MAX_BYTES,
      get outage() {
        return outage()
      },
      publish: (subject, bytes) => {
        if (bytes.length > MAX_BYTES) return 'max_payload exceeded'
        if (this.#away.has(replica) || this.drops(subject, replica.host)) return outage()
        this.published.push({ host: replica.host, subject })
        const copy = this.rewrite(Buffer.from(bytes), replica.host)
        for (const one of this.#subscriptions) {
          if (one.subject !== subject) continue
          if (this.#apart.includes(replica.host) !== this.#apart.includes(one.replica.host)) continue
          this.#deliver(one.replica, () => this.#subscriptions.has(one) && one.handler.message(pid, copy))
        }
        return undefined
      },
      subscribe: (subject, handler) => {
        const one = { replica, subject, handler }
        this.#subscriptions.add(one)
        this.#deliver(replica, () => this.#subscriptions.has(one) && handler.subscribed())
        return () => {
          if (this.#subscriptions.delete(one)) this.unsubscribedMs.set(subject, this.world.nowMs)
        }
      },
    }
  }
}

export function onBus(body: (bus: BusDeployment, world: SimWorld) => void, seed = 1): void {
  // Links take the same way as the bus, and so the same time.
  simulate({ seed, peers: [999], conditions: { delay: { kind: 'uniform', fromMs: HOP_MS, toMs: HOP_MS } } }, (world) => {
    const bus = new BusDeployment(world as SimWorld)
    body(bus, world as SimWorld)
    for (const replica of bus.replicas) bus.kill(replica)
  })
}
