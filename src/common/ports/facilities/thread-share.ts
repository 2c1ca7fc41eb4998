/**
 * Divides a thread between the backlogs of its nodes and the application's other work.
 *
 * A backlog works for one slice of time, and then yields to the event loop. If other work makes a
 * turn of the loop last 100 ms, that leaves the backlog a twentieth of the thread. Longer slices
 * would not do: each backlog would take the others for other work, and all would grow together.
 *
 * So all backlogs yield here, where their time is told from the rest. Each runs once in every turn.
 * After the last of them, they run again in extra cycles, while there is extra time:
 *
 *     ── other work ──┤ A B │ A B │ A B │ A ├── other work ──
 *                           └ extra cycles ─┘
 */
import { type Environment, TASK_MS_MAX, runTask } from '../environment.ts'
import { ExtraTime } from './extra-time.ts'

export type ThreadEnvironment = Omit<Environment, 'random'>

/** Work that has yielded. The same function may wait several times. */
interface Waiting {
  readonly work: () => void
}

const SHARES = new WeakMap<ThreadEnvironment, ThreadShare>()

/** Returns the share of all nodes with this environment. In production, all have the same one. */
export function threadShareOf(environment: ThreadEnvironment): ThreadShare {
  if (!SHARES.has(environment)) SHARES.set(environment, new ThreadShare(environment))
  return SHARES.get(environment) as ThreadShare
}

/** On a clock that stands still during work, as in a simulation, `defer` is a plain task. */
export class ThreadShare {
  /** The work that the present turn has started, and that may go on after an `await`. */
  starts = 0
  readonly #environment: ThreadEnvironment
  readonly #extra = new ExtraTime()
  /** In the order of yielding. Each has a task, which does nothing if an extra cycle came first. */
  readonly #waiting = new Set<Waiting>()
  /** How many of the waiting still belong to the present cycle. */
  #due = 0
  /**
   * The kind of cycle that is running. It is `none` during other work.
   *
   *     none ── a backlog runs ──► usual ── all have run, after long other work ──► extra
   *      ▲                           │ all have run, otherwise                        │
   *      └───────────────────────────┴──────────── no backlog or extra time is left ──┘
   */
  #cycle: 'none' | 'usual' | 'extra' = 'none'
  /** What other work has taken of the latest turn. */
  #otherMs = 0
  /** When the last cycle of the previous turn ended; undefined while turns are not timed. */
  #turnSinceMs: number | undefined
  /** What the backlogs have taken since then, without the present task. */
  #ownMs = 0
  /** Whether a backlog has yielded since then. */
  #hasYielded = false
  /** Since when the present task works for a backlog; undefined if it does not. */
  #taskSinceMs: number | undefined
  /** Whether `enter` was called again since the present task last ran out of microtasks. */
  #goesOn = false

  constructor(environment: ThreadEnvironment) {
    this.#environment = environment
  }

  /**
   * Returns whether a slice that has waited this long is extra, and not the first after other work.
   */
  isExtra(waitedMs: number): boolean {
    return this.#cycle === 'extra' && waitedMs < this.#otherMs
  }

  /** Runs the next slice of a backlog: in the next turn, or in an extra cycle of this one. */
  defer(work: () => void): void {
    this.#hasYielded = true
    this.#add(work)
    if (this.#turnSinceMs !== undefined) return
    this.#turnSinceMs = this.#environment.monotonicMs()
    this.starts = 0
    this.enter()
  }

  /** Counts the rest of the present task, with its microtasks, as the work of a backlog. */
  enter(): void {
    if (this.#turnSinceMs === undefined || this.#environment.atTaskEnd === undefined) return
    this.#goesOn = this.#taskSinceMs !== undefined
    if (this.#goesOn) return
    this.#taskSinceMs = this.#environment.monotonicMs()
    this.#environment.atTaskEnd(this.#endTask)
  }

  /**
   * Keeps extra cycles from making a turn longer than `turnMs` returns. @returns lifts the limit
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
    // In virtual time, work takes no time, and a long turn is a simulated pause.
    const isVirtual = this.#environment.task === undefined && this.#ownMs === 0
    if (isVirtual || this.#otherMs <= TASK_MS_MAX || !this.#hasYielded) return this.#endTurn(nowMs)
    if (this.#waiting.size > 0) this.#extra.grant(this.#otherMs, this.#ownMs, nowMs)
    this.#cycle = 'extra'
    this.#runExtra(nowMs)
  }

  #runExtra(nowMs: number): void {
    const [next] = this.#waiting
    // An empty task times the next turn, so that a backlog which arrives in it gets extra time too.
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
