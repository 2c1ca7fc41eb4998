/** Runs a plan in a simulation, up to its end or its first violation. */
import { isObservable, takeUntil } from 'rxjs'
import type { Plan, PlanCommand } from '../shared/plan.ts'
import type { RunCoverage } from '../search/coverage.ts'
import {
  type CallFault,
  type Fault,
  type TimedFault,
  lateStartsIn,
} from '../../simulation/faults/fault.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Protocol, Violation, World } from '../../simulation/world.ts'
import type { Scenario } from '../scenario.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { SimulationError } from '../../simulation/checks/simulation-error.ts'
import { SimWorld } from '../../simulation/sim-world.ts'
import { AsyncSimWorld } from '../../simulation/async/async-world.ts'
import { runAsyncWorld } from '../../simulation/async/simulate-async.ts'
import { isPromise } from '../../../common/base/built-ins.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { callSiteOf, describeThrown } from '../../simulation/time/call-site.ts'
import { hasFakeFaults, hasProcessFaults, hasStyle } from '../faults/default-faults.ts'
import { FaultInjector } from './fault-injector.ts'
import { type NodeStates, hasStates } from './node-states.ts'
import { isLostToIsolation } from '../../simulation/envelopes/message-name.ts'
import { renderFault } from '../../simulation/faults/fault-syntax.ts'
import { CommandBus, copyCommands } from './command-bus.ts'
import { targetCalls } from '../targeting/call-adversary.ts'
import { type Runs, running } from '../shared/runs.ts'
import { StuckRun } from './stuck-run.ts'
import { runWorld } from '../../simulation/simulate.ts'
import { targetSavesAndEnvelopes } from '../targeting/adversary.ts'
import { targetProcesses } from '../targeting/process-adversary.ts'
import type { ExploreWarning } from '../../simulation/run-stats/counts.ts'

/** The result of running a plan. */
export interface PlanRun {
  readonly plan: Plan
  readonly violation: Violation | undefined
  /** The trace of the run. Empty unless `keepTrace` is set. */
  readonly trace: readonly TraceEvent[]
  readonly events: number
  readonly faults: number
}

/** The result of a run, with extra fields for internal use. */
export interface PlanOutcome extends PlanRun {
  /** The error behind the violation, if there is one. */
  readonly cause: unknown
  /** The number of commands that no protocol received. */
  readonly lostCommands: number
  /** The name of each command that no protocol received. */
  readonly lostNames: readonly string[]
  readonly takenCommands: number
  /** The commands that came before their process had ever subscribed. */
  readonly earlyCommands: readonly PlanCommand[]
  /** The methods of fakes that processes have called. */
  readonly methods: ReadonlySet<string>
  /**
   * Whether any node holds saved or reported state when the run ends. Always false except in a
   * replay.
   */
  readonly hasStates: boolean
  /** Whether the run got far enough to complete the trace that its checks subscribe to. */
  readonly isComplete: boolean
  /** When the failed check began, if it is an `eventually`. */
  readonly awaitedSinceMs: number | undefined
  /** The warning behind the violation, if `strict: { allow }` can accept it. */
  readonly warning: ExploreWarning | undefined
}

/** Options of `planRun`. */
export interface PlanRunOptions {
  readonly keepTrace?: boolean
  /**
   * Enables targeted fault injection, and collects the faults that it adds. The resulting plan
   * includes them, and reproduces the run without this option.
   */
  readonly targetedFaults?: TimedFault[]
  /** Called before the run, so that the caller can add faults and commands during it. */
  readonly steer?: (world: SimWorld, send: (command: PlanCommand) => void) => void
  readonly coverage?: RunCoverage
  readonly states?: NodeStates
  /** Names of outputs that are hidden from the checks; see `outputName`. */
  readonly hiddenOutputs?: ReadonlySet<string>
  /**
   * Whether to run until the last `eventually` deadline, even if all checks already hold. Saved
   * plans rely on this.
   */
  readonly isReplay?: boolean
}

/**
 * Identifies an output by its pid, the number of restarts so far, and its index since the last
 * start.
 */
export function outputName(pid: Pid, restarts: number, index: number): string {
  return `${pid} ${restarts} ${index}`
}

