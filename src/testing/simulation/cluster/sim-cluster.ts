/** The processes of a simulated cluster, each with a real node and its protocol. */
import { isError } from '../../../common/base/built-ins.ts'
import { describeThrown } from '../time/call-site.ts'
import type { NodeTraceEvent } from '../../../node/recording/trace-event.ts'
import type { SimulationOptions } from '../world.ts'
import { Subscription } from 'rxjs'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { Config, NodeConfig } from '../../../node/config/config.ts'
import { DeliveryCheck } from '../checks/delivery-check.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { SimDisks } from '../disk/sim-disk.ts'
import { SimProbe, type TraceSink } from './sim-probe.ts'
import { SimProcess } from './sim-process.ts'
import type { MicrotaskQueue } from '../time/microtask-queue.ts'
import type { SimNetwork } from '../network/sim-network.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import type { VirtualScheduler } from '../time/virtual-scheduler.ts'
import { checkPeersOf } from '../check-options.ts'
import { environmentOf, protocolScheduler, runProtocol } from './run-protocol.ts'
import type { EnvelopeFaults } from '../envelopes/envelope-faults.ts'
import { SimGates } from '../envelopes/sim-gates.ts'
import { nodeConfig } from '../../../node/config/node-config.ts'
import { type Setup, openConfigured } from '../../../node/open-configured.ts'
import { simConfig } from './sim-config.ts'
import { simTransport } from '../network/sim-transport.ts'

/** A running process with its node. A restart creates a new instance. */
export interface NodeInstance {
  readonly process: SimProcess
  /** In an async simulation, the application may replace this node with its own. */
  readonly node: ClusterNode
  readonly config: NodeConfig
  /** The protocol's scheduler, which adds a trace event whenever a timer fires. */
  readonly scheduler: VirtualScheduler
  readonly probe: SimProbe
  /** The subscriptions of the protocol. */
  readonly running: Subscription
  /** Whether the node is open, closing or closed. */
  phase: 'open' | 'closing' | 'closed'
  /** Whether the process is started again as soon as its node has closed. */
  restartsOnceClosed: boolean
}

/** Starts, crashes, pauses and resumes processes, and traces what they do. */
export class SimCluster {
  readonly instances = new Map<Pid, NodeInstance>()
  readonly disks: SimDisks
  readonly options: SimulationOptions
  /**
   * Returns whether to hide an output from the checks. Shrinking uses it to find the outputs that a
   * failure depends on.
   */
  hidesOutput: ((pid: Pid, restarts: number, index: number) => boolean) | undefined
  /** Returns true if it has handled a protocol's error, in which case the error fails no check. */
  excusesError: ((process: SimProcess, error: unknown) => boolean) | undefined
  /** Returns the handlers for a node's warnings. By default, warnings are discarded. */
  warningsOf: ((pid: Pid) => Partial<Environment>) | undefined
  /** The clock rate with which each process of a node starts, keyed by pid. Default: 1. */
  readonly rates = new Map<Pid, number>()
  /** The `local.storage` of each node. */
  readonly storages = new Map<Pid, Map<string, unknown>>()
  readonly shared = new Map<unknown, unknown>()
  readonly #open = new Set<ClusterNode>()
  readonly #clock: VirtualClock
  readonly #microtasks: MicrotaskQueue
  readonly #network: SimNetwork
  readonly #gates: SimGates
  readonly #sink: TraceSink
  readonly #seed: number
  readonly #config: Config
  readonly #deliveryCheck: DeliveryCheck
  #protocolsStarted: boolean
  readonly #startCounts = new Map<Pid, number>()

  constructor(
    world: {
      readonly clock: VirtualClock
      readonly microtasks: MicrotaskQueue
      readonly network: SimNetwork
      readonly envelopes: EnvelopeFaults
    },
    pids: readonly Pid[],
    options: SimulationOptions,
    seed: number,
    sink: TraceSink,
  ) {
    this.#clock = world.clock
    this.#microtasks = world.microtasks
    this.#network = world.network
    this.#gates = new SimGates(world.envelopes)
    this.#sink = sink
    this.options = options
    this.#seed = seed
    this.disks = new SimDisks(world.clock, seed)
    this.#config = simConfig(pids, options)
    this.#protocolsStarted = options.connected !== true
    this.#deliveryCheck = new DeliveryCheck(this.#config.onRestart === 'resend')
  }

  /** Whether the nodes of all running processes have closed. */
  get closed(): boolean {
    return this.#open.size === 0
  }

