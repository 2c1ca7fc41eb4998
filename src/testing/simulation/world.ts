/** Public types of `simulate`: its options, the world that a test controls, and protocols. */
import type { Observable, SchedulerLike, Subscription } from 'rxjs'
import type { Admit } from '../../common/model/admission.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { DiskRange } from './disk/sim-disk.ts'
import type { Files } from '../../common/ports/files.ts'
import type { Expectations } from './checks/expectations.ts'
import type { Conditions, Fault, TimedFault } from './faults/fault.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { OptionalFields } from '../../common/base/defined.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { TraceEvent } from '../../node/recording/trace-event.ts'

/** The resources that a simulated process has in addition to its node. */
export interface Local {
  readonly pid: Pid
  /** How many times the process has been restarted. It is 0 for the first process with this pid. */
  readonly restarts: number
  /** A scheduler that follows the process's clock, which faults may pause or skew. */
  readonly scheduler: SchedulerLike
  /** Returns a uniformly distributed number in [0, 1), derived from the seed. */
  random(): number
  /** Values that survive every fault, for protocols that do not need files. */
  readonly storage: Map<string, unknown>
  /** The process's folder on a simulated disk. See docs/testing/simulator.md for disk faults. */
  readonly disk: Files
}

/** What the protocol of a scenario, or an async protocol, gets in addition to `Local`. */
export interface SimulatedLocal extends Local {
  /**
   * A map that all processes in a run share, and that survives every fault. Use it to hold the
   * data of a fake database, for example.
   */
  readonly shared: Map<unknown, unknown>
  /** Adds an `output` event to the trace. It works at any time, also while the process starts. */
  readonly output: (value: unknown) => void
  /**
   * Sets the state that a failure's HTML page shows for this process, beside what the process has
   * saved. Either pass the value whenever it changes, or pass a function that returns it, once. No
   * check sees the state.
   */
  readonly report: (state: unknown) => void
}

/**
 * The code that runs on every process, and runs again after each restart.
 *
 * Values emitted by the returned Observable appear in the trace as `output` events. The Observable
 * or Subscription is unsubscribed when the process ends.
 *
 * With a `Command` type, the protocol also receives an Observable of its node's commands, which
 * come from `world.commands`, an `explore` plan or the `commandN` lane of a marble test.
 */
export type Protocol<Command = never> = (
  node: ClusterNode,
  local: Local,
  ...commands: [Command] extends [never] ? [] : [commands: Observable<Command>]
) => Observable<unknown> | Subscription | undefined | void

/**
 * A protocol that may be async. An async protocol can resolve with its Observable or Subscription.
 * `local` is a `SimulatedLocal`. Its type is loose, so that callers may pass only a part of it.
 */
// oxlint-disable-next-line typescript/no-explicit-any
export type AsyncProtocol<Command = never> = <Given extends SimulatedLocal = any>(
  node: ClusterNode,
  local: [Given][Given extends unknown ? 0 : never],
  ...commands: [Command] extends [never] ? [] : [commands: Observable<Command>]
) => ReturnType<Protocol> | Promise<unknown>

/** Configures a simulated cluster. */
export interface SimulationOptions {
  /** The seed of all random decisions. Default: 1. */
  readonly seed?: number | undefined
  /** The number of nodes, which get the pids 1, 2 and so on, or a list of pids. */
  readonly peers: number | readonly Pid[]
  /**
   * The initial peers of each node. Default: all other nodes.
   *
   * The endpoint of node 2 is `tcp://node-2:7000`.
   */
  readonly peersOf?: ((pid: Pid) => readonly Pid[]) | undefined
  /**
   * The code of each process. It gets the commands of `world.commands` if it declares a third
   * parameter without a default. A third parameter with a default keeps that default, and so may
   * have any type.
   */
  readonly protocol?:
    // oxlint-disable-next-line typescript/no-explicit-any
    ((node: ClusterNode, local: Local, commands?: any) => ReturnType<Protocol>) | undefined
  readonly limits?: OptionalFields<Limits> | undefined
  /** The `admit` option for every node. Default: none. */
  readonly admit?: Admit | undefined
  /** The initial conditions of every path. Default: a delay of 1 ms, and no faults. */
  readonly conditions?: OptionalFields<Conditions> | undefined
  /**
   * Returns the bytes that `disk 2 flip` may hit, such as bytes that also exist on another disk. By
   * default, it may hit any bytes that were followed by a later sync of the same file.
   */
  readonly flippable?: ((world: World, pid: Pid) => readonly DiskRange[]) | undefined
  /** The schedule of faults, as a network lane in marble syntax or as a list. */
  readonly network?: string | readonly TimedFault[] | undefined
  /**
   * The duration of one character in `network` and in all other marbles, in milliseconds. Default:
   * 1.
   */
  readonly frameMs?: number | undefined
  /**
   * If true, `body` is called once every link is up. `protocol` starts when `body` first lets time
   * pass, and the times in `network` count from that point. Until then, `conditions` do not drop,
   * duplicate or reorder frames, because a lost HELLO would cost 5 s.
   *
   * Default: false, which calls `body` as soon as the nodes are open and their protocols have
   * started.
   */
  readonly connected?: boolean | undefined
  /**
   * Fails the test if a part of it never ran, such as a fault that was due after the end, or if a
   * handler throws a `TypeError`, a `ReferenceError` or an `AssertionError`. A value that a `check`
   * emits as its trace completes is a violation, so `count` and `toArray` work.
   *
   * `allow` accepts warnings and hints by name, and `false` accepts all. Default: true.
   */
  readonly strict?: boolean | { readonly allow: readonly string[] } | undefined
}