/** Runs a plan to its end, or to the first check that does not hold. */
export function* planRun(
  scenario: Scenario,
  plan: Plan,
  options: PlanRunOptions = {},
): Runs<PlanOutcome> {
  const { limits, flippable, strict } = scenario
  const { delay, drift = [] } = plan
  const conditions = { ...scenario.conditions, ...(delay === undefined ? {} : { delay }) }
  const trace: TraceEvent[] = []
  let events = 0
  let faults = 0
  const commandBus = new CommandBus((pid) => options.coverage?.commanded(pid))
  const { targetedFaults, hiddenOutputs, isReplay = false } = options
  const inTime = ({ atMs }: { readonly atMs: number }): boolean => atMs <= plan.untilMs
  const { log } = running
  const planSoFar = (): Plan =>
    targetedFaults ? { ...plan, faults: [...plan.faults, ...targetedFaults] } : plan
  let endMs = plan.untilMs
  /** Sets up everything that must be in place before the protocols start. */
  const equip = (world: SimWorld): FaultInjector => {
    const { runStats } = world
    for (const { name } of plan.commands) runStats.count('command', name, 'sent')
    if (hiddenOutputs !== undefined)
      world.cluster.hidesOutput = (...output) => hiddenOutputs.has(outputName(...output))
    if (targetedFaults !== undefined && hasFakeFaults(scenario))
      targetCalls(world, scenario, plan, targetedFaults)
    for (const { atMs, fault } of plan.faults.filter(inTime))
      if (isForOneCall(fault)) world.calls.add(fault, atMs)
    for (const [index, rate] of drift.entries()) world.cluster.rates.set(index + 1, rate)
    const latePids = lateStartsIn(plan.faults.filter(inTime))
    world.latePids = latePids.filter((pid) => !scenario.spared?.includes(pid))
    return (world.search = new FaultInjector(world, commandBus, scenario))
  }
  /**
   * Registers the checks, and schedules the faults and commands.
   * @returns the result of `checks`
   */
  const prepare = (world: SimWorld, injector: FaultInjector): unknown => {
    options.coverage?.observe(world, plan)
    const stuck = log && new StuckRun(world, planSoFar, log)
    world.onEvent = () => stuck?.step()
    world.wholeTrace.subscribe((event) => {
      stuck?.step(event)
      events++
      if (event.type === 'fault' && !isLostToIsolation(event)) faults++
      if (options.keepTrace === true) trace.push(event)
    })
    options.states?.observe(world, () => events)
    const extendTo = (atMs: number): void => void (endMs = Math.max(endMs, atMs))
    // Copy the commands, because the protocol may mutate them. The checks get the same copies,
    // since they may compare by identity.
    const own = { ...plan, commands: [...copyCommands(plan.commands)] }
    options.steer?.(world, (command) => {
      const [copy = command] = copyCommands([command])
      own.commands.push(copy)
      commandBus.send(world, copy)
    })
    const checked = scenario.checks?.(worldForChecks(world, extendTo), own)
    for (const [index, rate] of drift.entries()) {
      const fault = renderFault({ type: 'skew', pid: index + 1, rate, offsetMs: 0 })
      if (rate !== 1)
        world.schedule(0, () => world.emit({ atMs: world.nowMs, type: 'fault', fault }))
    }
    if (targetedFaults !== undefined && hasStyle(scenario, plan))
      targetSavesAndEnvelopes(world, scenario, plan, targetedFaults, injector.outages)
    if (targetedFaults !== undefined && hasProcessFaults(scenario))
      targetProcesses(world, scenario, plan, targetedFaults)
    for (const { atMs, fault } of plan.faults.filter(inTime)) {
      // Inject envelope faults for time 0 at once: a protocol's first envelopes to itself are
      // already in flight.
      if (atMs === 0 && fault.type === 'envelope') injector.inject(fault)
      else if (!isForOneCall(fault)) world.schedule(atMs, () => injector.inject(fault))
    }
    for (const command of own.commands.filter(inTime)) {
      world.schedule(command.atMs, () => commandBus.send(world, command))
    }
    const { healedMs } = plan
    if (healedMs !== undefined) world.schedule(healedMs, () => injector.healAll(plan))
    return checked
  }
  const runAsync = (world: AsyncSimWorld): Promise<unknown> => {
    const injector = equip(world)
    world.endsEarly = !isReplay
    return runAsyncWorld<unknown>(world, () => {
      const checked = prepare(world, injector)
      const ended = world.sleep(plan.untilMs)
      if (!isPromise(checked)) return ended
      return Promise.all([ended, checked.catch((error: unknown) => failAssertion(world, error))])
    })
  }
  const runSync = (world: SimWorld): void => {
    const injector = equip(world)
    runWorld(world, () => {
      const checked = prepare(world, injector)
      // Creating a promise already fails a sync run. Swallow its rejection, which would end the
      // process.
      if (isPromise(checked)) checked.catch(() => undefined)
      world.run(plan.untilMs)
      // Keep the processes running for any `eventually` whose deadline is after the end of the
      // plan.
      const extraMs = Math.max(0, endMs - plan.untilMs)
      if (isReplay) world.run(extraMs)
      else world.runUntil(() => !world.isWaiting, extraMs)
      commandBus.complete()
    })
  }
  let simulated: SimWorld | undefined
  let failed: SimulationError | undefined
  try {
    const setup = {
      seed: plan.seed,
      peers: plan.peers,
      protocol: withCommands(scenario, commandBus),
      ...(limits === undefined ? {} : { limits }),
      ...(flippable === undefined ? {} : { flippable }),
      conditions,
      strict,
    }
    if (scenario.async === true) yield runAsync((simulated = new AsyncSimWorld(setup)))
    else runSync((simulated = new SimWorld(setup)))
  } catch (error) {
    if (!(error instanceof SimulationError)) throw error
    failed = error
  }
  const { violation, cause } = failed ?? {}
  const isComplete = simulated?.traceChecks.isComplete === true
  return {
    plan: planSoFar(),
    violation,
    trace,
    events,
    faults,
    cause,
    warning: simulated?.warning,
    isComplete,
    awaitedSinceMs: simulated?.awaitedSinceMs,
    lostCommands: commandBus.lost.length,
    lostNames: commandBus.lost,
    takenCommands: commandBus.taken,
    earlyCommands: commandBus.early,
    methods: simulated?.calls.seen ?? new Set(),
    hasStates: isReplay && simulated !== undefined && hasStates(simulated),
  }
}

