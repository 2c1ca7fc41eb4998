/** Deprecated types that `rx-cluster` still exports for backward compatibility. */
import type { ComputedAddresses } from '../node/config/config.ts'
import type { Counters } from '../common/model/stats.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import type { FailureDetectorOptions } from '../operators/detect-failures.ts'
import type { FailedReply } from '../common/handlers/reply-error.ts'
import type { RequestMailbox } from '../services/requests/request.ts'
import type { Mailbox } from '../common/ports/mailbox.ts'
import type { BindingHandler, ConnectionHandler, ConnectionId } from '../common/ports/transport.ts'

/** @deprecated Use `Counters`. */
export type Tally = Counters

/** @deprecated Use `ComputedAddresses`. */
export type Addressing = ComputedAddresses

/** @deprecated Use `ConnectionHandler`. */
export type Caller = ConnectionHandler

/** @deprecated Use `RejectedMessage`. */
export type Rejected = RejectedMessage

/** @deprecated Use `RequestMailbox`. */
export type Asking = RequestMailbox

/** @deprecated Use `FailureDetectorOptions`. */
export type SuspectOptions = FailureDetectorOptions

/** @deprecated Use `FailedReply`. */
export type Unanswered<T> = FailedReply<T>

/** @deprecated Use `Mailbox`. */
export type Post = Pick<Mailbox, 'pid' | 'inbox' | 'outbox' | 'peers' | 'links' | 'deliver'>

/** @deprecated Use `BindingHandler`. */
export interface Listener extends BindingHandler {
  gone(connection: ConnectionId): void
}

/** @deprecated Unused, because no function in the library accepts a codec. */
export interface Codec {
  readonly name: string
  encode(
    msg: unknown,
    headroom: number,
  ): { readonly memory: Uint8Array; readonly start: number; readonly end: number }
  decode(bytes: Uint8Array, start: number, end: number, owned?: boolean): unknown
  reuse(memory: Uint8Array): void
}
