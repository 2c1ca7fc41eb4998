/** `testNodes`: real nodes on the `TestScheduler` of RxJS. */
import type { TestScheduler } from 'rxjs/testing'
import { jsonLine } from '../../common/base/escape-text.ts'
import { seededRandom } from '../../common/base/seeded-random.ts'
import {
  type Rule,
  checkArgument,
  checkOptions,
  integerFrom,
  invalidArgument,
  numberFrom,
  withMethods,
} from '../../common/model/check-arguments.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { openNode } from '../../node/open-node.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'
import { memoryTransport } from '../../node/transports/memory/memory-transport.ts'
import { VirtualScheduler } from '../simulation/time/virtual-scheduler.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import { FOLDERS_OF_NODE } from '../../common/ports/stand-ins.ts'
import { instantFolders } from './instant-folders.ts'
import { NodeTime } from './node-time.ts'
import { ignoringSpareTurn } from './spare-turns.ts'
import type { HandlerObserver } from '../../common/ports/handler-observer.ts'
import { isObservable } from 'rxjs'
import { replicasOfNode } from '../../raft/replication/admin/node-replicas.ts'

/** Options for `testNodes`. */
export interface TestNodesOptions {
  /** The seed of the nodes' random choices, such as the first provider of `oneOf`. Default: 1. */
  readonly seed?: number | undefined
  /**
   * How long the nodes keep running once the scheduler has nothing else to do, in virtual
   * milliseconds. Raise it to see a longer timeout of a call. Default: 120,000.
   */
  readonly idleMs?: number | undefined
}

/** The result of `testNodes`: a tuple, if the count is a literal. */
export type TestNodes<Count, Found extends ClusterNode[] = []> = number extends Count
  ? ClusterNode[]
  : Found['length'] extends Count
    ? Found
    : TestNodes<Count, [...Found, ClusterNode]>

const IDLE_MS = 120_000
const A_TEST_SCHEDULER: Rule = withMethods('a TestScheduler of rxjs/testing', 'expectObservable')
const OPTIONS = {
  optional: { seed: integerFrom({ min: 0 }), idleMs: numberFrom({ min: 0, max: 2 ** 31 }) },
  advice: (): string => ': for latency, partitions, crashes or limits, use simulate',
}

/**
 * Opens connected nodes with the pids 1, 2 and so on, whose timers and network run on a
 * `TestScheduler`. Messages take no time. The folder of a `durableState` or a `durableLog` is on a
 * simulated disk, which also takes no time.
 *
 *     scheduler.run(({ cold, expectObservable }) => {
 *       const [web, worker] = testNodes(scheduler, 2)
 *       serve(worker, Ticks, () => cold('-a-b|')).subscribe()
 *       expectObservable(observe(web, oneOf(), Ticks, 'ACME')).toBe('-a-b|')
 *     })
 *
 * The nodes close when `run` ends, after its assertions, so the close does not appear in the
 * marbles. Outside `run`, they close at the end of `flush`. Promises do not run on a
 * `TestScheduler`: for async handlers, and for network faults, use `simulateAsync`. For a store or
 * a replica, use `simulate`.
 *
 * An endless timer of the test, such as a heartbeat, keeps `run` from ending until it is
 * unsubscribed. After 3 s of real time, a line on stderr says so.
 *
 * Unlike on real nodes, a burst through `asapScheduler` cannot overflow a queue, and an envelope
 * reaches a node that closes in the same frame. With jest-marbles 3, pass `Scheduler.get()`.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function testNodes<Count extends number>(
  scheduler: TestScheduler,
  count: Count,
  options: TestNodesOptions = {},
): TestNodes<Count> {
  checkArgument('testNodes', 'scheduler', scheduler, A_TEST_SCHEDULER)
  checkArgument('testNodes', 'count', count, integerFrom({ min: 1, max: 100 }))
  checkOptions('testNodes', options, OPTIONS)
  const { seed = 1, idleMs = IDLE_MS } = options
  const time = new NodeTime(scheduler, idleMs, warnOfAsyncHandlers())
  const environment: Environment = {
    scheduler: new VirtualScheduler(time),
    random: seededRandom(seed),
    monotonicMs: () => time.nowMs,
    microtask: (work) => time.microtask(work),
    warn: (message) => systemEnvironment.warn?.(message),
    lateSendAdvice:
      '. On testNodes, a promise or an async function can also cause this, because it goes on only ' +
      'after the test has ended: use an Observable, or simulateAsync',
  }
  const transport = memoryTransport({ microtask: (work) => void time.at(time.nowMs, work) })
  const pids = Array.from({ length: count }, (_, index) => index + 1)
  const config = {
    cluster: 'test',
    peers: pids.map((pid) => ({ pid, endpoint: `inproc://${pid}` })),
  }
  const nodes = pids.map((pid) => openNode(config, pid, { transport, environment }))
  for (const node of nodes)
    FOLDERS_OF_NODE.set(
      servicesOf(node) as object,
      instantFolders(node.pid, time, seededRandom(seed)),
    )
  time.runDue()
  aroundFlush(
    scheduler,
    (flush) => time.runFlush(flush),
    limitReplicas(nodes, time, Math.max(idleMs, IDLE_MS)),
    () => time.end(() => nodes.forEach((node) => void node.close())),
  )
  return nodes as TestNodes<Count>
}

function warnOfAsyncHandlers(): HandlerObserver {
  const warned = new Set<string>()
  return {
    returned: (name = 'replyWith', result) => {
      const isAsync =
        typeof Object(result).then === 'function' || Symbol.asyncIterator in Object(result)
      if (!isAsync || isObservable(result) || warned.has(name)) return
      warned.add(name)
      systemEnvironment.warn?.(
        `the handler of ${jsonLine(name)} is async, so it never answers on testNodes: a TestScheduler ` +
          'does not run promises. Return an Observable, or use simulateAsync',
      )
    },
  }
}

/**
 * Returns a check that fails the test if a node still has a replica after `limitMs`. A replica's
 * timers run on the test's scheduler, so `flush` would never end.
 */
