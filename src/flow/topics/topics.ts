/** The topics of a node: sends to the nodes that listen, and delivers to its own listeners. */
import { isCount } from '../../base/fields.ts'
import type { EnvelopeHeaders, Incarnation } from '../../model/envelope.ts'
import { BROADCAST, type Pid } from '../../model/pid.ts'
import type { Association, Feature, Loss } from '../association/association.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE, type Message, isHeaders, tryDecode } from '../association/packet.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import type { DirectoryRecord, RecordOwner } from '../directory/record.ts'
import { A_SUBJECT, SubjectTrie } from './subjects.ts'
import { TopicQueue } from './topic-queue.ts'
import type { DeadLetter } from '../../model/dead-letter.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import { Rendezvous } from './rendezvous.ts'
import { Subscription, of, switchMap } from 'rxjs'

/** A message of a topic, as `listen` emits it. */
export interface TopicMessage<T = unknown> {
  /** The publisher. */
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** Counts the messages of topics that the listening node has received. */
  readonly msgId: number
  readonly subject: string
  readonly headers?: EnvelopeHeaders | undefined
  readonly msg: T
}

/** A gap in the messages of one publisher. */
export interface Missed {
  /** `BROADCAST` for a topic on the bus: any publisher may be affected. */
  readonly pid: Pid
  /** `dropped`: the publisher's queue for this node was full. `lost`: contact with it was lost. */
  readonly reason: 'dropped' | 'lost'
  /** For `dropped`: how many messages of the topic, for any listener on this node. */
  readonly count?: number | undefined
}

/** One subscription of `listen`. Its callbacks do not throw. */
export interface Listener {
  next(message: TopicMessage): void
  missed(gap: Missed): void
  readonly ready?: (() => void) | undefined
}

class TopicState {
  readonly nodes = new SubjectTrie<Association>()
  readonly matching = new SubjectTrie<Listener>()
  /** Each listener, with the lost publishers that it was told of. */
  readonly listeners = new Map<Listener, Set<Pid>>()
}

/** Both ends of topics. */
export class Topics implements Feature {
  readonly rendezvous: Rendezvous | undefined
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #counters: FlowCounters
  readonly #topics = new Map<string, TopicState>()
  readonly #queues = new Map<Association, TopicQueue>()
  /** The topics that each node has ever published to. */
  readonly #published = new Map<RecordOwner, Set<string>>()
  /** The processes that were lost, and may still be running. */
  readonly #cutOff = new Map<Pid, Incarnation>()

  constructor(mesh: Mesh, directory: Directory, counters: FlowCounters) {
    this.#mesh = mesh
    this.#directory = directory
    this.#counters = counters
    this.rendezvous =
      directory.bus &&
      new Rendezvous(mesh, directory.bus, (topic, subject, cell) =>
        this.#send(topic, subject, () => cell),
      )
    const count = ({ name, key, owner }: DirectoryRecord, by: 1 | -1): void => {
      this.#change(name, ({ nodes }) => nodes.count(key, owner as Association, by))
      this.rendezvous?.countListener(name, owner.pid, by)
    }
    directory.indexes.listener = { added: (one) => count(one, 1), removed: (one) => count(one, -1) }
    directory.indexes.publisher = {
      added: ({ owner, name }) => void this.#published.get(owner)?.add(name),
      removed: ({ owner, name }) => void this.#published.get(owner)?.delete(name),
      loaded: (owner) => this.#onBack(owner),
    }
  }

