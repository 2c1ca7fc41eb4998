/** The events and warnings of a replica. */
import type { GroupMailbox, MessageProblem, ReplicaEvent } from '../replica.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { Subject } from 'rxjs'
import { servicesOf } from '../../../common/ports/node-services.ts'
import { systemEnvironment } from '../../../common/ports/system.ts'
import { type ReplicaNews, replicasOfNode } from '../admin/node-replicas.ts'
import type { ReplicaReport } from '../admin/report.ts'

const COUNTED = [
  'leader-changed',
  'election',
  'message-ignored',
  'snapshot-failed',
  'state-mismatch',
  'state-repaired',
] as const

/** Emits events, and turns those that need action into warnings if they have no subscriber. */
export class ReplicaReports {
  readonly events = new Subject<ReplicaEvent>()
  readonly #mailbox: GroupMailbox
  readonly #group: string
  readonly #ignored = new Set<string>()
  readonly #warned = new Set<string>()
  readonly #news: Subject<ReplicaNews>
  #last: ReplicaReport | undefined

  constructor(mailbox: GroupMailbox, group: string) {
    this.#mailbox = mailbox
    this.#group = group
    this.#news = replicasOfNode(mailbox).news
    for (const type of COUNTED) servicesOf(mailbox)?.tallies?.of(type, group)
  }

  count(type: (typeof COUNTED)[number]): void {
    servicesOf(this.#mailbox)?.tallies?.add(type, this.#group)
  }

  /** Tells the node's log what has changed since the last report. */
  onReport(report: ReplicaReport): void {
    const { state = 'starting', leader, voters = [] } = this.#last ?? {}
    const { group } = (this.#last = report)
    if (report.leader !== leader) this.#news.next({ type: 'leader', group, report })
    if (`${report.voters}` !== `${voters}`) this.#news.next({ type: 'members', group, report })
    if (report.state !== state) this.#news.next({ type: 'state', group, report })
  }

  /** @param text the rest of a sentence about the replica */
  warn(text: string): void {
    this.log(text)
    this.#print(text)
  }

  /** Tells only the node's log. */
  log(text: string): void {
    this.#news.next({ type: 'warning', group: this.#group, text })
  }

  warnOnce(text: string): void {
    if (!this.#warned.has(text)) this.warn(text)
    this.#warned.add(text)
  }

  onMissingFields(fields: readonly string[]): void {
    const names = `${fields.slice(0, 10).join(', ')}${fields.length > 10 ? ', …' : ''}`
    const advice =
      'replicas may diverge unless you raise machine.version and add these fields in migrate()'
    this.warnOnce(`has a state that lacks some fields returned by initial() (${names}): ${advice}`)
  }

  #print(text: string): void {
    const { warn } = servicesOf(this.#mailbox) ?? systemEnvironment
    warn?.(`node ${this.#mailbox.pid}: the replica of "${this.#group}" ${text}`)
  }

  emit(event: ReplicaEvent): void {
    if (event.type !== 'message-ignored') this.count(event.type)
    const text = this.events.observed ? undefined : warningOf(event)
    if (text !== undefined) this.#print(text)
    this.#news.next({ ...event, group: this.#group })
    this.events.next(event)
  }

  /** Reports an ignored message, once per sender and reason. */
  onIgnored(pid: Pid, reason: MessageProblem): void {
    this.count('message-ignored')
    const key = `${pid} ${reason}`
    if (this.#ignored.has(key)) return
    this.#ignored.add(key)
    this.emit({ type: 'message-ignored', pid, reason })
  }
}

const ADVICE: Partial<Record<MessageProblem, string>> = {
  conflict: "whose version of rx-cluster cannot read the group's log: upgrade that replica",
  'other-group':
    'whose folder belongs to a different group with the same name: run "rx-cluster store status"',
  'other-members': 'which lists different members: give all founding members the same list',
}

function warningOf(event: ReplicaEvent): string | undefined {
  switch (event.type) {
    case 'state-mismatch':
      return (
        `has a different state than replica ${event.pid} at entry ` +
        `${event.index}${event.reason ? `: ${event.reason}` : ''}`
      )
    case 'state-repaired':
      return `replaced its state with a snapshot from replica ${event.pid}`
    case 'snapshot-failed':
      return `cannot compact its log for now (${event.error.message})`
    case 'message-ignored':
      return ADVICE[event.reason] && `is ignoring replica ${event.pid}, ${ADVICE[event.reason]}`
  }
}
