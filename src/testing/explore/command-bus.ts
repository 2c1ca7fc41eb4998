/** Delivers the commands of a plan to its processes. */
import { type Observable, Subject } from 'rxjs'
import type { Pid } from '../../common/model/pid.ts'
import type { SimWorld } from '../simulation/sim-world.ts'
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

  send(world: SimWorld, command: PlanCommand): void {
    const { pid } = command
    const queued = this.#queued.get(pid)
    if (queued !== undefined) queued.push(command)
    else if (pid <= world.pids.length && world.alive(pid)) {
      this.#onCommand(pid)
      const subject = this.#subjects.get(pid)
      if (subject?.observed !== true) this.lost++
      else if (deliver(world, subject, command))
        world.census.count('command', command.name, 'taken')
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

  resume(world: SimWorld, pid: Pid): void {
    const queued = this.#queued.get(pid) ?? []
    this.#queued.delete(pid)
    for (const command of queued) this.send(world, command)
  }
}

/**
 * @returns whether the protocol has taken the command. It has not if it only read the name, as a
 *   filter for another name does
 */
function deliver(world: SimWorld, subject: Subject<PlanCommand>, command: PlanCommand): boolean {
  const { clock, microtasks, trace } = world
  const { scheduled } = clock
  const read = new Set<string>()
  const values = { ...command }
  const keys = (['name', 'args'] as const).filter(
    (key) => key in values && !Object.isSealed(command),
  )
  // The protocol gets the plan's own object, because a check may compare the two.
  for (const key of keys) {
    const set = (value: unknown): unknown => Object.assign(values, { [key]: value })
    Object.defineProperty(command, key, { get: () => (read.add(key), values[key]), set })
  }
  let isTraced = false
  const tracing = trace.subscribe(() => (isTraced = true))
  world.as(command.pid, () => subject.next(command))
  tracing.unsubscribe()
  for (const key of keys)
    Reflect.defineProperty(command, key, { value: values[key], writable: true })
  const hasActed = isTraced || microtasks.isPending || clock.scheduled > scheduled
  return hasActed || read.has('args') || !read.has('name')
}
