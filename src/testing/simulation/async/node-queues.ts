/**
 * Lets Node.js run its ticks and microtasks, without a turn of the event loop.
 *
 * Node.js reports unhandled rejections once both queues are empty, and then looks at them again. So
 * a rejected promise of our own tells when they are empty, and a tick from its report continues
 * after the reports of the application's rejections. No real timer or socket can run in between.
 */
import { runInThisContext } from 'node:vm'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Replacements } from '../time/replacements.ts'

/** The global `process` of Jest is a copy, which gets no events. */
export const realProcess = runInThisContext('process') as NodeJS.Process
const { nextTick } = realProcess

const EMPTY_QUEUES = new Error('the queues of Node.js are empty')

/** Receives what would otherwise end the real process. */
export interface QueueObserver {
  /** Runs `work` so that the promises and ticks it creates belong to nobody. */
  unowned(work: () => void): void
  onRejected(reason: unknown, promise: object): void
  onUncaught(error: unknown): void
}

/** Queues a tick, whatever fake timers have replaced. */
export function realNextTick(work: () => void): void {
  nextTick(work)
}

/**
 * Takes over the process's events for errors, until `replacements` are restored.
 *
 * @returns a function that has `onEmpty` called once the queues are empty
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
  // With --unhandled-rejections=strict, a rejection comes here first.
  listenAlone(replacements, 'uncaughtException', (error, origin) => {
    if (origin !== 'unhandledRejection') observer.onUncaught(error)
  })
  // Without a listener, Node.js warns of a rejection that is handled late; the run has failed then.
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

/** Returns whether Node.js would print a warning for each of our rejections. */
export function warnsOfEachRejection(): boolean {
  const flags = `${realProcess.env['NODE_OPTIONS'] ?? ''} ${realProcess.execArgv.join(' ')}`
  return [...flags.matchAll(/--unhandled[-_]rejections[= ](\S+)/g)].at(-1)?.[1] === 'warn'
}

/**
 * Calls `onTurn` if the event loop turns twice, as on a runtime that reports no rejections. One
 * turn can follow an exception in a tick.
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
