/**
 * Shares a thread between the backlogs (queued work) of its nodes and the application's other work.
 *
 * A backlog works for one time slice, and then yields to the event loop. If other work makes a turn
 * of the loop last 100 ms, that leaves the backlog a twentieth of the thread. Longer slices would
 * not help: each backlog would mistake the others for other work, and all slices would grow
 * together.
 *
 * So all backlogs yield through this file, which measures their time separately from the rest. Each
 * runs once in every turn. After the last of them, they run again in extra cycles, while there is
 * extra time:
 *
 *     ── other work ──┤ A B │ A B │ A B │ A ├── other work ──
 *                           └ extra cycles ─┘
 */
import { type Environment, TASK_MS_MAX, runTask } from '../environment.ts'
import { ExtraTime } from './extra-time.ts'

export type ThreadEnvironment = Omit<Environment, 'random'>

/**
 * A backlog's callback that waits to run. It is wrapped in an object, because the same function may
 * be queued several times.
 */
interface Waiting {
  readonly work: () => void
}

const SHARES = new WeakMap<ThreadEnvironment, ThreadShare>()

/**
 * Returns the `ThreadShare` for an environment. In production, all nodes have the same environment,
 * and so the same instance.
 */
export function threadShareOf(environment: ThreadEnvironment): ThreadShare {
  if (!SHARES.has(environment)) SHARES.set(environment, new ThreadShare(environment))
  return SHARES.get(environment) as ThreadShare
}

/**
 * Schedules the time slices of all backlogs on a thread. In a simulation, where work takes no time,
 * `defer` just schedules a task.
 */
export class ThreadShare {
  /**
   * The number of handlers and subscriber callbacks that this event-loop turn has started, and that
   * may continue after an `await`.
   */
  starts = 0
  readonly #environment: ThreadEnvironment
  readonly #extra = new ExtraTime()
  /**
   * The backlogs that wait to run, in the order in which they yielded. Each also has a scheduled
   * task, which does nothing if an extra cycle has already run the backlog.
   */
  readonly #waiting = new Set<Waiting>()
  /** How many of the waiting backlogs have yet to run in the current cycle. */
  #due = 0
  /**
   * The kind of cycle that is running, where a cycle gives each waiting backlog one time slice. It
   * is `none` during the application's other work.
   *
   * The `usual` cycle starts when the first backlog of a turn runs. If the other work took long,
   * `extra` cycles follow it, until no backlog or no extra time is left.
   */
  #cycle: 'none' | 'usual' | 'extra' = 'none'
  /** How long the application's other work took in the latest event-loop turn. */
  #otherMs = 0
  /** When the last cycle of the previous turn ended; undefined while turns are not timed. */
  #turnSinceMs: number | undefined
  /** How long the backlogs have run since `#turnSinceMs`, excluding the current task. */
  #ownMs = 0
  /** Whether any backlog has yielded since `#turnSinceMs`. */
  #hasYielded = false
  /** When the current task began to run a backlog, or undefined if it is not running one. */
  #taskSinceMs: number | undefined
  /**
   * Whether `enter` was called again during the current task, so that `#endTask` must wait for
   * further microtasks.
   */
  #goesOn = false

  constructor(environment: ThreadEnvironment) {
    this.#environment = environment
  }

  /**
   * Returns whether a slice that has waited `waitedMs` belongs to an extra cycle, and is not its
   * backlog's first slice after the application's other work.
   */
  isExtra(waitedMs: number): boolean {
    return this.#cycle === 'extra' && waitedMs < this.#otherMs
  }

  /**
   * Schedules the next slice of a backlog, for the next event-loop turn or an extra cycle of this
   * turn.
   */
  defer(work: () => void): void {
    this.#hasYielded = true
    this.#add(work)
    if (this.#turnSinceMs !== undefined) return
    this.#turnSinceMs = this.#environment.monotonicMs()
    this.starts = 0
    this.enter()
  }

  /** Accounts the rest of the current task, including its microtasks, as backlog time. */
  enter(): void {
    if (this.#turnSinceMs === undefined || this.#environment.atTaskEnd === undefined) return
    this.#goesOn = this.#taskSinceMs !== undefined
    if (this.#goesOn) return
    this.#taskSinceMs = this.#environment.monotonicMs()
    this.#environment.atTaskEnd(this.#endTask)
  }

  /**
   * Keeps extra cycles from making an event-loop turn longer than `turnMs()`.
   * @returns a function that removes the limit
   */
  limitTurns(turnMs: () => number): () => void {
    this.#extra.limits.add(turnMs)
    return () => void this.#extra.limits.delete(turnMs)
  }

  #add(work: () => void): void {
    const waiting = { work }
    this.#waiting.add(waiting)
    runTask(this.#environment, () => this.#run(waiting))
  }

  #run(waiting: Waiting): void {
    if (!this.#waiting.has(waiting)) return
    if (this.#cycle === 'none') this.#cycle = 'usual'
    this.#due = (this.#due || this.#waiting.size) - 1
    this.#waiting.delete(waiting)
    const isOpen = this.#taskSinceMs !== undefined
    this.#taskSinceMs ??= this.#environment.monotonicMs()
    try {
      waiting.work()
    } finally {
      if (this.#environment.atTaskEnd === undefined) this.#endTask()
      else if (!isOpen) this.#environment.atTaskEnd(this.#endTask)
    }
  }

  readonly #endTask = (): void => {
    if (this.#goesOn) {
      this.#goesOn = false
      return this.#environment.atTaskEnd?.(this.#endTask)
    }
    const nowMs = this.#environment.monotonicMs()
    this.#ownMs += nowMs - (this.#taskSinceMs ?? nowMs)
    this.#taskSinceMs = undefined
    if (this.#cycle === 'usual' && this.#due === 0) this.#endUsualCycle(nowMs)
    else if (this.#cycle === 'extra') {
      if (this.#due === 0) this.#extra.cycles++
      this.#runExtra(nowMs)
    }
  }

  #endUsualCycle(nowMs: number): void {
    this.#otherMs = nowMs - (this.#turnSinceMs ?? nowMs) - this.#ownMs
    // Grant no extra time in a simulation: work takes no time there, so a long turn is a simulated
    // pause.
    const isVirtual = this.#environment.task === undefined && this.#ownMs === 0
    if (isVirtual || this.#otherMs <= TASK_MS_MAX || !this.#hasYielded) return this.#endTurn(nowMs)
    if (this.#waiting.size > 0) this.#extra.grant(this.#otherMs, this.#ownMs, nowMs)
    this.#cycle = 'extra'
    this.#runExtra(nowMs)
  }

  #runExtra(nowMs: number): void {
    const [next] = this.#waiting
    // Schedule an empty task so that the next turn is still measured, and a backlog that arrives in
    // it gets extra time too.
    if (next === undefined) this.#add(() => {})
    if (next === undefined || !this.#extra.allows(this.starts, nowMs)) this.#endTurn(nowMs)
    else if (this.#environment.atTaskEnd !== undefined) this.#run(next)
    else this.#environment.microtask(() => this.#run(next))
  }

  #endTurn(nowMs: number): void {
    this.#cycle = 'none'
    this.#due = this.#ownMs = this.starts = 0
    this.#hasYielded = false
    this.#turnSinceMs = this.#waiting.size > 0 ? nowMs : undefined
  }
}