function limitReplicas(nodes: readonly ClusterNode[], time: NodeTime, limitMs: number): () => void {
  const findHost = (): ClusterNode | undefined =>
    nodes.find((node) => replicasOfNode(node).byGroup.size > 0)
  let isArmed = false
  return () => {
    if (isArmed || findHost() === undefined) return
    isArmed = true
    time.at(time.nowMs + limitMs, () => {
      const host = findHost()
      isArmed = host !== undefined
      if (host === undefined) return
      throw invalidArgument('testNodes', [
        `node ${host.pid} has a store or a replica, whose disk a TestScheduler cannot run and whose ` +
          'timers never end: use simulate, with simStorage(local)',
      ])
    })
  }
}

/**
 * Hooks into the scheduler's `flush` and `schedule`. Calls `onEnd` at the end of `run`, or after a
 * `flush` outside `run`.
 */
function aroundFlush(
  scheduler: TestScheduler,
  runFlush: (flush: () => void) => void,
  onSchedule: () => void,
  onEnd: () => void,
): void {
  const { flush, schedule, assertDeepEqual } = scheduler
  let [isHooked, hasEnded] = [false, false]
  if (!Object.hasOwn(scheduler, 'runMode')) {
    throw new ClusterError('RXJS_UNSUPPORTED', 'testNodes needs the TestScheduler of RxJS 7')
  }
  const end = (): void => {
    // Restore the methods only if no later `testNodes` call has wrapped them. Calls may end in any
    // order.
    hasEnded = true
    if (scheduler.flush === ownFlush) Object.assign(scheduler, { flush, schedule, assertDeepEqual })
    onEnd()
  }
  // Copy `actual`, because a test runner prints the difference later, when the closing nodes have
  // added to it.
  scheduler.assertDeepEqual = (actual: unknown[], expected) =>
    assertDeepEqual.call(scheduler, [...actual], expected)
  /**
   * Arranges to close the nodes when `run` ends.
   * @returns whether `run` is in progress
   */
  const endWithRun = (): boolean => {
    if (Reflect.get(scheduler, 'runMode') !== true) return false
    if (isHooked) return true
    isHooked = true
    const former = Object.getOwnPropertyDescriptor(scheduler, 'runMode') as PropertyDescriptor
    // Intercept `runMode`, since `run` has no hook. At its end, `run` resets this field while RxJS
    // still uses virtual time.
    Object.defineProperty(scheduler, 'runMode', {
      configurable: true,
      get: () => true,
      set: (value: boolean) => {
        Object.defineProperty(scheduler, 'runMode', former)
        end()
        Reflect.set(scheduler, 'runMode', value)
      },
    })
    return true
  }
  const ownFlush = (): void => {
    if (hasEnded) return flush.call(scheduler)
    const isInRun = endWithRun()
    try {
      runFlush(() => flush.call(scheduler))
    } finally {
      if (!isInRun) end()
    }
  }
  scheduler.flush = ownFlush
  scheduler.schedule = (work, ...args) => {
    if (!hasEnded) onSchedule()
    return Reflect.apply(schedule, scheduler, [ignoringSpareTurn(work), ...args])
  }
  endWithRun()
}
