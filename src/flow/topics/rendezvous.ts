/** With a bus, connects the publishers of a topic with its listeners, and with no other node. */
import { Subscription, filter, switchMap, take, timer } from 'rxjs'
import type { Pid } from '../../model/pid.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import type { Mesh } from '../association/mesh.ts'
import type { BusDirectory } from '../bus/bus-directory.ts'
import type { DirectoryRecord, RecordIndex } from '../directory/record.ts'

const POLL_MS = 10
/** A listener that cannot be connected must not hold up the others for longer. */
const POLLS_MAX = 200
/** What a kept message is counted as, beside its bytes. */
const KEPT_BYTES = 128

type Send = (topic: string, subject: string, cell: EncodedMessage) => void

/** A new publisher knows no listener, so its first messages are kept until they are connected. */
export class Rendezvous implements RecordIndex {
  readonly #mesh: Mesh
  readonly #bus: BusDirectory
  readonly #send: Send
  /** By pid, its records on the bus that match a record of this node. */
  readonly #partners = new Map<Pid, number>()
  /** By pid and topic, the listeners that associations have brought. */
  readonly #connected = new Map<string, number>()
  readonly #kept = new Map<string, (readonly [subject: string, cell: EncodedMessage])[]>()
  readonly #life = new Subscription()
  #keptBytes = 0
  #onFound: (() => void) | undefined

  constructor(mesh: Mesh, bus: BusDirectory, send: Send) {
    this.#mesh = mesh
    this.#bus = bus
    this.#send = send
  }

  has(pid: Pid): boolean {
    return this.#partners.has(pid)
  }

  isFinding(topic: string): boolean {
    return this.#kept.has(topic)
  }

  added({ owner }: DirectoryRecord, former?: DirectoryRecord): void {
    if (former === undefined) count(this.#partners, owner.pid, 1)
    this.#mesh.reach(owner.pid)?.probe()
  }

  removed({ owner }: DirectoryRecord): void {
    count(this.#partners, owner.pid, -1)
  }

  countListener(topic: string, pid: Pid, by: 1 | -1): void {
    count(this.#connected, `${pid} ${topic}`, by)
  }

  /** @returns stops that */
  findPublishers(topic: string): () => void {
    return this.#bus.follow('publisher', topic, this)
  }

  /** Follows the listeners of a topic until the node closes. */
  findListeners(name: string): void {
    const isSettled = (pid: Pid): boolean =>
      this.#connected.has(`${pid} ${name}`) || this.#mesh.peers.get(pid)?.isReachable !== true
    this.#kept.set(name, [])
    this.#life.add(this.#bus.follow('listener', name, this))
    const found = this.#bus.loaded({ kind: 'listener', name }).pipe(
      switchMap(() => timer(0, POLL_MS, this.#mesh.environment.scheduler)),
      filter(
        (polls) => polls >= POLLS_MAX || this.#bus.ownersOf('listener', name).every(isSettled),
      ),
      take(1),
    )
    this.#life.add(found.subscribe(() => this.#release(name)))
  }

  /** @returns false if there is no room */
  keep(topic: string, subject: string, cell: EncodedMessage): boolean {
    if (this.#keptBytes >= this.#mesh.limits.bufBytes) return false
    this.#keptBytes += KEPT_BYTES + cell.end - cell.start
    this.#kept.get(topic)?.push([subject, cell])
    return true
  }

  /** Calls back once no message is kept. */
  whenFound(onFound: () => void): void {
    this.#onFound = this.#keptBytes > 0 ? onFound : undefined
    if (this.#keptBytes === 0) onFound()
  }

  close(): void {
    this.#onFound = undefined
    for (const topic of this.#kept.keys()) this.#release(topic)
    this.#life.unsubscribe()
  }

  #release(topic: string): void {
    // A subscriber of dead letters may add to the list meanwhile, which keeps the order.
    for (const [subject, cell] of this.#kept.get(topic) ?? []) {
      this.#keptBytes -= KEPT_BYTES + cell.end - cell.start
      this.#send(topic, subject, cell)
    }
    this.#kept.delete(topic)
    if (this.#onFound !== undefined) this.whenFound(this.#onFound)
  }
}

function count<Key>(counts: Map<Key, number>, key: Key, by: 1 | -1): void {
  const sum = (counts.get(key) ?? 0) + by
  if (sum > 0) counts.set(key, sum)
  else counts.delete(key)
}
