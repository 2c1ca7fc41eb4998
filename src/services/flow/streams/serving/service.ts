/** What a node needs in order to provide a stream or a request. */
import type { Observable } from 'rxjs'
import type { Envelope } from '../../../../common/model/envelope.ts'
import type { CallMeter } from '../../call-meters.ts'
import type { ServiceId } from '../shared/service-id.ts'
import type { Buffering, ServedStream } from './served-stream.ts'
import type { CallSlots } from './slots.ts'

/** A limit on the handlers that run at once, which the service counts itself. */
export interface HandlerLimit {
  appliesTo(request: Envelope): boolean
  hasRoom(): boolean
  /** Emits when a handler has ended. */
  readonly freed: Observable<unknown>
}

/** One subscription of `serve` or `handle`. */
export interface Service {
  readonly id: ServiceId
  readonly offer: boolean
  /** False if the service's calls are never shed. */
  readonly shed?: boolean | undefined
  /** Accepts a stream a little later, so that the reply of a quick async handler shares its frame. */
  readonly defersAccept?: boolean
  /** Peers can call the service by pid. It stays out of the directory, which connects to all. */
  readonly isUnlisted?: boolean
  /** Whether its streams outlast `graceMs` while their subscriber is connected but busy. */
  readonly waitsIfBusy?: boolean
  /** For a request: the channel that it is handled on, or '' for the node. */
  readonly channel?: string
  /** Counts its calls, unless they are the library's, or `run` counts them. */
  readonly meter?: CallMeter | undefined
  readonly slots: CallSlots
  /** Makes some of its calls wait at the provider, where its callers cannot tell them apart. */
  readonly limit?: HandlerLimit | undefined
  readonly buffering: Buffering
  readonly until: Observable<unknown> | undefined
  /**
   * Returns the values of one call, or throws. An error within `guarded` ends the service.
   * It returns undefined if it feeds the stream itself.
   */
  readonly run: (
    request: Envelope,
    stream: ServedStream,
    guarded: (work: () => void) => void,
  ) => Observable<unknown> | undefined
}
