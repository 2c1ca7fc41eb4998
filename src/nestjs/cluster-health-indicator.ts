/** The class `ClusterHealthIndicator`. */
import { Inject } from '@nestjs/common'
import {
  EMPTY,
  type Observable,
  catchError,
  defaultIfEmpty,
  firstValueFrom,
  map,
  merge,
  of,
  switchMap,
  take,
  timeout,
  timer,
} from 'rxjs'
import { messageOf } from '../common/base/thrown-text.ts'
import { flowOf } from '../services/flow/flow.ts'
import { providers } from '../services/flow/providers.ts'
import {
  A_STRING,
  checkArgument,
  checkOptions,
  integerFrom,
} from '../common/model/check-arguments.ts'
import type { Pid } from '../common/model/pid.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { type Health, type HealthOptions, health } from '../observability/health.ts'
import { TIMER_MS_MAX } from '../common/ports/long-timer.ts'
import { defaultScheduler } from '../common/runtime/system.ts'
import { CLUSTER_NODE } from './cluster-module.ts'
import { PING, type Packet, SERVICE_RULES, callSetup, defineService } from './shared/service.ts'

const { node: A_NODE, ...SERVICE } = SERVICE_RULES
const PING_OPTIONS = {
  required: SERVICE,
  optional: { timeoutMs: integerFrom({ min: 1, max: TIMER_MS_MAX }) },
}
/**
 * The default ping timeout. It allows for the second that a new node may wait for a silent peer.
 */
const TIMEOUT_MS = 2_000
/**
 * The next instance is pinged after this delay, so that a healthy service usually gets one ping. A
 * short timeout shortens the delay.
 */
const STAGGER_MS = 50

/**
 * Health checks for `@nestjs/terminus`. Add this class to a module's providers.
 *
 *     this.health.check([() => this.cluster.pingCheck('math', { service: 'math' })])
 *
 * A check resolves with the status `up` or `down`. It rejects only if an argument is invalid.
 */
export class ClusterHealthIndicator {
  readonly #node: ClusterNode

  /** @param node injected from `ClusterModule` */
  constructor(node: ClusterNode) {
    checkArgument('ClusterHealthIndicator', 'node', node, A_NODE)
    this.#node = node
  }

  /**
   * Reports `up` if an instance of the service answers within `timeoutMs`, which defaults to 2,000.
   * The check does not run any handler.
   */
  async pingCheck<Key extends string>(
    key: Key,
    options: { readonly service: string; readonly timeoutMs?: number | undefined },
  ): Promise<Record<Key, { status: 'up' | 'down'; message?: string }>> {
    checkArgument('pingCheck', 'key', key, A_STRING)
    checkOptions('pingCheck', options, PING_OPTIONS)
    const message = await firstValueFrom(this.#ping(options.service, options.timeoutMs))
    return resultOf(key, message === undefined ? { status: 'up' } : { status: 'down', message })
  }

  /** Reports `up` if `health(node, options)` is ready, and includes the details of that result. */
  async readyCheck<Key extends string>(
    key: Key,
    options: HealthOptions = {},
  ): Promise<Record<Key, { status: 'up' | 'down' } & Health>> {
    checkArgument('readyCheck', 'key', key, A_STRING)
    const details = health(this.#node, options)
    return resultOf(key, { status: details.ready ? 'up' : 'down', ...details })
  }

  /** Emits why the service is down, or undefined if it is up. */
  #ping(service: string, timeoutMs: number = TIMEOUT_MS): Observable<string | undefined> {
    const node = this.#node
    const defined = defineService(service)
    const { calls } = flowOf('pingCheck', node)
    const value = JSON.stringify({ pattern: PING } satisfies Packet)
    let problem = `node ${node.pid} is closed`
    // Ping by pid: an answer through `oneOf` would improve the load balancer's rating of a failing
    // instance.
    const ask = (target: Pid, index: number, { length }: readonly Pid[]): Observable<unknown> =>
      timer(index * Math.min(STAGGER_MS, timeoutMs / 2 / length), defaultScheduler).pipe(
        switchMap(() => {
          return calls.call(
            callSetup(defined, { target, value }, undefined, { timeoutMs, graceMs: 0 }),
          )
        }),
        catchError((error: unknown) => {
          problem = `no instance of "${service}" is responding: ${messageOf(error)}`
          return EMPTY
        }),
      )
    const silence = `no instance of "${service}" answered within ${timeoutMs} ms`
    return providers(node, defined.stream).pipe(
      take(1),
      switchMap((pids) => {
        problem = `no reachable node offers the service "${service}"`
        return merge(...pids.map(ask))
      }),
      map(() => true),
      defaultIfEmpty(false),
      map((isUp) => (isUp ? undefined : problem)),
      timeout({ first: timeoutMs, with: () => of(silence), scheduler: defaultScheduler }),
    )
  }
}

// Apply `@Inject` by hand, because the library uses no decorator syntax.
Inject(CLUSTER_NODE)(ClusterHealthIndicator, undefined, 0)

function resultOf<Key extends string, const Result>(key: Key, result: Result): Record<Key, Result> {
  return { [key]: result } as Record<Key, Result>
}
