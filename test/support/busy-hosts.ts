/** Nodes on models of event loops, whose clocks move only by the work that a test books. */
import { Subscription } from 'rxjs'
import { type Environment, type Transport, openNode } from '../../src/index.ts'

type Open = (...args: Parameters<typeof openNode>) => ReturnType<typeof openNode>
type Work = () => void
interface Timed {
  readonly atMs: number
  readonly work: Work
}

/** One thread. As in Node.js, a turn runs the due timers, then the sockets, and then the tasks. */
export class Thread {
  nowMs = 0
  readonly timers = new Set<Timed>()
  readonly socket = new Set<Timed>()
  readonly #tasks: Work[] = []
  readonly #microtasks: Work[] = []
  readonly #atTaskEnd: Work[] = []
  #phase = 0
  #due: Work[] = []
  #seed: number
  readonly environment = {
    monotonicMs: () => this.nowMs,
    random: () => (this.#seed = (this.#seed * 48_271) % 2_147_483_647) / 2_147_483_647,
    microtask: (work: Work) => void this.#microtasks.push(work),
    atTaskEnd: (work: Work) => void this.#atTaskEnd.push(work),
    task: (work: Work) => void this.#tasks.push(work),
    scheduler: {
      now: () => this.nowMs,
      schedule: (work: (state: unknown) => void, ms = 0, state?: unknown) => {
        const action = new Subscription()
        const schedule = (next: unknown, delayMs = 0) => {
          action.add(this.after(delayMs, () => work.call(action, next)))
          return action
        }
        return Object.assign(action, { schedule }).schedule(state, ms)
      },
    },
  } satisfies Record<string, unknown> as Required<Environment>

  constructor(seed = 1) {
    this.#seed = seed * 7_919
  }

  work(ms: number): number {
    return (this.nowMs += ms)
  }

  after(ms: number, work: Work): Subscription {
    const subscription = new Subscription(() => this.timers.delete(timer))
    const timer: Timed = {
      atMs: this.nowMs + Math.max(1, ms),
      work: () => subscription.closed || work(),
    }
    this.timers.add(timer)
    return subscription
  }

  /** Runs a job that yields after each piece, and rests if `restMs` is given. */
  keepBusy(pieceMs: number | (() => number), restMs = 0): Subscription {
    const job = new Subscription()
    const piece = () => {
      if (job.closed) return
      this.work(typeof pieceMs === 'number' ? pieceMs : pieceMs())
      if (restMs > 0) this.after(restMs, piece)
      else this.environment.task(piece)
    }
    this.environment.task(piece)
    return job
  }

  /** Returns a growing list of the gaps between the runs of a timer of 1 ms. */
  timerGaps(): number[] {
    const gaps: number[] = []
    const wait = (sinceMs: number) =>
      this.after(1, () => {
        gaps.push(this.nowMs - sinceMs)
        wait(this.nowMs)
      })
    wait(this.nowMs)
    return gaps
  }

  get nextMs(): number {
    if (this.#due.length + this.#tasks.length > 0) return this.nowMs
    let nextMs = Infinity
    for (const { atMs } of [...this.timers, ...this.socket]) nextMs = Math.min(nextMs, atMs)
    return Math.max(this.nowMs, nextMs)
  }

  step(): void {
    this.nowMs = this.nextMs
    while (this.#due.length === 0) {
      const source = [this.timers, this.socket, undefined][this.#phase++ % 3]
      this.#due = source === undefined ? this.#tasks.splice(0) : this.#takeDue(source)
    }
    this.#due.shift()!()
    this.endTask()
  }

  endTask(): void {
    while (this.#microtasks.length + this.#atTaskEnd.length > 0) {
      while (this.#microtasks.length > 0) this.#microtasks.shift()!()
      for (const work of this.#atTaskEnd.splice(0)) work()
    }
  }

  #takeDue(source: Set<Timed>): Work[] {
    const due = [...source].filter(({ atMs }) => atMs <= this.nowMs)
    for (const timed of due) source.delete(timed)
    return due.toSorted((a, b) => a.atMs - b.atMs).map(({ work }) => work)
  }
}

/** Runs threads side by side for some time. */
export function runThreads(threads: readonly Thread[], ms: number): void {
  const untilMs = Math.min(...threads.map(({ nowMs }) => nowMs)) + ms
  for (const thread of threads) thread.endTask()
  for (;;) {
    const first = threads.reduce((a, b) => (b.nextMs < a.nextMs ? b : a))
    if (first.nextMs >= untilMs) break
    first.step()
  }
  for (const thread of threads) thread.nowMs = Math.max(thread.nowMs, untilMs)
}

/** Opens one node on each thread. All frames of a node share a link, whose speed a test may set. */
export function openHosts(threads: readonly Thread[], open: Open = openNode) {
  const link = { bytesPerSecond: 1e9, latencyMs: 0.1 }
  const freeMs = threads.map(() => 0)
  const bindings: Parameters<Transport['bind']>[2][] = []
  const callers: { index: number; handler: Parameters<Transport['connect']>[2] }[] = []
  type Frame = readonly Uint8Array[]
  const carry = (from: number, to: number, frame: Frame, take: (frame: Frame) => void) => {
    const copy = frame.map((part) => Buffer.from(part))
    const bytes = copy.reduce((sum, part) => sum + part.length, 0)
    const startMs = Math.max(freeMs[from]!, threads[from]!.nowMs)
    freeMs[from] = startMs + (1_000 * bytes) / link.bytesPerSecond
    threads[to]!.socket.add({ atMs: freeMs[from] + link.latencyMs, work: () => take(copy) })
  }
  const transportOf = (index: number): Transport => ({
    name: 'model',
    bind: (endpoint, _, handler) => {
      const { task } = threads[index]!.environment
      bindings[index] = handler
      task(() => handler.bound(endpoint))
      return {
        send: (id, frame) => {
          const caller = callers[Number(id)]
          if (caller) carry(index, caller.index, frame, (copy) => caller.handler.frame(copy))
        },
        close: () => task(() => handler.closed()),
      }
    },
    connect: (endpoint, _, handler) => {
      const { task } = threads[index]!.environment
      const to = Number(endpoint.at(-1))
      const id = String(callers.push({ index, handler }) - 1)
      task(() => handler.opened())
      return {
        send: (frame) => carry(index, to, frame, (copy) => bindings[to]!.frame(id, copy)),
        close: () => {
          delete callers[Number(id)]
          carry(index, to, [], () => bindings[to]!.disconnected(id))
          task(() => handler.closed('closed'))
        },
      }
    },
  })
  const peers = threads.map((_, index) => ({ pid: index + 1, endpoint: `inproc://${index}` }))
  const nodes = threads.map(({ environment }, index) =>
    open({ peers }, index + 1, { environment, transport: transportOf(index) }),
  )
  const run = (ms: number) => runThreads(threads, ms)
  run(100)
  return { nodes, link, run }
}
