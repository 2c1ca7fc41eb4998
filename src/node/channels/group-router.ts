/**
 * Routes Raft and store messages to their groups, and hides them from the application. They
 * normally arrive on the library's channels. They arrive on the main link if the peer uses a
 * custom mailbox without channels.
 */
import { Observable } from 'rxjs'
import type { Fields } from '../../common/base/fields.ts'
import { remember } from '../../common/base/remember.ts'
import type { Envelope, OutgoingEnvelope } from '../../common/model/envelope.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import {
  type GroupTraffic,
  type NodeServices,
  isHandMadeGroup,
  provideServices,
} from '../../common/ports/node-services.ts'
import type { Pid } from '../../common/model/pid.ts'
import { OrderedSubject } from '../subjects/ordered-subject.ts'
import type { Pipeline } from './pipeline.ts'

const STORE_REQUEST = 'rx-cluster/store '
/**
 * The most requests to remember in `#mainRequests`. Replies to older requests are sent on the
 * channel instead.
 */
const MAIN_REQUESTS_MAX = 16_384

/** Holds one inbox for each Raft group and store of a node. */
export class GroupRouter {
  readonly #pid: Pid
  readonly #services: NodeServices
  readonly #main: Pipeline
  readonly #inboxes: Record<GroupTraffic, Map<string, OrderedSubject<Envelope>>> = {
    raft: new Map(),
    store: new Map(),
  }
  /**
   * The requests that came from custom mailboxes without channels, keyed by `pid msgId`. Their
   * replies must use the main link, because those mailboxes read only the main inbox.
   */
  readonly #mainRequests = new Map<string, true>()

  constructor(pid: Pid, services: NodeServices, main: Pipeline) {
    this.#pid = pid
    this.#services = services
    this.#main = main
  }

  /** Intercepts an envelope if it belongs to the library. @returns whether it was consumed */
  divert(envelope: Envelope, channel: string | undefined): boolean {
    const { msg } = envelope
    const isOnChannel = channel !== undefined
    if (typeof msg !== 'object' || msg === null) return isOnChannel
    const { raft, request } = msg as Fields
    // On the main link, check the message's shape too, because an application's messages may also
    // have a `raft` field.
    if (typeof raft === 'string' && (isOnChannel || this.#isOfRaft(raft, msg))) {
      return this.#route('raft', raft, envelope, isOnChannel)
    }
    if (typeof request !== 'string' || !request.startsWith(STORE_REQUEST)) return isOnChannel
    return this.#route('store', request.slice(STORE_REQUEST.length), envelope, isOnChannel)
  }

  /** Returns a mailbox for one group's Raft or store traffic. See `NodeServices.groupChannel`. */
  mailbox(traffic: GroupTraffic, group: string): Mailbox {
    const channel = this.#services.channel(`rx/${traffic}`)
    const { pid, peers, links, closed, outbox } = channel
    const inboxes = this.#inboxes[traffic]
    const mailbox: Mailbox = {
      pid,
      peers,
      links,
      closed,
      inbox: new Observable((subscriber) => {
        const inbox = inboxes.get(group) ?? new OrderedSubject()
        inboxes.set(group, inbox)
        inbox.subscribe(subscriber)
        // Subscribe only for completion: the channel's inbox emits nothing, and completes when the
        // node closes.
        channel.inbox.subscribe(subscriber)
        return () => void (inbox.observed || inboxes.delete(group))
      }),
      outbox: {
        next: (envelope) => {
          if (this.#answersMainRequest(envelope)) this.#main.dispatcher.dispatch(envelope)
          else outbox.next(envelope)
        },
        error: (error: unknown) => outbox.error(error),
        complete: () => outbox.complete(),
      },
      deliver: (envelope) => channel.deliver(envelope),
      consumeReplies: (peer, consumer) => channel.consumeReplies(peer, consumer),
      ignoreReplies: (re) => channel.ignoreReplies(re),
    }
    provideServices(mailbox, this.#services)
    return mailbox
  }

  #isOfRaft(group: string, msg: object): boolean {
    if ('identity' in msg && 'message' in msg) return true
    return this.#inboxes.raft.has(group) && ('note' in msg || 'piece' in msg)
  }

  #route(traffic: GroupTraffic, group: string, envelope: Envelope, isOnChannel: boolean): boolean {
    const inbox = this.#inboxes[traffic].get(group)
    if (inbox === undefined) {
      // Drop messages for a group that is not open yet, since the sender repeats them. A group on a
      // custom mailbox without channels gets them through the main inbox instead.
      if (!isHandMadeGroup(this.#services, this.#pid, group)) return true
      if (isOnChannel) this.#main.inbox.offer(envelope)
      return isOnChannel
    }
    const { pid, msgId } = envelope
    if (!isOnChannel && traffic === 'store') {
      remember(this.#mainRequests, `${pid} ${msgId}`, true, MAIN_REQUESTS_MAX)
    }
    inbox.next(envelope)
    return true
  }

  #answersMainRequest({ pid, re }: OutgoingEnvelope): boolean {
    return this.#mainRequests.size > 0 && this.#mainRequests.delete(`${pid} ${re}`)
  }
}
