/** Delivers the commands of a plan to its processes. */
import { type Observable, Subject, defer } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import { type Crossing, copyValue } from '../../simulation/async/fakes/copy-value.ts'
import { WRAPPERS } from '../../simulation/async/fakes/sim-fakes.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { PlanCommand } from '../shared/plan.ts'

/**
 * Delivers commands to processes. A paused process gets its commands when it resumes; those of a
 * dead process are dropped.
 */
export class CommandBus {
  /** Emits at the end of the plan, to unsubscribe the protocols. */
  readonly ended = new Subject<void>()
  /** The names of the commands that no protocol received. */
  readonly lost: string[] = []
  /** The number of commands that a protocol received. */
  taken = 0
  /** The commands that were lost because their process had never subscribed yet. */
  readonly early: PlanCommand[] = []
  readonly #subscribed = new Set<Pid>()
  readonly #queued = new Map<Pid, PlanCommand[]>()
  readonly #onCommand: (pid: Pid) => void

  constructor(onCommand: (pid: Pid) => void) {
    this.#onCommand = onCommand
  }

  /** Returns the commands of a process, and notes when its protocol subscribes to them. */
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

/** Copies commands for one run. Each is copied by itself, as it is when a line is parsed. */
export function copyCommands(commands: readonly PlanCommand[]): readonly PlanCommand[] {
  const crossing: Crossing = {
    function: (one) => one,
    object: (one) => (WRAPPERS.has(one) ? one : undefined),
  }
  return commands.map((command) => copyValue(command, crossing))
}
