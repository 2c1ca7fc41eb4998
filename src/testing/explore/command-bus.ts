/** Delivers the commands of a plan to its processes. */
import { type Observable, Subject } from 'rxjs'
import type { Pid } from '../../common/model/pid.ts'
import type { World } from '../simulation/world.ts'
import type { PlanCommand } from './plan.ts'

/**
 * Delivers commands to processes. A paused process gets its commands when it resumes; those of a
 * dead process are dropped.
 */
export class CommandBus {
  /** Emits at the end of the plan, to unsubscribe the protocols. */
  readonly ended = new Subject<void>()
  /** The number of commands that no protocol received. */
  lost = 0
  readonly #subjects = new Map<Pid, Subject<PlanCommand>>()
  readonly #queued = new Map<Pid, PlanCommand[]>()
  readonly #onCommand: (pid: Pid) => void

  constructor(onCommand: (pid: Pid) => void) {
    this.#onCommand = onCommand
  }

  commandsFor(pid: Pid): Observable<PlanCommand> {
    const subject = new Subject<PlanCommand>()
    this.#subjects.set(pid, subject)
    return subject
  }

  send(world: World, command: PlanCommand): void {
    const { pid } = command
    const queued = this.#queued.get(pid)
    if (queued !== undefined) queued.push(command)
    else if (pid <= world.pids.length && world.alive(pid)) {
      this.#onCommand(pid)
      const subject = this.#subjects.get(pid)
      if (subject?.observed !== true) this.lost++
      world.as(pid, () => subject?.next(command))
    } else this.lost++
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

  resume(world: World, pid: Pid): void {
    const queued = this.#queued.get(pid) ?? []
    this.#queued.delete(pid)
    for (const command of queued) this.send(world, command)
  }
}
