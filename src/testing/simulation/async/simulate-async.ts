/** `simulateAsync`: the same simulation, for code with promises and the timers of Node.js. */
import { syncBuiltinESMExports } from 'node:module'
import { type Rule, A_FUNCTION, checkArgument } from '../../../common/model/check-arguments.ts'
import { warnOfAwaitedCalls } from '../../../common/runtime/unused-calls.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { simulation } from '../../../common/ports/stand-ins.ts'
import { observation } from '../../../raft/replication/replica-observer.ts'
import { checkSimulationOptions } from '../check-options.ts'
import { withMoment } from '../checks/with-moment.ts'
import { Replacements } from '../time/replacements.ts'
import type { AsyncSimulationOptions, AsyncWorld, SimulationOptions } from '../world.ts'
import { AsyncSimWorld } from './async-world.ts'
import { quarantine } from './quarantine.ts'
import { hasReadableTimers } from './node-internals.ts'
import { warnsOfEachRejection, watchEventLoop, watchQueues } from './node-queues.ts'
import { onFilledOutside } from './package-state.ts'
import { forwardSavedReferences } from '../time/saved-references.ts'

// Install the wrappers on import, because packages imported later save references to the globals.
forwardSavedReferences(onFilledOutside)

const A_BODY: Rule = {
  ...A_FUNCTION,
  expected: 'a function such as (world) => world.sleep(1_000)',
}

/**
 * Resolves when the last queued run ends. Runs execute one at a time, because they replace globals.
 */
let lastRun: Promise<unknown> = Promise.resolve()
let isProbed = false

/**
 * Like `simulate`, but for async code. Promises, timers, clocks and random sources belong to the
 * simulated process that uses them, and time passes while `body` waits.
 *
 * ```ts
 * await simulateAsync({ peers: 3, protocol: () => main() }, async (world) => {
 *   await world.sleep(3_000)
 *   world.crash(1)
 *   await world.sleep(10_000)
 * })
 * ```
 *
 * `createNode`, `joinCluster` and `fileStorage` use the simulated network and disk. Other I/O needs
 * a fake, and the code must not keep state at module level, because all processes and runs share
 * it.
 *
 * If the protocol rejects, the run fails, unless a fault on a fake was the cause: then only its
 * process exits. `process.exit` counts as a crash. An uncaught error fails the run even if the
 * process listens for it. The nodes are not closed at the end.
 *
 * Random numbers depend on the calling file, so renaming a file changes what a seed does. The
 * `CURRENT_TIMESTAMP` of `node:sqlite` is the real time. Node.js must run without
 * `--unhandled-rejections=warn`.
 *
 * @returns a promise for the result of `body`. It rejects with a `SimulationError` if a check fails
 *   or a process has an unhandled error, with `NONDETERMINISTIC` for real I/O, and otherwise with
 *   the error that `simulate` would throw
 */
export async function simulateAsync<T = void>(
  options: AsyncSimulationOptions,
  body: (world: AsyncWorld) => T | PromiseLike<T>,
): Promise<T> {
  // The cast is safe, because the simulator converts an async protocol's promise to an Observable.
  const setup = options as SimulationOptions
  checkSimulationOptions('simulateAsync', setup)
  checkArgument('simulateAsync', 'body', body, A_BODY)
  return runAsyncWorld(new AsyncSimWorld(setup), body)
}

/** Runs a simulation in its own macrotask, after all earlier ones have ended. */
export function runAsyncWorld<T>(
  world: AsyncSimWorld,
  body: (world: AsyncSimWorld) => T | PromiseLike<T>,
): Promise<T> {
  if (simulation.standIns !== undefined)
    throw new ClusterError('INVALID_ARGUMENT', 'an async simulation cannot run within another one')
  requireSupport()
  const run = (): Promise<T> =>
    new Promise((resolve, reject) => {
      runtime.setImmediate(() => drive(world, body, resolve, reject))
    })
  const result = lastRun.then(run)
  // Drop the result, which may retain the whole simulation. Only the caller needs to see an error.
  lastRun = result.then(nothing, nothing)
  return result
}

function nothing(): void {}

/** Runs a world from its start to its end without a turn of the event loop. */
function drive<T>(
  world: AsyncSimWorld,
  body: (world: AsyncSimWorld) => T | PromiseLike<T>,
  resolve: (value: T) => void,
  reject: (error: unknown) => void,
): void {
  const { tasks } = world
  const replacements = new Replacements()
  const steps = world.live(body, replacements)
  let settle: (() => void) | undefined
  const fail = (error: unknown): void =>
    void (settle = () => reject(withMoment(error, world.nowMs, world.seed)))
  const end = (): void => {
    replacements.restore()
    syncBuiltinESMExports()
    observation.observer = undefined
    world.warn()
    warnOfAwaitedCalls()
    if (world.waits.hasAny) quarantine()
    settle?.()
  }
  const step = (): void => {
    tasks.onEmpty()
    if (settle !== undefined) return end()
    try {
      const { done, value } = steps.next()
      if (done === true) settle = () => resolve(value)
    } catch (error) {
      fail(error)
    }
    // Drain the queues after the last step too, so that no pending continuation runs in real time.
    awaitEmptyQueues()
  }
  const awaitEmptyQueues = watchQueues(replacements, tasks, step)
  watchEventLoop(replacements, tasks, () => {
    fail(unsupported('this runtime does not report unhandled rejections', 'use Node.js'))
    end()
  })
  try {
    world.takeOver(replacements)
    syncBuiltinESMExports()
  } catch (error) {
    fail(error)
  }
  step()
}

function requireSupport(): void {
  if (isProbed) return
  if (!hasReadableTimers()) {
    const found = `the timers of this runtime (${process.version}) are not supported`
    throw unsupported(found, 'use Node.js 20 to 26, or a later release of rx-cluster')
  }
  if (warnsOfEachRejection())
    throw unsupported(
      'Node.js would print a warning for every simulated event',
      'remove --unhandled-rejections=warn',
    )
  isProbed = true
}

function unsupported(found: string, advice: string): ClusterError {
  return new ClusterError('NONDETERMINISTIC', `cannot simulate async code: ${found}; ${advice}`)
}