function isForOneCall(fault: Fault): fault is CallFault {
  return fault.type === 'call' && fault.probability === undefined
}

/**
 * Turns an error of async `checks` into a violation to shrink. Rethrows errors from misuse of the
 * API.
 */
function failAssertion(world: SimWorld, error: unknown): void {
  const code = error instanceof ClusterError ? error.code : undefined
  if (code === 'INVALID_ARGUMENT' || code === 'FAULT_INVALID') throw error
  world.violate('assertion', describeThrown(error), error)
}

/** Wraps the scenario's protocol, to connect it to the command bus. */
function withCommands(scenario: Scenario, commandBus: CommandBus): Protocol<PlanCommand> {
  return (node, local, commands) => {
    const result: ReturnType<Protocol> = scenario.protocol(
      node,
      local,
      commandBus.watch(local.pid, commands),
    )
    if (scenario.async === true) return result
    if (isObservable(result)) return result.pipe(takeUntil(commandBus.ended))
    commandBus.ended.subscribe(() => result?.unsubscribe())
    return result
  }
}

/**
 * Returns the `world` that `checks` receives. It exposes the whole trace, and passes each
 * `eventually` deadline to `onDeadline`.
 */
function worldForChecks(world: SimWorld, onDeadline: (atMs: number) => void): World {
  const eventually: World['eventually'] = (name, withinMs, holds) => {
    onDeadline(world.nowMs + withinMs)
    world.eventuallyFrom(callSiteOf(eventually), name, withinMs, holds)
  }
  return new Proxy(world, {
    get: (target, key) => {
      target.runStats.count('run', 'checks', 'used')
      if (key === 'trace') return target.wholeTrace
      if (key === 'eventually') return eventually
      const value: unknown = Reflect.get(target, key, target)
      return typeof value === 'function' ? (value.bind(target) as unknown) : value
    },
  })
}
