/** The receiving end of topics: gives each message and each gap to the listeners of a node. */
import { Subscription, switchMap } from 'rxjs'
import { isCount } from '../../base/fields.ts'
import type { Incarnation } from '../../model/envelope.ts'
import type { Pid } from '../../model/pid.ts'
import type { Association, Feature, Loss } from '../association/association.ts'
import type { Bytes } from '../association/cells.ts'
import type { Mesh } from '../association/mesh.ts'
import { FEATURE, MESSAGE, type Message, isHeaders, tryDecode } from '../association/packet.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import type { RecordOwner } from '../directory/record.ts'
import { Backlog } from './backlog.ts'
import type { Rendezvous } from './rendezvous.ts'
import { A_SUBJECT, SubjectTrie } from './subjects.ts'
import type { Listener, Missed } from './topic-carrier.ts'

/** A publisher is asked to hold back while this much waits here, until half of it is left. */
const HOLD_BYTES = 2 ** 20

class Topic {
  readonly matching = new SubjectTrie<Listener>()
  /** Each listener, with the lost publishers that it was told of. */
  readonly listeners = new Map<Listener, Set<Pid>>()
  /** The listeners with one pattern share its record. */
  readonly patterns = new Map<string, { readonly ref: number; listeners: number }>()
}

/** The listeners of a node. */
export class Listeners implements Feature {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #rendezvous: Rendezvous
  readonly #counters: FlowCounters
  readonly #topics = new Map<string, Topic>()
  /** The topics that each node publishes to. */
  readonly #published = new Map<RecordOwner, Set<string>>()
  /** The processes that were lost, and may still be running. */
  readonly #cutOff = new Map<Pid, Incarnation>()
  /** By pid and not by association, so that messages and gaps keep their order. */
  readonly #backlogs = new Map<Pid, Backlog>()
  /** Known to be valid. */
  #lastSubject: string | undefined

  constructor(mesh: Mesh, directory: Directory, rendezvous: Rendezvous, counters: FlowCounters) {
    this.#mesh = mesh
    this.#directory = directory
    this.#rendezvous = rendezvous
    this.#counters = counters
    directory.indexes.publisher = {
      added: ({ owner, name }) => void this.#published.get(owner)?.add(name),
      removed: ({ owner, name }) => void this.#published.get(owner)?.delete(name),
      loaded: (owner) => this.#onBack(owner),
    }
  }

  listen(name: string, pattern: string, listener: Listener): () => void {
    const topic = this.#topics.get(name) ?? new Topic()
    const record = topic.patterns.get(pattern) ?? {
      ref: this.#directory.add({ kind: 'listener', name, key: pattern }),
      listeners: 0,
    }
    record.listeners++
    this.#topics.set(name, topic)
    topic.patterns.set(pattern, record)
    topic.matching.count(pattern, listener, 1)
    topic.listeners.set(listener, new Set())
    const { found, stop } = this.#rendezvous.findPublishers(name)
    const life = new Subscription(stop)
    if (listener.ready !== undefined) {
      life.add(found.pipe(switchMap(() => this.#directory.confirmed())).subscribe(listener.ready))
    }
    return () => {
      life.unsubscribe()
      topic.matching.count(pattern, listener, -1)
      topic.listeners.delete(listener)
      if (topic.listeners.size === 0) this.#topics.delete(name)
      if (--record.listeners > 0) return
      topic.patterns.delete(pattern)
      this.#directory.remove(record.ref)
    }
  }

  opened(association: Association): void {
    this.#published.set(association, new Set())
  }

  received(association: Association, { fields, values }: Message): boolean {
    if (fields[0] !== MESSAGE.publish) return false
    const { pid } = association
    const backlog = this.#backlogs.get(pid) ?? new Backlog(this.#mesh.pace)
    this.#backlogs.set(pid, backlog)
    backlog.add(values, (cell) => {
      if (!this.#deliver(association, cell)) this.#mesh.reportMalformed(pid, MESSAGE.publish)
    })
    const canHold = (association.features & FEATURE.hold) !== 0 && backlog.onShrunk === undefined
    if (!canHold || backlog.bytes <= HOLD_BYTES) return true
    association.send([MESSAGE.hold, true])
    backlog.onShrunk = () => {
      if (backlog.bytes > HOLD_BYTES / 2) return
      backlog.onShrunk = undefined
      association.send([MESSAGE.hold, false])
    }
    return true
  }

  lost(association: Association, loss: Loss): void {
    const { pid, incarnation } = association
    const published = this.#published.get(association) ?? []
    const backlog = this.#backlogs.get(pid)
    this.#published.delete(association)
    if (backlog?.isEmpty === false) backlog.onShrunk = undefined
    else this.#backlogs.delete(pid)
    if (loss.lastOpened !== undefined) return
    if (loss.reason === 'peer-removed') this.#cutOff.delete(pid)
    else this.#cutOff.set(pid, incarnation)
    for (const name of published) {
      for (const [listener, told] of this.#topics.get(name)?.listeners ?? []) {
        told.add(pid)
        this.#reportLost(listener, pid)
      }
    }
  }

  /** A listener or a publisher may have begun while the two nodes were apart. */
  #onBack(owner: Association): void {
    const { pid, incarnation } = owner
    const wasCutOff = this.#cutOff.get(pid) === incarnation
    if (!this.#cutOff.delete(pid)) return
    for (const [name, { listeners }] of this.#topics) {
      const isGap = wasCutOff && this.#published.get(owner)?.has(name) === true
      for (const [listener, told] of listeners) {
        if (!told.delete(pid) && isGap) this.#reportLost(listener, pid)
      }
    }
  }

  #reportLost(listener: Listener, pid: Pid): void {
    const report = (): void => listener.missed({ pid, reason: 'lost' })
    const backlog = this.#backlogs.get(pid)
    if (backlog === undefined) report()
    else backlog.after(report)
  }

  /** @returns false if the cell is malformed */
  #deliver({ pid, incarnation }: Association, cell: Bytes): boolean {
    const { codec } = this.#mesh
    const fields = tryDecode(codec, cell)
    if (!Array.isArray(fields)) return false
    const [name, subject, msg, headers] = fields as unknown[]
    const topic = this.#topics.get(name as string)
    if (isCount(subject)) {
      const gap: Missed = { pid, reason: 'dropped', count: subject }
      this.#counters.missed += subject
      for (const one of topic?.listeners.keys() ?? []) one.missed({ ...gap })
      return true
    }
    if (typeof subject !== 'string' || !isHeaders(headers)) return false
    if (subject !== this.#lastSubject && !A_SUBJECT.accepts(subject)) return false
    this.#lastSubject = subject
    const msgId = ++this.#counters.heard
    const listeners = topic?.matching.match(subject) ?? []
    const canChange = headers !== undefined || (typeof msg === 'object' && msg !== null)
    let left = listeners.length
    for (const listener of listeners) {
      // Each has a copy of its own. The last gets the first one, which may be a view of the cell.
      const own = --left > 0 && canChange ? (tryDecode(codec, cell, false) as unknown[]) : fields
      const message = { pid, incarnation, msgId, subject, msg: own[2] as unknown }
      listener.next(headers === undefined ? message : { headers: own[3], ...message })
    }
    return true
  }
}
