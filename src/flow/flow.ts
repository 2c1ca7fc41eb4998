/** Streams, services, topics and presence of one node, and the order in which they close. */
import { Observable, type Subscriber, type TeardownLogic } from 'rxjs'
import { type Rule, checkArgument } from '../model/check-arguments.ts'
import type { Envelope } from '../model/envelope.ts'
import type { FlowStats } from '../model/stats.ts'
import type { FlowRequest, FlowRequests, RequestProvider } from '../ports/flow-port.ts'
import { servicesOf } from '../ports/node-services.ts'
import { GRACE_MS } from './association/association.ts'
import { Mesh, type MeshParts } from './association/mesh.ts'
import { FlowCounters } from './counters.ts'
import { Directory } from './directory/directory.ts'
import { Presences } from './presence/presences.ts'
import { Calls } from './streams/calls.ts'
import { Providers } from './streams/providers.ts'
import { DEFAULT_BUFFERING } from './streams/served-stream.ts'
import { Topics } from './topics/topics.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import type { Sink } from '../operators/internal/sink.ts'
import { BusTopics } from './topics/bus-topics.ts'
import type { TopicDefinition } from './definitions.ts'

const A_NODE: Rule = {
  expected: 'a node',
  accepts: (value) =>
    typeof value === 'object' && value !== null && servicesOf(value) !== undefined,
}

/** A node creates it at the first use. */
export class Flow implements FlowRequests {
  readonly mesh: Mesh
  readonly directory: Directory
  readonly providers: Providers
  readonly calls: Calls
  readonly topics: Topics
  readonly presences: Presences
  readonly #busTopics: BusTopics | undefined
  readonly #counters = new FlowCounters()
  /** They complete when the node closes. Not a Subject, whose removals take linear time. */
  readonly #subscribers = new Set<Subscriber<never>>()
  readonly #warned = new Set<string>()
  #isEnded = false

  constructor(parts: MeshParts) {
    const counters = this.#counters
    const mesh = (this.mesh = new Mesh(parts))
    const directory = (this.directory = new Directory(mesh))
    this.providers = new Providers(mesh, directory, counters)
    this.calls = new Calls(mesh, directory, counters)
    this.topics = new Topics(mesh, directory, counters)
    this.#busTopics = parts.bus && new BusTopics(mesh, parts.bus, counters)
    this.presences = directory.indexes.presence = new Presences(parts.environment, counters)
    // Topics need the publishers of a lost peer, which the directory then removes.
    mesh.features.push(this.topics, directory, this.calls, this.providers)
  }

  /** Returns what carries a topic. */
  topicsOf({ via }: TopicDefinition): Pick<Topics, 'announce' | 'publish' | 'listen'> {
    return (via === 'bus' ? this.#busTopics : undefined) ?? this.topics
  }

  /** Returns undefined until something has used the network. */
  stats(): FlowStats | undefined {
    return this.mesh.isConnected ? { ...this.#counters } : undefined
  }

  /** Returns an Observable that completes when the node closes, at the latest. */
  whileOpen<T>(subscribe: (subscriber: Subscriber<T>) => TeardownLogic): Observable<T> {
    return new Observable((subscriber) => {
      if (this.#isEnded) return subscriber.complete()
      this.#subscribers.add(subscriber)
      subscriber.add(() => this.#subscribers.delete(subscriber))
      return subscribe(subscriber)
    })
  }

  /** Returns the default of a sink `rejected`: one warning per definition. */
  warnOfRejected({ kind, name }: { kind: string; name: string }): Sink<RejectedMessage> {
    return ({ envelope, issues }) => {
      const what = `${kind} ${name}`
      if (this.#warned.has(what)) return
      this.#warned.add(what)
      const problem = `a value of node ${envelope.pid} does not match the schema of ${what}`
      this.mesh.environment.warn?.(`${problem} (${issues[0]}): pass a sink \`rejected\``)
    }
  }

  handles(name: string): boolean {
    return this.providers.has(`request ${name}`)
  }

  request({
    target,
    name,
    value,
    headers,
    timeoutMs,
    idempotent,
  }: FlowRequest): Observable<Envelope> {
    const setup = {
      target,
      name: `request ${name}`,
      value,
      headers,
      timeoutMs,
      idempotent,
      decode: undefined,
      demand: 1,
      demandBytes: 1,
      graceMs: GRACE_MS,
      valve: undefined,
    }
    return this.calls.call(setup) as Observable<Envelope>
  }

  provide({ name, run, ...rest }: RequestProvider): Observable<never> {
    return this.providers.provide({
      ...rest,
      name: `request ${name}`,
      isRequest: true,
      buffering: DEFAULT_BUFFERING,
      run: (request, { context }) => run(request, context),
    })
  }

  /**
   * Drains the services, which may still use everything else; then ends the rest, sends what is
   * queued, and says goodbye. Unsubscribing skips the waiting.
   */
  closing(): Observable<never> {
    return new Observable((subscriber) => {
      // Later than the application's own reactions to `node.closing`, such as `until`.
      this.mesh.environment.microtask(() =>
        this.providers.close(() => {
          this.#end()
          const flush = (): void => this.mesh.whenFlushed(() => subscriber.complete())
          if (this.topics.rendezvous === undefined) flush()
          else this.topics.rendezvous.whenFound(flush)
        }),
      )
      return () => {
        this.#end()
        this.topics.rendezvous?.close()
        this.directory.bus?.close()
        this.mesh.close((association) => this.providers.lastOpened(association))
        this.providers.complete()
      }
    })
  }

  #end(): void {
    this.#isEnded = true
    this.calls.close()
    for (const subscriber of this.#subscribers) subscriber.complete()
  }
}

/** Returns the flow of a node. @throws ClusterError `INVALID_ARGUMENT` for anything else */
export function flowOf(call: string, node: object): Flow {
  checkArgument(call, 'node', node, A_NODE)
  return servicesOf(node)?.flow() as Flow
}