/** A failed check, as reported by `simulate`. */
export interface Violation {
  readonly atMs: number
  readonly check: string
  readonly detail: string
}

/** A simulated cluster, controlled by a test. `Output` is the type of the protocol's outputs. */
export interface World<Output = unknown> extends Expectations {
  readonly seed: number
  readonly pids: readonly Pid[]
  /** Milliseconds since the start. */
  readonly nowMs: number
  /**
   * A hot stream of every event in the cluster. In the `checks` of a scenario, it begins with what
   * the protocols did as they started.
   *
   * It never completes. The first start of a process causes no `started` event.
   */
  readonly trace: Observable<TraceEvent<Output>>
  /** The map that processes have as `local.shared`. */
  readonly shared: Map<unknown, unknown>
  /** The first check that failed. */
  readonly violation: Violation | undefined
  /**
   * Returns the current node for a pid. A restart creates a new node.
   *
   * @throws ClusterError `INVALID_ARGUMENT` if there is no such pid, or its process has crashed
   */
  node(pid: Pid): ClusterNode
  alive(pid: Pid): boolean
  /**
   * Returns the durable contents of each file on a process's disk, that is, the bytes that would
   * survive a power failure. The process may be running or dead. The same map is returned until
   * something changes.
   */
  durableFiles(pid: Pid): ReadonlyMap<string, Uint8Array>
  /** Runs `work` as the given process, so that it uses that process's timers and random numbers. */
  as<T>(pid: Pid, work: (node: ClusterNode, local: SimulatedLocal) => T): T
  /** Lets virtual time pass; throws at the first check that fails. */
  run(ms: number): void
  /**
   * Lets virtual time pass until `condition` returns true, for at most `withinMs`.
   *
   * @returns whether the condition became true
   */
  runUntil(condition: () => boolean, withinMs: number): boolean
  /**
   * Lets virtual time pass until every link between running processes is up or idle.
   *
   * @param withinMs how long to wait. Default: 10,000
   * @throws SimulationError if a link is not up in time. The message identifies the link and says
   *   what to do
   */
  awaitLinks(withinMs?: number): void
  /**
   * Calls `work` at a later time, in milliseconds since the start. It does not extend the run, so in
   * a search, give a time up to `untilMs`. An `eventually` that has begun by then does extend it.
   */
  at(atMs: number, work: () => void): void

  /**
   * Applies a fault now. A fault that is already in effect, such as crashing a dead process or
   * resuming a running one, changes nothing.
   *
   * @throws ClusterError `FAULT_INVALID` if the fault cannot be parsed, refers to a node that does
   *   not exist, or is impossible, such as restarting a running process or pausing a dead one
   */
  inject(fault: Fault | string): void
  partition(...groups: readonly (readonly Pid[])[]): void
  heal(): void
  crash(pid: Pid): void
  /**
   * Restarts a process that crashed or whose node was closed. If the node is still closing, the
   * process restarts as soon as it has closed.
   */
  restart(pid: Pid): void
  pause(pid: Pid): void
  resume(pid: Pid): void

  /**
   * Fails unless `holds` returns true after every event. `holds` can return a string to say what is
   * wrong.
   */
  always(name: string, holds: (world: World) => boolean | string): void
  /** Fails unless `holds` returns true at some time within `withinMs`. */
  eventually(name: string, withinMs: number, holds: (world: World) => boolean): void
  /**
   * Fails unless `happens` returns true for some event in the trace. In `explore`, it only has to
   * happen in one seed, and `coverage` counts the seeds in which it did. Use it to show that a
   * search reaches the cases that matter.
   */
  sometimes(name: string, happens: (event: TraceEvent<Output>) => boolean): void
  /**
   * Adds a check over the trace: each value that the Observable emits is a violation. If time has
   * not passed yet, the trace begins with what the protocols did as they started.
   *
   * An `EmptyError` from `first` or `throwIfEmpty()` at the end of the trace causes only a hint,
   * not a failure. To fail, give `throwIfEmpty` your own error. No fault stops the timers of a
   * check.
   *
   * Operators such as `debounceTime` also emit when the trace completes. If that is no violation,
   * allow `NAME at completion` in `strict`.
   */
  check(
    name: string,
    violations: (trace: Observable<TraceEvent<Output>>) => Observable<string>,
  ): void
}

/**
 * The world provided by `simulateAsync`. After the body's first `await`, use `sleep` to let time
 * pass, because `run`, `runUntil` and `awaitLinks` will throw.
 */
export interface AsyncWorld<Output = unknown> extends World<Output> {
  /** Resolves after `ms` of virtual time. Inside a process, it uses that process's timers. */
  sleep(ms: number): Promise<void>
}

/** The options of `simulate`, with a protocol that may be async. */
export interface AsyncSimulationOptions extends Omit<SimulationOptions, 'protocol'> {
  /* oxlint-disable typescript/no-explicit-any */
  readonly protocol?:
    | (<Given extends SimulatedLocal = any>(
        node: ClusterNode,
        local: [Given][Given extends unknown ? 0 : never],
        commands?: any,
      ) => ReturnType<AsyncProtocol>)
    | undefined
}
