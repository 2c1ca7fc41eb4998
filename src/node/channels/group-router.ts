/**
 * Routes the messages of Raft groups and store clients to their groups, and keeps them from the
 * application. They arrive on the library's channels; from a peer without channels, or from a
 * hand-made mailbox, they arrive on the main link.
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
/** The reply to an older request than these takes the channel. */
const MAIN_REQUESTS_MAX = 16_384

/** The inboxes of the groups of one node. */
export class GroupRouter {
  readonly #pid: Pid
  readonly #services: NodeServices
  readonly #main: Pipeline
  readonly #inboxes: Record<GroupTraffic, Map<string, OrderedSubject<Envelope>>> = {
    raft: new Map(),
    store: new Map(),
  }
  /** Requests of hand-made mailboxes, as `pid msgId`: these read replies from the main inbox. */
  readonly #mainRequests = new Map<string, true>()

  constructor(pid: Pid, services: NodeServices, main: Pipeline) {
    this.#pid = pid
    this.#services = services
    this.#main = main
  }

  /** Takes an envelope that belongs to the library. @returns whether it did */
  divert(envelope: Envelope, channel: string | undefined): boolean {
    const { msg } = envelope
    const isOnChannel = channel !== undefined
    if (typeof msg !== 'object' || msg === null) return isOnChannel
    const { raft, request } = msg as Fields
    // An application may have messages with a field `raft` of its own.
    if (typeof raft === 'string' && (isOnChannel || this.#isOfRaft(raft, msg))) {
      return this.#route('raft', raft, envelope, isOnChannel)
    }
    if (typeof request !== 'string' || !request.startsWith(STORE_REQUEST)) return isOnChannel
    return this.#route('store', request.slice(STORE_REQUEST.length), envelope, isOnChannel)
  }

  /** See `NodeServices.groupChannel`. */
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
        // It emits nothing, and completes with the node.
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
      // The sender repeats what a group misses before it opens.
      if (!isHandMadeGroup(this.#services, this.#pid, group)) return true
      if (isOnChannel) this.#main.inbox.offer(envelope)
      return isOnChannel
    }
    const { pid, msgId } = envelope
    const isMainRequest = !isOnChannel && traffic === 'store'
    if (isMainRequest && this.#main.dispatcher.outboxes.get(pid)?.lacksChannels !== true) {
      remember(this.#mainRequests, `${pid} ${msgId}`, true, MAIN_REQUESTS_MAX)
    }
    inbox.next(envelope)
    return true
  }

  #answersMainRequest({ pid, re }: OutgoingEnvelope): boolean {
    return this.#mainRequests.size > 0 && this.#mainRequests.delete(`${pid} ${re}`)
  }
}
