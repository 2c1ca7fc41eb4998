/**
 * Lets Node.js run its ticks and microtasks, without a turn of the event loop.
 *
 * Node.js reports unhandled rejections once both queues are empty, and then checks the queues
 * again. So we reject a sentinel promise, whose report signals that they are empty. We continue in
 * a tick, after the application's own rejections have been reported. No real timer or socket can
 * run in between.
 */
import { runInThisContext } from 'node:vm'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Replacements } from '../time/replacements.ts'

/**
 * The real `process` object. Under Jest, the global `process` is a copy that receives no events.
 */
export const realProcess = runInThisContext('process') as NodeJS.Process
const { nextTick } = realProcess

const EMPTY_QUEUES = new Error('the queues of Node.js are empty')

/** Receives the unhandled errors that would otherwise end the real process. */
export interface QueueObserver {
  /**
   * Runs `work` without attributing the promises and ticks that it creates to any process or to the
   * test.
   */
  unowned(work: () => void): void
  onRejected(reason: unknown, promise: object): void
  onUncaught(error: unknown): void
}

/** Calls the real `process.nextTick`, even if fake timers have replaced it. */
export function realNextTick(work: () => void): void {
  nextTick(work)
}

/**
 * Takes over the real process's events for unhandled errors, until `replacements` are restored.
 * @returns a function that schedules one call of `onEmpty` for when the tick and microtask queues
 *   are empty
 */
export function watchQueues(
  replacements: Replacements,
  observer: QueueObserver,
  onEmpty: () => void,
): () => void {
  const goOn = (): void => nextTick(onEmpty)
  listenAlone(replacements, 'unhandledRejection', (reason, promise) => {
    if (reason === EMPTY_QUEUES) observer.unowned(goOn)
    else observer.onRejected(reason, promise as object)
  })
  // Ignore rejections, which `--unhandled-rejections=strict` reports here before
  // `unhandledRejection`.
  listenAlone(replacements, 'uncaughtException', (error, origin) => {
    if (origin !== 'unhandledRejection') observer.onUncaught(error)
  })
  // Suppress Node.js's warning about a rejection that is handled late. If the rejection matters,
  // the run has already failed by then.
  listenAlone(replacements, 'rejectionHandled', () => undefined)
  const reject = (): void => void Promise.reject(EMPTY_QUEUES)
  return () => observer.unowned(reject)
}

function listenAlone(
  replacements: Replacements,
  event: string,
  listener: (...args: unknown[]) => void,
): void {
  const emitter: NodeJS.EventEmitter = realProcess
  const others = emitter.rawListeners(event) as (() => void)[]
  emitter.removeAllListeners(event).on(event, listener)
  replacements.onRestore(() => {
    emitter.removeAllListeners(event)
    for (const other of others) emitter.on(event, other)
  })
}

/**
 * Returns whether `--unhandled-rejections=warn` is set, which would warn of each sentinel
 * rejection.
 */
export function warnsOfEachRejection(): boolean {
  const flags = `${realProcess.env['NODE_OPTIONS'] ?? ''} ${realProcess.execArgv.join(' ')}`
  return [...flags.matchAll(/--unhandled[-_]rejections[= ](\S+)/g)].at(-1)?.[1] === 'warn'
}

/**
 * Calls `onTurn` if the event loop turns twice during a run, as on a runtime that does not report
 * unhandled rejections. One turn is tolerated, because an exception in a tick can cause it.
 */
export function watchEventLoop(
  replacements: Replacements,
  { unowned }: Pick<QueueObserver, 'unowned'>,
  onTurn: () => void,
): void {
  let isOver = false
  replacements.onRestore(() => (isOver = true))
  const second = (): void => void (isOver || onTurn())
  runtime.setImmediate(() => isOver || unowned(() => runtime.setImmediate(second)))
}