  /** Starts or restarts a process. */
  start(pid: Pid): void {
    const restarts = this.#startCounts.get(pid) ?? 0
    this.#startCounts.set(pid, restarts + 1)
    const storage = this.storages.get(pid) ?? new Map<string, unknown>()
    this.storages.set(pid, storage)
    const identity = { pid, restarts, seed: this.#seed, rate: this.rates.get(pid) }
    const process = new SimProcess(
      this.#clock,
      this.#microtasks,
      identity,
      storage,
      this.disks,
      this.shared,
    )
    process.runAs(() => this.#boot(process))
  }

  /**
   * Restarts a process that has crashed, or whose node has closed. If the node is still closing,
   * the restart happens once it has closed.
   * @returns false if the node is open, in which case nothing happens
   */
  restart(pid: Pid): boolean {
    const instance = this.instances.get(pid)
    if (instance?.phase === 'open') return false
    if (instance === undefined) this.start(pid)
    else if (instance.phase === 'closed') this.#replace(pid, instance)
    else instance.restartsOnceClosed = true
    return true
  }

  /**
   * Starts the protocol on all running processes. Processes that start later run it immediately.
   */
  startProtocols(): void {
    this.#protocolsStarted = true
    for (const instance of this.instances.values())
      instance.process.runAs(() => this.#runProtocol(instance))
  }

  crash(pid: Pid, losing?: readonly Pid[]): void {
    const instance = this.instances.get(pid)
    if (instance === undefined) return
    this.instances.delete(pid)
    this.#open.delete(instance.node)
    instance.process.die()
    this.#network.processDied(instance.process, losing)
    this.#emit({ atMs: this.#clock.nowMs, pid, type: 'crashed' })
  }

  pause(pid: Pid): void {
    const process = this.instances.get(pid)?.process
    if (process === undefined || process.paused) return
    process.pause()
    this.#network.processPaused(process)
    this.#emit({ atMs: this.#clock.nowMs, pid, type: 'paused' })
  }

  resume(pid: Pid, isInboxFirst?: boolean): void {
    const process = this.instances.get(pid)?.process
    if (process?.paused !== true) return
    this.#emit({ atMs: this.#clock.nowMs, pid, type: 'resumed' })
    process.resume(isInboxFirst)
  }

  /** Adds a `timer` event to the trace when a protocol's timer fires. */
  timer(pid: Pid): void {
    this.#emit({ atMs: this.#clock.nowMs, pid, type: 'timer' })
  }

  /** Checks the invariant `sent = delivered + dead + inFlight` on every node. */
  audit(): void {
    for (const [pid, { node, probe }] of this.instances) {
      // Skip nodes whose counters cannot have changed.
      if (!probe.changedSinceAudit) continue
      probe.changedSinceAudit = false
      const stats = node.stats()
      for (const [peer, counters] of [
        ['all', stats] as const,
        ...stats.peers,
        ...(stats.channels ?? []),
      ]) {
        const { sent, delivered, dead, inFlight } = counters
        if (sent === delivered + dead + inFlight) continue
        const sum = `${sent} sent, ${delivered} delivered, ${dead} dead, ${inFlight} in flight`
        const named = peer === 'all' ? 'all peers' : `channel "${peer}"`
        const scope = typeof peer === 'number' ? `peer ${peer}` : named
        const detail = `node ${pid}'s envelope counts for ${scope} do not add up: ${sum}`
        this.#sink.violated('nothing unaccounted', detail)
      }
    }
  }

  /** Checks that a closed node delivered or dead-lettered every envelope. */
  checkAccounted(pid: Pid, { node }: NodeInstance): void {
    for (const [to, count] of this.#deliveryCheck.unaccounted(node.incarnation)) {
      const detail =
        `envelopes from node ${pid} to node ${to} were neither delivered nor reported as ` +
        `dead letters (count: ${count})`
      this.#sink.violated('nothing unaccounted', detail)
    }
  }

  /** Replaces a process whose node has closed with a new process. */
  #replace(pid: Pid, instance: NodeInstance): void {
    // Do nothing if the process has crashed in the meantime.
    if (this.instances.get(pid) !== instance) return
    this.checkAccounted(pid, instance)
    instance.process.runAs(() => instance.running.unsubscribe())
    this.instances.delete(pid)
    instance.process.die()
    this.#network.processDied(instance.process)
    this.start(pid)
  }

  #boot(process: SimProcess): void {
    const { pid } = process
    const scheduler = protocolScheduler(process, () => this.timer(pid))
    const config = nodeConfig(this.configOf(pid), pid, {})
    const instance: NodeInstance = {
      process,
      scheduler,
      ...this.openNode(process, config, { admit: this.options.admit }),
      running: new Subscription(),
      restartsOnceClosed: false,
    }
    this.instances.set(pid, instance)
    this.#observe(instance, {})
    if (this.#protocolsStarted) this.#runProtocol(instance)
  }

  /**
   * Closes a process's node so that `reopen` can replace it. The trace gets no `link` or `closed`
   * event for that.
   */
  retire({ node, probe }: NodeInstance): Promise<void> {
    probe.onEvent = () => undefined
    this.#open.delete(node)
    return node.close()
  }

  /** Opens a new node for a running process whose previous node has closed. */
  reopen(instance: NodeInstance, config: NodeConfig, setup: Setup): ClusterNode {
    if (config.onRestart === 'resend') this.#deliveryCheck.allowResending()
    Object.assign(instance, this.openNode(instance.process, config, setup))
    this.#observe(instance, { isReopened: true })
    return instance.node
  }

  /** Opens the node of a process. Not private, so that tests can wrap it and extend `setup`. */
  openNode(
    process: SimProcess,
    config: NodeConfig,
    setup: Setup,
  ): Pick<NodeInstance, 'node' | 'config' | 'probe' | 'phase'> {
    const transport = simTransport(this.#network, process)
    const environment = this.environmentOf(process)
    const probe = new SimProbe(process.pid, this.#clock, this.#deliveryCheck, this.#sink)
    const gate = this.#gates.of(process, probe)
    const node = openConfigured(config, environment, transport, { ...setup, probe, gate })
    probe.incarnation = node.incarnation
    return { node, config, probe, phase: 'open' }
  }

  /** Traces the start, links, peers and closing of a newly opened node. */
  #observe(instance: NodeInstance, started: { readonly isReopened?: true }): void {
    const { node, probe } = instance
    const { pid, incarnation } = node
    const close = node.close.bind(node)
    node.close = () => {
      if (instance.node === node && instance.phase === 'open') instance.phase = 'closing'
      return close()
    }
    this.#open.add(node)
    this.#sink.runStats.watch(node)
    this.#emit({ atMs: this.#clock.nowMs, pid, type: 'started', incarnation, ...started })
    // Use the probe, because subscribing to `node.events` would hide errors that nothing else
    // observes.
    probe.onEvent = (event) => {
      if (event.type === 'link' && event.channel === undefined) {
        const { pid: peer, state, reason } = event
        const link = { atMs: this.#clock.nowMs, pid, type: 'link', peer, state } as const
        this.#emit(reason === undefined ? link : { ...link, reason })
      } else if (event.type === 'closed') {
        this.#open.delete(node)
        instance.phase = 'closed'
        if (instance.restartsOnceClosed)
          this.#clock.at(this.#clock.nowMs, () => this.#replace(pid, instance))
        this.#emit({ atMs: this.#clock.nowMs, pid, type: 'closed' })
      }
    }
    const first = node.peers.value
    node.peers.subscribe((current) => {
      if (current === first || !this.#sink.traced) return
      const peers = [...current.values()]
      this.#emit({ atMs: this.#clock.nowMs, pid, type: 'peers', peers })
    })
  }

  #runProtocol({ node, process, scheduler, running }: NodeInstance): void {
    const { protocol } = this.options
    if (protocol === undefined) return
    const { pid } = process
    // Mute a dead async process: its pending continuations can still run until the current event
    // ends.
    const { native } = this.#microtasks
    const isMuted = (): boolean => !process.alive && native !== undefined
    let index = 0
    const observer = {
      output: (value: unknown) => {
        // Drop the output of a dead async process, unless a fake or the test emits it through that
        // process's `local`.
        if (isMuted() && this.#microtasks.process !== undefined) return
        if (this.hidesOutput?.(pid, process.restarts, index++) === true) return
        this.#emit({ atMs: this.#clock.nowMs, pid, type: 'output', value })
      },
      failed: (error: string, cause: unknown) => {
        if (isMuted() || this.excusesError?.(process, cause) === true) return
        this.#emit({ atMs: this.#clock.nowMs, pid, type: 'failed', error })
        const text = isError(cause) ? describeThrown(cause) : error
        this.#sink.violated('no errors', `the protocol on node ${pid} failed: ${text}`, cause)
      },
    }
    running.add(runProtocol(protocol, node, process, scheduler, observer))
  }

  environmentOf(process: SimProcess): Environment {
    return { ...environmentOf(process), ...this.warningsOf?.(process.pid) }
  }

  /** Returns the config of a node, with the peers that the `peersOf` option gives it. */
  configOf(pid: Pid): Config {
    const { peersOf } = this.options
    if (peersOf === undefined) return this.#config
    const peers = peersOf(pid)
    checkPeersOf(pid, peers, [...this.#config.members.keys()])
    return simConfig([pid, ...peers], this.options)
  }

  #emit(event: NodeTraceEvent): void {
    if (this.#sink.traced) this.#sink.trace(event)
  }
}
