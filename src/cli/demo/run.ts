/** One run of the demo: starts the workers, kills one of them, and counts what they report. */
import { type ChildProcess, fork } from 'node:child_process'
import type { ParentMessage, SentEnvelopes, SequenceRange, WorkerMessage } from './ipc.ts'
import { Subject, debounceTime, filter, firstValueFrom, map, merge, startWith } from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { CommandError } from '../errors.ts'
import { DeliveryCount } from './delivery-count.ts'
import type { PeerProgress } from './progress.ts'
import { fileURLToPath } from 'node:url'
import { once } from 'node:events'
import { wallClockMs } from './ipc.ts'

/** The demo gives up after this time without progress. */
const STALL_MS = 30_000
/** The fraction of the messages that serves as warm-up, and is excluded from the rate. */
const WARM_UP = 0.25
/**
 * The traffic of the restart phase. It lasts two seconds, and a process is killed a quarter of the
 * way in.
 */
const STREAM = { messages: 2_000, perSecond: 1_000, killedAfter: 0.25 }

/** The result of all processes broadcasting at full speed. */
export interface BroadcastResult {
  readonly peers: number
  readonly sent: number
  readonly delivered: number
  readonly dead: number
  readonly lost: number
  readonly duplicated: number
  readonly seconds: number
  readonly perSecond: number
}

/** The result of steady broadcasts while one process was killed and restarted. */
export interface RestartResult {
  readonly pid: number
  /** The time from the kill until the process was reconnected to all peers. */
  readonly downMs: number
  /** Messages between the surviving processes. */
  readonly delivered: number
  readonly lost: number
  readonly duplicated: number
  /** Messages to the killed process: `sent = delivered + dead letters`. */
  readonly toKilled: {
    readonly sent: number
    readonly delivered: number
    readonly unknown: number
    readonly notDelivered: number
  }
}

interface Worker {
  readonly child: ChildProcess
  state: PeerProgress['state']
  envelopes: SentEnvelopes
  stderr: string
}

/**
 * Runs the demo once. Call `connect`, `broadcast` and `restartOne` in order, and always `kill` at
 * the end.
 */
export class DemoRun {
  readonly #config: string
  readonly #peers: number
  readonly #log: (line: string) => void
  readonly #workers = new Map<number, Worker>()
  /** Emits after each message from a worker, and errors if the run fails. */
  readonly #changed = new Subject<void>()
  #count: DeliveryCount
  /** The first sequence number of the current phase. */
  #first = 0
  /**
   * The pid of the killed process. Its own messages are not counted, because the kill may cut them
   * off.
   */
  #victim: number | undefined
  #lastReceivedMs = 0
  #ended = false

  /** @param config path of a config with the pids 1 to `peers` */
  constructor(config: string, peers: number, log: (line: string) => void) {
    this.#config = config
    this.#peers = peers
    this.#log = log
    this.#count = new DeliveryCount(peers, 0)
  }

