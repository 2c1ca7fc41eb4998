/** What a node needs in order to provide a stream or a request. */
import type { Observable } from 'rxjs'
import type { Envelope } from '../../../../common/model/envelope.ts'
import type { CallMeter } from '../../call-meters.ts'
import type { ServiceId } from '../shared/service-id.ts'
import type { Buffering, ServedStream } from './served-stream.ts'
import type { CallSlots } from './slots.ts'

/** A limit on concurrent handlers, for which the service does its own counting. */
export interface HandlerLimit {
  appliesTo(request: Envelope): boolean
  hasRoom(): boolean
  /** Emits when a handler has ended. */
  readonly freed: Observable<unknown>
}

/** A service, as provided by one subscription to `serve` or `handle`. */
export interface Service {
  readonly id: ServiceId
  readonly offer: boolean
  /** False if the service's calls are never shed. */
  readonly shed?: boolean | undefined
  /**
   * Whether to delay accepting a stream, so that a quick async handler's reply goes in the same
   * frame.
   */
  readonly defersAccept?: boolean
  /**
   * Whether the service is callable only by pid. Listing it in the directory would dial all peers.
   */
  readonly isUnlisted?: boolean
  /**
   * Whether streams survive past `graceMs` while their subscriber is connected but unresponsive.
   */
  readonly waitsIfBusy?: boolean
  /** The channel on which a request is handled, or '' for the node itself. */
  readonly channel?: string
  /**
   * The call metrics. Undefined for the library's own services, or if `run` records them itself.
   */
  readonly meter?: CallMeter | undefined
  readonly slots: CallSlots
  /**
   * A concurrency limit for some of the calls. They wait at the provider, because the callers'
   * queues cannot tell them from the other calls.
   */
  readonly limit?: HandlerLimit | undefined
  readonly buffering: Buffering
  readonly until: Observable<unknown> | undefined
  /**
   * Runs the handler for one call, and may throw. Returns its values, or undefined if it writes to
   * `stream` itself. An error thrown inside `guarded` ends the whole service.
   */
  readonly run: (
    request: Envelope,
    stream: ServedStream,
    guarded: (work: () => void) => void,
  ) => Observable<unknown> | undefined
}
