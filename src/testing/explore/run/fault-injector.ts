/** Applies the faults of a plan, heals them, and restarts processes as a supervisor would. */
import type { Pid } from '../../../common/model/pid.ts'
import type { Fault } from '../../simulation/faults/fault.ts'
import type { Search, SimWorld } from '../../simulation/sim-world.ts'
import type { CommandBus } from './command-bus.ts'
import { Outages } from '../faults/outages.ts'
import type { Scenario } from '../scenario.ts'
import { DamagedDisks } from '../faults/damaged-disks.ts'
import type { Plan } from '../shared/plan.ts'

/** How long a process that has exited stays down, in milliseconds. */
const SUPERVISOR_MS = 100

/**
 * Injects faults, but skips those that are impossible in the current state, so that any subset of a
 * plan can run.
 */
export class FaultInjector implements Search {
  readonly outages: Outages
  readonly #world: SimWorld
  readonly #commandBus: CommandBus
  readonly #skewed = new Set<Pid>()
  readonly #damagedDisks: DamagedDisks
  /** Processes that may have stopped working because a disk sync failed. */
  readonly #failedDisks = new Set<Pid>()
  /** Processes that were restarted after their exit. */
  readonly #restarted = new Set<Pid>()
  /** Processes that must not be restarted for the rest of the run. */
  readonly #gone = new Set<Pid>()
  #isHealed = false

  constructor(world: SimWorld, commandBus: CommandBus, scenario: Scenario) {
    this.outages = new Outages(world, scenario)
    this.#world = world
    this.#commandBus = commandBus
    this.#damagedDisks = new DamagedDisks(world.pids.length)
  }

  inject(fault: Fault): void {
    const world = this.#world
    const commandBus = this.#commandBus
    if (!this.outages.allows(fault)) return
    switch (fault.type) {
      case 'timeout':
        if (world.alive(fault.pid)) world.inject(fault)
        return
      case 'crash':
      case 'power-off':
        if (fault.type === 'crash' && !world.alive(fault.pid)) return
        world.inject(fault)
        this.#failedDisks.delete(fault.pid)
        // Drop the commands that were queued during the pause: the process is dead now.
        if (commandBus.isPaused(fault.pid)) commandBus.resume(world, fault.pid)
        return
      case 'restart':
        if (!world.alive(fault.pid) && !this.#gone.has(fault.pid)) world.inject(fault)
        return
      case 'pause':
        if (!world.alive(fault.pid) || commandBus.isPaused(fault.pid)) return
        world.inject(fault)
        commandBus.pause(fault.pid)
        return
      case 'resume':
        if (!commandBus.isPaused(fault.pid)) return
        world.inject(fault)
        commandBus.resume(world, fault.pid)
        return
      case 'skew':
        if (!world.alive(fault.pid)) return
        if (fault.rate === 1) this.#skewed.delete(fault.pid)
        else this.#skewed.add(fault.pid)
        world.inject(fault)
        return
      case 'heal':
        if (world.needsHeal) world.inject(fault)
        return
      case 'disk':
        if (!this.#damagedDisks.allows(fault, world.alive(fault.pid))) return
        if (fault.action === 'fail') this.#failedDisks.add(fault.pid)
        world.inject(fault)
        return
      default:
        world.inject(fault)
    }
  }

  /**
   * Ends the fault period: heals the network and the disks, resumes and restarts all processes,
   * ends their `skew` faults, and delivers delayed envelopes. A process whose disk has failed is
   * restarted too. Only the nodes of `plan.down` stay down or cut off.
   */
  healAll({ down = [], isCutOff }: Plan): void {
    this.#isHealed = true
    this.inject({ type: 'heal' })
    const { pids } = this.#world
    if (!isCutOff) for (const pid of down) this.#gone.add(pid)
    for (const pid of pids) {
      this.inject({ type: 'resume', pid })
      if (this.#failedDisks.has(pid)) this.inject({ type: 'crash', pid })
      this.inject({ type: 'restart', pid })
      if (this.#skewed.has(pid)) this.inject({ type: 'skew', pid, rate: 1, offsetMs: 0 })
    }
    for (const pid of this.#gone) this.inject({ type: 'crash', pid })
    // Cut nodes off only if `maxDown` would let all of them crash. That limit includes restarted
    // nodes that are still recovering, since recovery may need every node.
    if (isCutOff && down.length > 0 && this.outages.allowsDown(down))
      this.#world.partition(
        down,
        pids.filter((pid) => !down.includes(pid)),
      )
    this.#world.envelopes.stop()
    this.#world.calls.stop()
  }

  onExit(pid: Pid, cause: 'exit' | 'fault'): void {
    // Until `healedMs`, leave it to the plan to restart a process that exited.
    if (cause === 'exit' && !this.#isHealed) return
    const world = this.#world
    world.schedule(world.nowMs + SUPERVISOR_MS, () => {
      if (world.alive(pid) || this.#gone.has(pid)) return
      world.inject({ type: 'restart', pid })
      this.#restarted.add(pid)
    })
  }

  hasRestarted(pid: Pid): boolean {
    return this.#restarted.delete(pid) && this.#world.alive(pid)
  }
}
