/**
 * Backward compatibility for the old arguments of `createNode`, `openNode` and `memoryTransport`,
 * and for the old result of `pause`.
 */
import { Subscription } from 'rxjs'
import type { Envelope, MsgId } from '../model/envelope.ts'
import { DEFAULT_LIMITS, type LimitOptions } from '../model/limits.ts'
import type { Peer, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { Environment } from '../ports/environment.ts'
import type { Probe } from '../ports/probe.ts'
import type { BindingHandler, DescriptorBudget, Transport } from '../ports/transport.ts'
import { defined } from '../base/defined.ts'
import { type FormerLimits, type FormerValue, currentLimits, has } from './names.ts'

export interface FormerEnvironment extends Pick<Environment, 'scheduler' | 'monotonicMs'> {
  chance(): number
  soon(work: () => void): void
}

export type FormerOptions<Options> = Omit<Options, 'environment'> & {
  readonly environment?: FormerEnvironment | undefined
}

export interface FormerProbe extends Pick<Probe, 'dead' | 'received'> {
  sent(
    to: Pid,
    msgId: MsgId,
    re: MsgId | undefined,
    open: () => Envelope['msg'],
    bytes: () => Uint8Array,
  ): void
}

/** @deprecated Call `openNode` with the same config as `createNode`. */
export interface NodeConfig extends LimitOptions, FormerLimits {
  readonly pid: Pid
  readonly cluster: string
  readonly bind: string
  readonly peers: Peers
  readonly addressing?:
    | { readonly selfHandle: string; readonly peersHandle: string; readonly startAddress: number }
    | undefined
  readonly members: ReadonlyMap<Pid, Peer & { readonly bind: string }>
  readonly insecure: boolean
}

export type FormerOpenArguments = [
  environment: Environment | FormerEnvironment,
  config: NodeConfig,
  transport: Transport,
  probe?: FormerProbe | undefined,
]

export function isFormerOpen(args: readonly unknown[]): args is FormerOpenArguments {
  return has(args[0], 'scheduler') && has(args[1], 'pid')
}

export function currentNodeConfig(config: NodeConfig): NodeConfig & typeof DEFAULT_LIMITS {
  return { ...DEFAULT_LIMITS, ...defined(currentLimits(config)) } as ReturnType<
    typeof currentNodeConfig
  >
}

export function currentEnvironment(given: Environment | FormerEnvironment): Environment {
  if (!has(given, 'chance') || has(given, 'random')) return given as Environment
  const former = given as FormerEnvironment
  return {
    scheduler: former.scheduler,
    monotonicMs: () => former.monotonicMs(),
    random: () => former.chance(),
    microtask: (work: () => void) => former.soon(work),
  }
}

export function currentNodeOptions<Options>(given: Options | FormerOptions<Options>): Options {
  const options = currentLimits(given) as Options
  if (!has(options, 'environment') || !has(options.environment, 'chance')) return options
  return { ...options, environment: currentEnvironment(options.environment as FormerEnvironment) }
}

export function currentProbe(probe: FormerProbe): Probe {
  return {
    sent: (to, { msgId, re }, decode, bytes) =>
      probe.sent(to, msgId, re, () => decode().msg, bytes),
    dead: (...args) => probe.dead(...args),
    received: (...args) => probe.received(...args),
  }
}

export function formerBudget(transport: Transport, links: number): DescriptorBudget | undefined {
  const room = transport.room?.(links)
  return room && { needed: room.need, available: room.have, limit: room.limit }
}

/**
 * Adds `gone`, the deprecated name of `disconnected`, so that an old transport can still call it.
 */
export function withGone(handler: BindingHandler): BindingHandler {
  return Object.assign(handler, { gone: handler.disconnected })
}

/** Adapts an old handler that implements `gone` instead of `disconnected`. */
export function currentHandler(handler: BindingHandler): BindingHandler {
  if (!has(handler, 'gone') || handler.disconnected !== undefined) return handler
  return {
    bound: (endpoint) => handler.bound(endpoint),
    failed: (error) => handler.failed(error),
    frame: (connection, frame) => handler.frame(connection, frame),
    disconnected: (handler.gone as BindingHandler['disconnected']).bind(handler),
    closed: () => handler.closed(),
  }
}

export type FormerMemoryOptions<Options> = Omit<Options, 'microtask'> & {
  /** @deprecated Use `microtask`. */
  readonly soon: (task: () => void) => void
}

export interface FormerNode {
  /** @deprecated Use `removePeer`. */
  delPeer(pid: Pid): void
}

export interface FormerStats {
  /** @deprecated Use `unobserved`. */
  readonly unheard?: FormerValue
}

export interface FormerResume {
  /** @deprecated Use `unsubscribe()`. */
  (): void
}

/** Creates a Subscription that can also be called as a function to unsubscribe. */
export function callableSubscription(teardown: () => void): Subscription & FormerResume {
  const { apply, bind, call } = Function.prototype
  const subscription: Subscription & FormerResume = Object.assign(
    Object.setPrototypeOf(() => subscription.unsubscribe(), Subscription.prototype),
    new Subscription(teardown),
    { apply, bind, call },
  )
  return subscription
}
