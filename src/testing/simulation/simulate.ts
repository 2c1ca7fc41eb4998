/** `simulate`: runs a cluster of real nodes in virtual time. */
import { isPromise } from '../../common/base/built-ins.ts'
import type { SimulationOptions, World } from './world.ts'
import { SimWorld } from './sim-world.ts'
import { A_FUNCTION, type Rule, checkArgument } from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { observation } from '../../raft/replication/replica-observer.ts'
import { withMoment } from './checks/with-moment.ts'
import { inVirtualTime } from './time/in-virtual-time.ts'
import { withHandlerObserver } from '../../common/ports/handler-observer.ts'

const A_BODY: Rule = {
  ...A_FUNCTION,
  expected: 'a function such as (world) => world.run(1_000)',
}

/**
 * Simulates a cluster: real nodes and the real link protocol over a simulated network, in virtual
 * time. The same seed gives the same run.
 *
 * Every process opens its node and runs `protocol`. `body` then lets time pass, injects faults and
 * checks results. Built-in checks run all the time: each envelope is delivered at most once, in
 * order for each pair of nodes, and none is unaccounted for. When `body` returns, `simulate` waits
 * for pending `eventually` checks and expected marbles, closes every node and checks again.
 *
 * `simulate` is synchronous. While it runs, RxJS's time, `Date`, `performance.now` and
 * `Math.random` are virtual. Anything that would make the next run differ (a Promise, a
 * `setTimeout`, `randomUUID`) is an error; docs/testing/simulator.md describes these cases.
 *
 * ```ts
 * simulate({ seed: 7, peers: 3, protocol: elect, network: '-- 2s (partition 1|2,3) 5s (heal)' },
 *   (world) => world.run(20_000))
 * ```
 *
 * @param options the peers, their protocol, and the faults
 * @param body the test. It must let time pass for the protocol and the faults to have any effect
 * @returns what `body` returned
 * @throws ClusterError `INVALID_ARGUMENT` if an option is unknown or out of range; SimulationError
 *   (`CHECK_FAILED`) if a check fails, or a part of the test never ran (see `strict`);
 *   ClusterError `NONDETERMINISTIC` for a real timer, a Promise
 *   or another source of time or randomness, `FAULT_INVALID` for a fault that cannot be parsed or
 *   that refers to a node or an envelope that does not exist; any error that `body`, a check or a
 *   subscriber throws, with the virtual time and the seed added to its message
 */
export function simulate<T = void>(options: SimulationOptions, body: (world: World) => T): T {
  const world = new SimWorld(options)
  checkArgument('simulate', 'body', body, A_BODY)
  return runWorld(world, body)
}

/** Starts a world, runs `body`, and ends the world. */
export function runWorld<T>(world: SimWorld, body: (world: SimWorld) => T): T {
  const run = (): T => {
    world.start()
    const result = body(world)
    if (isPromise(result)) rejectAsyncBody(result)
    world.end()
    return result
  }
  try {
    return withHandlerObserver(world.runStats, () => inVirtualTime(world.time, run))
  } catch (error) {
    throw withMoment(error, world.nowMs, world.seed)
  } finally {
    // Remove the observer of `raftSafety`, or it would also check later replicas that use real
    // disks.
    observation.observer = undefined
    world.warn()
  }
}

function rejectAsyncBody(promise: Promise<unknown>): never {
  // Swallow a rejection, so that it does not end the process. The error below reports the mistake.
  promise.catch(() => undefined)
  const advice = 'use simulateAsync, or remove `async` and let time pass with world.run(ms)'
  throw new ClusterError('NONDETERMINISTIC', `the body of simulate must not be async: ${advice}`)
}
