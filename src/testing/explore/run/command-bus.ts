import { type Observable, Subject, defer } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import { type Crossing, copyValue } from '../../simulation/async/fakes/copy-value.ts'
import { WRAPPERS } from '../../simulation/async/fakes/sim-fakes.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { PlanCommand } from '../shared/plan.ts'

/**
 * Delivers a plan's commands to the processes. Commands are queued for a paused process, and
 * dropped for a dead one.
 */
export class CommandBus {
  /** Emits at the end of the plan, to unsubscribe the protocols. */
  readonly ended = new Subject<void>()
  /** The names of the commands that no protocol received. */
  readonly lost: string[] = []
  /** The number of commands that a protocol received. */
  taken = 0
  /** The commands that were lost because they came before their process first subscribed. */
  readonly early: PlanCommand[] = []
  readonly #subscribed = new Set<Pid>()
  readonly #queued = new Map<Pid, PlanCommand[]>()
  readonly #onCommand: (pid: Pid) => void

  constructor(onCommand: (pid: Pid) => void) {
    this.#onCommand = onCommand
  }

  /** Wraps the commands of a process, to record when its protocol subscribes. */
  watch(pid: Pid, commands: Observable<PlanCommand>): Observable<PlanCommand> {
    return defer(() => {
      this.#subscribed.add(pid)
      return commands
    })
  }

  send(world: SimWorld, command: PlanCommand): void {
    const { pid, name } = command
    const queued = this.#queued.get(pid)
    if (queued !== undefined) queued.push(command)
    else if (pid <= world.pids.length && world.alive(pid)) {
      this.#onCommand(pid)
      const subject = world.cluster.instances.get(pid)?.process.commands
      if (subject?.observed === true) {
        this.taken++
        world.runStats.count('command', name, 'taken')
        world.as(pid, () => subject.next(command))
      } else {
        this.lost.push(name)
        if (!this.#subscribed.has(pid)) this.early.push(command)
      }
    } else this.lost.push(name)
  }

  complete(): void {
    this.ended.next()
  }

  isPaused(pid: Pid): boolean {
    return this.#queued.has(pid)
  }

  pause(pid: Pid): void {
    this.#queued.set(pid, [])
  }

  resume(world: SimWorld, pid: Pid): void {
    const queued = this.#queued.get(pid) ?? []
    this.#queued.delete(pid)
    for (const command of queued) this.send(world, command)
  }
}

/**
 * Deep-copies commands for one run. Each is copied separately, so they share no plain data, as in a
 * parsed plan.
 */
export function copyCommands(commands: readonly PlanCommand[]): readonly PlanCommand[] {
  const crossing: Crossing = {
    function: (one) => one,
    object: (one) => (WRAPPERS.has(one) ? one : undefined),
  }
  return commands.map((command) => copyValue(command, crossing))
}
