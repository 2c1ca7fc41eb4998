/** Runs a protocol in a simulated process, with the environment of that process. */
import { isError, isPromise } from '../../../common/base/built-ins.ts'
import { EMPTY, Observable, Subscription, concat, from, isObservable, mergeMap } from 'rxjs'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import type { SimulatedLocal, SimulationOptions } from '../world.ts'
import type { SimProcess } from './sim-process.ts'
import { checkArgument, withMethods } from '../../../common/model/check-arguments.ts'
import { simulation } from '../../../common/ports/stand-ins.ts'
import { runWork } from '../time/virtual-clock.ts'
import { VirtualScheduler } from '../time/virtual-scheduler.ts'

const A_SUBSCRIPTION = withMethods('an Observable, a Subscription or nothing', 'unsubscribe')

/** Observes the protocol of one process. */
export interface ProtocolObserver {
  output(value: unknown): void
  /** Called when the protocol throws, or its Observable errors. */
  failed(text: string, cause: unknown): void
}

/** Returns the environment for the node of a process. */
export function environmentOf(process: SimProcess): Environment {
  return {
    scheduler: new VirtualScheduler(process),
    random: process.random,
    monotonicMs: () => process.nowMs,
    microtask: (work) => process.microtask(work),
  }
}

/** Returns the scheduler for a protocol. It calls `onFired` before each timer's callback. */
export function protocolScheduler(process: SimProcess, onFired: () => void): VirtualScheduler {
  return new VirtualScheduler({
    get nowMs() {
      return process.protocolMs
    },
    at: (atMs, work) =>
      process.protocolAt(atMs, () => {
        onFired()
        runWork(work)
      }),
  })
}

/** Returns the `local` argument for the protocol of a process. */
export function localOf(process: SimProcess, scheduler: VirtualScheduler): SimulatedLocal {
  const { pid, restarts, storage, shared, random } = process
  return {
    pid,
    restarts,
    scheduler,
    random,
    storage,
    shared,
    output: (value) => process.onOutput?.(value),
    report: (state) => void (process.reported = state),
    get disk() {
      return process.disk
    },
  }
}

/** The values that each `Subject` emitted without subscribers while its process was starting. */
export const EARLY_OUTPUTS = new WeakMap<object, unknown[]>()

/**
 * Turns the promise of an async protocol into an Observable of its outputs. The promise may resolve
 * with an Observable of outputs, or with a Subscription, which the result then owns. Any other
 * value, such as an application object, is ignored.
 */
function outputsOf(result: Promise<unknown>, process: SimProcess): Observable<unknown> {
  const started = (value: unknown): Observable<unknown> => {
    process.isStarting = false
    if (isObservable(value)) {
      const early = EARLY_OUTPUTS.get(value) ?? []
      EARLY_OUTPUTS.delete(value)
      return concat(early, value)
    }
    return A_SUBSCRIPTION.accepts(value) ? new Observable(() => value as Subscription) : EMPTY
  }
  return from(result).pipe(mergeMap(started))
}

/**
 * Returns whether a protocol takes the `commands` argument. A third parameter with a default has
 * another purpose, and `length` does not count it. A `(...args)` wrapper has a `length` of 0.
 */
export function takesCommands({ length }: NonNullable<SimulationOptions['protocol']>): boolean {
  return length === 0 || length >= 3
}

/**
 * Runs a protocol, which ends when the result is unsubscribed. Call it as the protocol's process.
 */
export function runProtocol(
  protocol: NonNullable<SimulationOptions['protocol']>,
  node: ClusterNode,
  process: SimProcess,
  scheduler: VirtualScheduler,
  observer: ProtocolObserver,
): Subscription {
  const running = new Subscription()
  process.onOutput = (value) => observer.output(value)
  const error = (cause: unknown): void => {
    observer.failed(isError(cause) ? `${cause.name}: ${cause.message}` : String(cause), cause)
  }
  try {
    process.isStarting = true
    const commands = takesCommands(protocol) ? [process.commands.asObservable()] : []
    const returned = protocol(node, localOf(process, scheduler), ...commands)
    // Test `isPromise` last: it reads `then`, which triggers the costly detection of awaited
    // Observables.
    process.isStarting = simulation.standIns !== undefined && isPromise(returned)
    const result = process.isStarting ? outputsOf(returned as never, process) : returned
    const next = (value: unknown): void => observer.output(value)
    if (isObservable(result)) running.add(result.subscribe({ next, error }))
    else if (result !== undefined) {
      checkArgument('protocol', 'result', result, A_SUBSCRIPTION)
      running.add(result)
    }
  } catch (cause) {
    error(cause)
  }
  return running
}