  /** Starts all workers, and resolves when each is connected to all others. */
  async connect(): Promise<void> {
    for (let pid = 1; pid <= this.#peers; pid++) this.#start(pid)
    await this.#untilReady()
  }

  /** Makes each process broadcast `messages` messages at full speed. */
  async broadcast(messages: number): Promise<BroadcastResult> {
    const count = (this.#count = new DeliveryCount(this.#peers, messages))
    const { expected } = count
    const startMs = (this.#lastReceivedMs = wallClockMs())
    this.#sendToAll({ first: 0, end: messages })
    await this.#until(() => count.delivered >= expected * WARM_UP)
    const [warmMs, warm] = [this.#lastReceivedMs, count.delivered]
    const isSettled = (): boolean => this.#isSettled(messages)
    await this.#until(
      () => count.delivered + this.#total('notDelivered') >= expected && isSettled(),
    )
    for (const worker of this.#workers.values()) worker.state = 'done'
    const { delivered, lost, duplicated, invented } = count
    const endMs = this.#lastReceivedMs
    // A short run may arrive in a single report. The rate then includes the warm-up.
    const isRated = delivered > warm && endMs > warmMs
    const [rated, ratedMs] = isRated
      ? [delivered - warm, endMs - warmMs]
      : [delivered, endMs - startMs]
    return {
      peers: this.#peers,
      sent: this.#total('sent'),
      delivered,
      dead: this.#total('unknown') + this.#total('notDelivered'),
      lost,
      duplicated: duplicated + invented,
      seconds: Math.round(endMs - startMs) / 1000,
      perSecond: Math.round((rated / Math.max(ratedMs, 1)) * 1000),
    }
  }

  /**
   * Kills and restarts a process while all processes broadcast at a steady rate.
   * @param first how many messages each process has already broadcast
   */
  async restartOne(first: number): Promise<RestartResult> {
    const pid = victimOf(this.#peers)
    const { messages, perSecond, killedAfter } = STREAM
    const count = (this.#count = new DeliveryCount(this.#peers, messages))
    this.#first = first
    this.#victim = pid
    const living = [...this.#workers.keys()].filter((one) => one !== pid)
    const deliveredBefore = this.#total('delivered', living)
    this.#sendToAll({ first, end: first + messages, perSecond })
    await this.#until(() => count.receivedBy(pid) >= living.length * messages * killedAfter)

    const killedMs = wallClockMs()
    await this.#replace(pid)
    await this.#untilReady()
    const downMs = Math.round(wallClockMs() - killedMs)
    this.#log(`node ${pid} is back after ${downMs} ms`)

    const expected = living.length * (living.length - 1) * messages
    const delivered = (): number => living.reduce((sum, one) => sum + count.receivedBy(one), 0)
    const isSettled = (): boolean => this.#isSettled(first + messages, living)
    await this.#until(() => delivered() >= expected && isSettled())
    for (const worker of this.#workers.values()) worker.state = 'done'
    return {
      ...{ pid, downMs, delivered: delivered(), lost: expected - delivered() },
      duplicated: count.duplicated + count.invented,
      toKilled: {
        sent: living.length * messages,
        delivered: this.#total('delivered', living) - deliveredBefore - delivered(),
        unknown: this.#total('unknown', living),
        notDelivered: this.#total('notDelivered', living),
      },
    }
  }

  /** Kills all workers, and resolves when they have exited. */
  async kill(): Promise<void> {
    this.#ended = true
    await Promise.all([...this.#workers.values()].map(({ child }) => killChild(child)))
  }

  rows(): PeerProgress[] {
    const { messages } = this.#count
    return [...this.#workers].map(([pid, { state }]) => {
      const senders = this.#peers - (this.#victim === undefined || this.#victim === pid ? 1 : 2)
      return { pid, state, received: this.#count.receivedBy(pid), expected: senders * messages }
    })
  }

  /** Kills a process with SIGKILL, and starts a new one with the same node pid. */
  async #replace(pid: number): Promise<void> {
    const worker = this.#workers.get(pid)
    if (worker === undefined) return
    worker.state = 'killed'
    await killChild(worker.child)
    this.#log(`node ${pid} was killed (SIGKILL of process ${worker.child.pid})`)
    if (!this.#ended) this.#start(pid)
  }

  #start(pid: number): void {
    const program = fileURLToPath(new URL('./worker.js', import.meta.url))
    const child = fork(program, [this.#config, String(pid)], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    const envelopes = { sent: 0, delivered: 0, inFlight: 0, unknown: 0, notDelivered: 0 }
    const worker: Worker = { child, state: 'starting', envelopes, stderr: '' }
    this.#workers.set(pid, worker)
    child.stderr?.on('data', (text: Buffer) => (worker.stderr += text.toString()))
    child.on('message', (message: WorkerMessage) => this.#onMessage(pid, worker, message))
    child.on('error', (error) => this.#changed.error(error))
    child.on('exit', (code, signal) => {
      if (this.#ended || worker.state === 'killed') return
      const how = signal === null ? `exited with code ${code}` : `was killed by ${signal}`
      const text = `node ${pid} ${how}\n${worker.stderr}`.trimEnd()
      this.#changed.error(new CommandError(text))
    })
  }

  #onMessage(pid: number, worker: Worker, message: WorkerMessage): void {
    if (this.#ended) return
    switch (message.type) {
      case 'open':
        worker.state = 'connecting'
        break
      case 'ready':
        worker.state = 'ready'
        this.#log(`node ${pid} is ready (process ${worker.child.pid})`)
        break
      case 'report':
        worker.envelopes = message.envelopes
        this.#count.add(pid, this.#counted(message.ranges))
        this.#lastReceivedMs = Math.max(this.#lastReceivedMs, message.atMs)
        break
      case 'failed': {
        const text = `node ${pid} could not start: ${message.message}`
        const isTaken = message.code === 'ADDRESS_IN_USE'
        const error = isTaken ? new ClusterError(message.code, text) : new CommandError(text)
        this.#changed.error(error)
        return
      }
    }
    this.#changed.next()
  }

  /**
   * Drops the ranges that the killed process sent, and renumbers the rest from 0 for the current
   * phase.
   */
  #counted(ranges: readonly SequenceRange[]): readonly SequenceRange[] {
    return ranges
      .filter(([sender]) => sender !== this.#victim)
      .map(([sender, first, last]) => [sender, first - this.#first, last - this.#first])
  }

  #sendToAll(message: ParentMessage): void {
    for (const worker of this.#workers.values()) {
      worker.state = 'sending'
      // Errors are ignored: if the worker has died, its `exit` reports it.
      if (worker.child.connected) worker.child.send(message, () => undefined)
    }
  }

  /** Sums one envelope counter over some nodes. */
  #total(key: keyof SentEnvelopes, pids: Iterable<number> = this.#workers.keys()): number {
    return [...pids].reduce((sum, pid) => sum + (this.#workers.get(pid)?.envelopes[key] ?? 0), 0)
  }

  /** Returns whether the nodes have sent all their broadcasts, and none is still in flight. */
  #isSettled(messages: number, pids: Iterable<number> = this.#workers.keys()): boolean {
    const all = [...pids]
    const expected = all.length * (this.#peers - 1) * messages
    return this.#total('sent', all) >= expected && this.#total('inFlight', all) === 0
  }

  async #untilReady(): Promise<void> {
    const waiting = (): readonly string[] =>
      [...this.#workers].flatMap(([pid, { state }]) =>
        state === 'starting' || state === 'connecting' ? [`node ${pid} is ${state}`] : [],
      )
    if (await this.#until(() => waiting().length === 0)) return
    throw new CommandError(`no progress for ${STALL_MS / 1000} s: ${waiting().join(', ')}`)
  }

  /** Waits until something is true. @returns false if nothing has changed for 30 s */
  async #until(isTrue: () => boolean): Promise<boolean> {
    const changed = this.#changed.pipe(startWith(undefined))
    const happened = changed.pipe(
      filter(isTrue),
      map(() => true),
    )
    const stalled = changed.pipe(
      debounceTime(STALL_MS),
      map(() => false),
    )
    const result = await firstValueFrom(merge(happened, stalled))
    if (!result) this.#log(`nothing has changed for ${STALL_MS / 1000} s`)
    return result
  }
}

/** Returns the pid to kill, which is in the middle of the range. */
export function victimOf(peers: number): number {
  return Math.ceil((peers + 1) / 2)
}

/** Kills a process, and waits until it has exited. */
export async function killChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = once(child, 'exit')
  child.kill('SIGKILL')
  await exited
}
