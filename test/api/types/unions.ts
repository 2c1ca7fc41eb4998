/** Messages keep the literal type of their `type`, so that they fit a typed outbox of a union. */
import { type Envelope, type Mailbox, type OutgoingEnvelope, broadcast, heartbeat, reply } from 'rx-cluster'
import { map } from 'rxjs'

type Message = { type: 'ask'; term: number } | { type: 'vote' }
declare const { inbox, outbox }: Mailbox<Message, Message>
declare const envelope: Envelope

inbox.pipe(map((one) => reply(one, { type: 'vote' }))).subscribe(outbox)
heartbeat(100, (term) => ({ type: 'ask', term })).pipe(broadcast()).subscribe(outbox)
// @ts-expect-error
inbox.pipe(map((one) => reply(one, { type: 'veto' }))).subscribe(outbox)

// Other messages are widened, and a type argument can be given.
export const counts = [reply(envelope, 1)].concat(reply(envelope, 2))
export const given: OutgoingEnvelope<Message> = reply<Message>(envelope, { type: 'vote' })
export const generic = <T>(msg: T): OutgoingEnvelope<T> => reply(envelope, msg)