  /** Tells the listeners of a topic that they depend on this node. */
  announce(name: string): void {
    if (this.#published.get(this.#mesh.self)?.has(name) === true) return
    this.#directory.add({ kind: 'publisher', name, key: '' })
    this.rendezvous?.findListeners(name)
  }

  publish(
    topic: string,
    subject: string,
    value: unknown,
    headers: EnvelopeHeaders | undefined,
  ): void {
    this.#counters.published++
    const encode = (): EncodedMessage | undefined => {
      const fields =
        headers === undefined ? [topic, subject, value] : [topic, subject, value, headers]
      const cell = this.#mesh.codec.tryEncode(fields, this.#mesh.limits)
      return 'reason' in cell
        ? void reportUnsent(this.#mesh, cell, { topic, subject, value })
        : cell
    }
    if (this.rendezvous?.isFinding(topic) !== true) return this.#send(topic, subject, encode)
    const cell = encode()
    if (cell === undefined || this.rendezvous.keep(topic, subject, cell)) return
    const detail = 'bufBytes of messages wait until the listeners are found'
    reportUnsent(this.#mesh, { reason: 'queue-full', detail }, { topic, subject, value })
  }

  /** @returns stops listening @throws ClusterError `OVERLOADED` */
  listen(name: string, pattern: string, listener: Listener): () => void {
    const ref = this.#directory.add({ kind: 'listener', name, key: pattern })
    this.#change(name, ({ matching, listeners }) => {
      matching.count(pattern, listener, 1)
      listeners.set(listener, new Set())
    })
    const life = new Subscription(this.rendezvous?.findPublishers(name))
    if (listener.ready !== undefined) {
      const found = this.#directory.bus?.loaded({ kind: 'publisher', name }) ?? of(undefined)
      life.add(found.pipe(switchMap(() => this.#directory.confirmed())).subscribe(listener.ready))
    }
    return () => {
      life.unsubscribe()
      this.#change(name, ({ matching, listeners }) => {
        matching.count(pattern, listener, -1)
        listeners.delete(listener)
      })
      this.#directory.remove(ref)
    }
  }

  uses(pid: Pid): boolean {
    return this.rendezvous?.has(pid) === true
  }

  opened(association: Association): void {
    this.#queues.set(association, new TopicQueue(association, this.#mesh))
    this.#published.set(association, new Set())
  }

  received(association: Association, { fields, values }: Message): boolean {
    if (fields[0] !== MESSAGE.publish) return false
    let isValid = true
    for (const cell of values) {
      if (!this.#deliver(association, tryDecode(this.#mesh.codec, cell))) isValid = false
    }
    return isValid
  }

  lost(association: Association, loss: Loss): void {
    const { pid, incarnation } = association
    const published = this.#published.get(association) ?? []
    this.#published.delete(association)
    const queue = this.#queues.get(association)
    this.#queues.delete(association)
    queue?.fail(loss)
    if (loss.lastOpened !== undefined) return
    if (loss.reason === 'peer-removed') this.#cutOff.delete(pid)
    else this.#cutOff.set(pid, incarnation)
    for (const name of published) {
      for (const [listener, told] of this.#topics.get(name)?.listeners ?? []) {
        told.add(pid)
        listener.missed({ pid, reason: 'lost' })
      }
    }
  }

  #send(topic: string, subject: string, encode: () => EncodedMessage | undefined): void {
    const nodes = this.#topics.get(topic)?.nodes.match(subject) ?? []
    if (nodes.length === 0) return void this.#counters.unheard++
    const cell = encode()
    if (cell === undefined) return
    for (const node of nodes) {
      // A peer that listens is never idle: its records are out of date.
      const isStale =
        this.rendezvous && this.#mesh.peers.get(node.pid)?.state === 'idle' && !this.uses(node.pid)
      if (!isStale) this.#queues.get(node)?.push(topic, cell)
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
        if (!told.delete(pid) && isGap) listener.missed({ pid, reason: 'lost' })
      }
    }
  }

  #deliver({ pid, incarnation }: Association, fields: unknown): boolean {
    if (!Array.isArray(fields)) return false
    const [name, subject, msg, headers] = fields as unknown[]
    const topic = this.#topics.get(name as string)
    if (isCount(subject)) {
      this.#counters.missed += subject
      for (const one of topic?.listeners.keys() ?? [])
        one.missed({ pid, reason: 'dropped', count: subject })
      return true
    }
    if (typeof subject !== 'string' || !A_SUBJECT.accepts(subject) || !isHeaders(headers))
      return false
    const message = { pid, incarnation, msgId: ++this.#counters.heard, subject, msg }
    for (const listener of topic?.matching.match(subject) ?? []) {
      listener.next(headers === undefined ? message : { headers, ...message })
    }
    return true
  }

  #change(name: string, change: (topic: TopicState) => void): void {
    const topic = this.#topics.get(name) ?? new TopicState()
    change(topic)
    if (topic.nodes.isEmpty && topic.matching.isEmpty) this.#topics.delete(name)
    else this.#topics.set(name, topic)
  }
}

/** Reports a message that has left for no listener. */
export function reportUnsent(
  mesh: Mesh,
  { reason, detail }: Pick<DeadLetter, 'reason' | 'detail'>,
  msg: object,
): void {
  const fate = { reason, detail: detail?.replace('msg[2]', 'msg.value') }
  mesh.connect().deadLetter({ outcome: 'not-delivered', ...fate }, () => ({ pid: BROADCAST, msg }))
}
