/** What describes a call. */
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

/** How often an idempotent call may be started, unless it says otherwise. */
export const ATTEMPTS_MAX = 3

/** What the attempts of one call share, also across the retries of `request`. */
export interface Attempts {
  /** How often it may still be started. */
  left: number
  /** The providers at which it has failed. */
  tried?: Set<Pid>
}

/** What the subscriptions of one Observable share, so that any kind of `retry` is recognised. */
export interface History {
  /** Whether the last one was shed or has timed out, and no other has begun since. */
  wasTooLate: boolean
  /** The providers that have found the request invalid, since its last success. */
  rejectedBy?: WeakSet<Offer> | undefined
}

/** A call, as the application has described it. */
export interface CallSetup extends Omit<FlowRequest, 'name'> {
  readonly service: ServiceId
  readonly timeoutMs: number
  /** For the timeout, instead of the node's. */
  readonly scheduler: SchedulerLike | undefined
  readonly idempotent: boolean
  readonly attempts: Attempts
  readonly history: History | undefined
  /** Set if a handler has passed its signal. */
  readonly childCalls: ChildCalls | undefined
  /** Checks the values of a stream. A request emits its one value as an envelope. */
  readonly decode: Decode<unknown> | undefined
  readonly demand: number
  readonly demandBytes: number
  readonly graceMs: number
  readonly valve: OpenValve | undefined
  readonly followKey?: boolean | undefined
  /** For a request to the own pid: the channel of its handler, or '' for the node. */
  readonly channel?: string | undefined
  readonly policy?: CallPolicy | undefined
  /** A stream is counted here. Other calls have several attempts, which only note their waiting. */
  readonly meter: CallMeter | undefined
}

/** How the calls of a protocol on top of streams differ from those of `observe`. */
export interface CallPolicy {
  /** Whether an accepted stream outlasts `graceMs` while its provider is connected but busy. */
  readonly waitsIfBusy: boolean
  /** Replaces `graceMs` at the provider. */
  readonly providerGraceMs?: number | undefined
  /** Whether `timeoutMs` limits only the lookup of a provider. */
  readonly outlastsTimeout: boolean
  /** Whether it is shed like a request. If not, it is never shed. */
  readonly isSheddable: boolean
  /** Whether the subscriber relies on the context of its subscription. */
  readonly needsContext: boolean
  /**
   * Returns the providers that get the call only if no other offers the service, if there are any.
   */
  readonly avoids: (() => ReadonlySet<Pid> | undefined) | undefined
  /** Returns whether an encoded value reports an error of the handler. */
  isFailure(cell: Bytes): boolean
}

/** Returns whether some providers must not get a call, so that later calls may pass it. */
export function isChoosy({ history, policy }: CallSetup): boolean {
  return (history?.rejectedBy ?? policy?.avoids?.()) !== undefined
}
