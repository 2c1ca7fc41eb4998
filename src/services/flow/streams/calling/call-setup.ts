/** The types that describe a call and its attempts. */
import type { SchedulerLike } from 'rxjs'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import type { FlowRequest } from '../../../../common/ports/flow-port.ts'
import type { Bytes } from '../../association/cells.ts'
import type { CallMeter } from '../../call-meters.ts'
import type { ChildCalls } from '../shedding/child-calls.ts'
import type { Offer } from './offer.ts'
import type { ServiceId } from '../shared/service-id.ts'
import type { OpenValve } from '../shared/valve.ts'

/** The default `maxAttempts` of an idempotent call. */
export const ATTEMPTS_MAX = 3

/** The state shared by all attempts of one call, including the retries of `request`. */
export interface Attempts {
  /** How many more times the call may be started. */
  left: number
  /** The providers at which the call has failed. */
  tried?: Set<Pid>
}

/**
 * The state shared by all subscriptions to one Observable, so that any `retry` operator is
 * detected.
 */
export interface History {
  /**
   * Whether the last subscription was shed or timed out, and no new subscription has started since.
   */
  wasTooLate: boolean
  /** The providers that have rejected the request as invalid since it last succeeded. */
  rejectedBy?: WeakSet<Offer> | undefined
}

/** The parameters and options of a call. */
export interface CallSetup extends Omit<FlowRequest, 'name'> {
  readonly service: ServiceId
  readonly timeoutMs: number
  /** The scheduler for the timeout. Undefined means the node's scheduler. */
  readonly scheduler: SchedulerLike | undefined
  readonly idempotent: boolean
  readonly attempts: Attempts
  readonly history: History | undefined
  /**
   * The waiting time of the handler that makes this call. Set only if the handler passed its
   * `signal`.
   */
  readonly childCalls: ChildCalls | undefined
  /**
   * Validates a stream's values. Unused for a request, which emits its reply as an undecoded
   * envelope.
   */
  readonly decode: Decode<unknown> | undefined
  readonly demand: number
  readonly demandBytes: number
  readonly graceMs: number
  readonly valve: OpenValve | undefined
  readonly followKey?: boolean | undefined
  /**
   * For a request to this node's own pid: the channel of its handler, or '' for the node itself.
   */
  readonly channel?: string | undefined
  readonly policy?: CallPolicy | undefined
  /**
   * The call's metrics. A stream records its whole life here. An attempt of any other call records
   * only that it is waiting.
   */
  readonly meter: CallMeter | undefined
}

/**
 * Overrides the behaviour of `observe` for a protocol built on streams, such as the NestJS
 * transport.
 */
export interface CallPolicy {
  /**
   * Whether an accepted stream survives past `graceMs` while its provider is connected but
   * unresponsive.
   */
  readonly waitsIfBusy: boolean
  /** Overrides `graceMs` on the provider's side. */
  readonly providerGraceMs?: number | undefined
  /** Whether `timeoutMs` limits only the search for a provider, and not the wait for its answer. */
  readonly outlastsTimeout: boolean
  /** Whether the call may be shed under overload, like a request. */
  readonly isSheddable: boolean
  /** Whether values must be emitted in the async context of the subscription. */
  readonly needsContext: boolean
  /**
   * Returns any providers to avoid. They get the call only if no other provider offers the service.
   */
  readonly avoids: (() => ReadonlySet<Pid> | undefined) | undefined
  /** Returns whether a provider may get the call. The call waits while none may. */
  readonly allows?: ((pid: Pid) => boolean) | undefined
  /** Returns whether an encoded value reports an error of the handler. */
  isFailure(cell: Bytes): boolean
}

/** Returns whether a call avoids some providers, in which case later calls may overtake it. */
export function isChoosy({ history, policy }: CallSetup): boolean {
  return (history?.rejectedBy ?? policy?.allows ?? policy?.avoids?.()) !== undefined
}
