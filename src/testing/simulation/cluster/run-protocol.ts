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
  /** The protocol threw, or its Observable errored. */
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

/** Returns the scheduler for a protocol; `onFired` is called before the work of each timer. */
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

/** Returns the environment for the protocol of a process. */
export function localOf(process: SimProcess, scheduler: VirtualScheduler): SimulatedLocal {
  const { pid, restarts, storage, shared, random } = process
  return {
    pid,
    restarts,
    life: restarts,
    chance: random,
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

/** The values that a `Subject` has emitted to nobody while its process was starting. */
export const EARLY_OUTPUTS = new WeakMap<object, unknown[]>()

/**
 * Turns the promise of an async protocol into an Observable: of its outputs if it resolves with
 * them, or one that owns its Subscription. Other values, such as the application, are no outputs.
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
 * Returns whether a protocol gets its commands. `length` omits a third parameter with a default, which
 * has another purpose and keeps it. It is 0 for a wrapper with `(...args)`.
 */
export function takesCommands({ length }: NonNullable<SimulationOptions['protocol']>): boolean {
  return length === 0 || length >= 3
}

/** Runs a protocol; call it as its process. Unsubscribing ends the protocol. */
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
    // `isPromise` comes last, because it reads `then`, which starts the costly watch for awaited calls.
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
