/**
 * The addresses at which members may run that an instance has not reached.
 *
 * `MissingMembers.lasting` waits 35 s before it names a silent address, so that a deploy raises no
 * alarm. A new instance reads its state long before that, and must not take silence for an empty
 * cluster. It may even have joined before its first questions have timed out.
 */
import { BehaviorSubject, merge } from 'rxjs'
import { formatEndpoint } from '../../common/model/endpoint.ts'
import type { SearchParts } from './introductions.ts'
import type { MissingMembers } from './missing-members.ts'
import type { Search } from './search.ts'

export class Unreached {
  /** Sorted. It is empty until the first `update`, and stays as it is once the node is closing. */
  readonly addresses = new BehaviorSubject<readonly string[]>([])
  readonly #parts: SearchParts
  readonly #search: Search
  readonly #missing: MissingMembers
  /** A silent seed may be long retired. */
  readonly #seeds: ReadonlySet<string>
  /**
   * The addresses that count from their question on, until anything but silence comes. They were asked
   * during the join, or while others were unreached, whose place they may have taken in a deploy.
   */
  readonly #doubted = new Set<string>()

  constructor(parts: SearchParts, search: Search, missing: MissingMembers) {
    const { node, roster, introductions, settings } = parts
    this.#parts = parts
    this.#search = search
    this.#missing = missing
    this.#seeds = new Set(settings.seeds.map(formatEndpoint))
    introductions.asked.subscribe((endpoint) => {
      if (!introductions.hasJoined || (this.addresses.value.length > 0 && this.#isNew(endpoint)))
        this.#doubted.add(endpoint)
    })
    introductions.outcomes.subscribe(({ type, endpoint }) => {
      if (type !== 'silent') this.#doubted.delete(endpoint)
    })
    const changes = merge(node.peers, roster.lost, roster.ticked, introductions.changes)
    introductions.running.add(changes.subscribe(() => introductions.hasJoined && this.update()))
  }

  update(): void {
    const [doubted, { lasting, silent }] = [this.#doubted, this.#missing]
    for (const one of doubted) if (this.#parts.introductions.isKnown(one)) doubted.delete(one)
    const early = [...doubted, ...silent.map(({ endpoint }) => endpoint)]
    const all = [
      // No process holds values behind a closed port, although `health` misses it.
      ...lasting.map(({ endpoint }) => endpoint).filter((one) => !this.#missing.isClosed(one)),
      ...early.filter((one) => !this.#seeds.has(one)),
    ]
    const addresses = [...new Set(all)].sort()
    if (`${addresses}` !== `${this.addresses.value}`) this.addresses.next(Object.freeze(addresses))
  }

  /** After a round: forgets the addresses that nobody lists or names, except the ports of this host. */
  prune(): void {
    const { listing, lost } = this.#search
    if (this.#doubted.size === 0) return
    const named = this.#missing.named.map(({ endpoint }) => endpoint)
    const expected = new Set([...listing.wanted.map(formatEndpoint), ...named])
    for (const one of this.#doubted)
      if (!expected.has(one) && !lost.neighbours.has(one)) this.#doubted.delete(one)
  }

  #isNew(endpoint: string): boolean {
    return !this.#missing.has(endpoint) && this.#search.listing.endpoints.has(endpoint)
  }
}
