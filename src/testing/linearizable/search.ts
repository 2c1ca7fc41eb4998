/**
 * The search for an order of operations that explains all answers.
 *
 * Source: Wing and Gong, "Testing and Verifying Concurrent Objects", JPDC 17, 1993; with the memory
 * of visited configurations of Lowe, "Testing for Linearizability", CCPE 29(4), 2017.
 */
import { stateKeyOf } from '../values.ts'
import type { Model, Operation } from './history.ts'

/** The end of a search; undefined where it has only used up its turn. */
export type SearchResult = 'yes' | 'no'

/** A point at which the search can go back. */
interface Choice<State> {
  readonly operation: number
  readonly state: State
  readonly stateId: number
  readonly barrier: number | undefined
}

/**
 * Looks for an order of the operations of one part, a number of steps at a time.
 *
 * Operations without an answer are tried last, where nothing else explains the next answer: most of
 * them were never done, or changed nothing that was seen, and each doubles the orders.
 */
export class Search<State, Input, Output> {
  /** The operation whose answer no order could explain, at the deepest point of the search. */
  blocked: number | undefined
  /** Configurations that were visited. */
  visitedCount = 0
  readonly #operations: readonly Operation<Input, Output>[]
  readonly #model: Model<State, Input, Output>
  /**
   * The calls and answers that are not in the order yet, as a list: entry 2n is the call of
   * operation n, entry 2n + 1 its answer. The calls without an answer are in a list of their own.
   * The last two entries are the heads.
   */
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #head: number
  readonly #unansweredHead: number
  /** The position of each entry in time. */
  readonly #ranks: Int32Array
  readonly #done: Uint32Array
  readonly #choices: Choice<State>[] = []
  readonly #visited = new Set<string>()
  readonly #stateIds = new Map<string, number>()
  readonly #texts = new WeakMap<object, string>()
  readonly #opaqueNames = new Map<object, string>()
  /** A state that cannot be read equals only itself, which costs time but changes no verdict. */
  readonly #nameOpaque = (value: object): string => {
    const names = this.#opaqueNames
    if (!names.has(value)) names.set(value, `object ${names.size}`)
    return names.get(value) as string
  }
  #state: State
  #stateId: number
  #cursor: number
  /** The next answer, while operations without one are tried. */
  #barrier: number | undefined
  #deepest = -1

  constructor(operations: readonly Operation<Input, Output>[], model: Model<State, Input, Output>) {
    this.#operations = operations
    this.#model = model
    const count = operations.length
    this.#head = 2 * count
    this.#unansweredHead = 2 * count + 1
    this.#next = new Int32Array(2 * count + 2)
    this.#previous = new Int32Array(2 * count + 2)
    this.#ranks = new Int32Array(2 * count + 2)
    this.#done = new Uint32Array(Math.ceil(count / 32))
    this.#state = model.initial
    this.#stateId = this.#idOf(model.initial)
    this.#link()
    this.#cursor = this.#next[this.#head] as number
  }

  /** Goes on for a number of steps. */
  run(steps: number): SearchResult | undefined {
    for (let step = 0; step < steps; step++) {
      const entry = this.#cursor
      // Only operations without an answer are left: they need not have been done.
      if (entry === this.#head) return 'yes'
      if (this.#isAtEnd(entry)) {
        if (!this.#goBack(((this.#barrier as number) - 1) / 2)) return 'no'
      } else if (entry % 2 === 1) {
        this.#barrier = entry
        this.#cursor = this.#next[this.#unansweredHead] as number
      } else if (!this.#tryOperation(entry / 2)) this.#cursor = this.#next[entry] as number
    }
    return undefined
  }

  /** Whether every operation that was called before the next answer was tried. */
  #isAtEnd(entry: number): boolean {
    if (this.#barrier === undefined) return false
    if (entry === this.#unansweredHead) return true
    return (this.#ranks[entry] as number) > (this.#ranks[this.#barrier] as number)
  }

  /** Puts an operation next in the order, unless that is impossible or was tried. */
  #tryOperation(operation: number): boolean {
    const { input, output, end } = this.#operations[operation] as Operation<Input, Output>
    const answer = end === Infinity ? undefined : { output: output as Output }
    const state = this.#model.step(this.#state, input, answer)
    if (state === undefined) return false
    const stateId = state === this.#state ? this.#stateId : this.#idOf(state)
    if (answer === undefined && stateId === this.#stateId) return false
    this.#toggle(operation)
    const configuration = `${stateId}:${this.#doneText()}`
    if (this.#visited.has(configuration)) {
      this.#toggle(operation)
      return false
    }
    this.#visited.add(configuration)
    this.visitedCount++
    const barrier = this.#barrier
    this.#choices.push({ operation, state: this.#state, stateId: this.#stateId, barrier })
    this.#barrier = undefined
    this.#state = state
    this.#stateId = stateId
    this.#unlink(operation)
    this.#cursor = this.#next[this.#head] as number
    return true
  }

  /** The answer of `blocked` came before this point of the order: an earlier choice was wrong. */
  #goBack(blocked: number): boolean {
    if (this.#choices.length > this.#deepest) {
      this.#deepest = this.#choices.length
      this.blocked = blocked
    }
    const choice = this.#choices.pop()
    if (choice === undefined) return false
    const { operation, state, stateId, barrier } = choice
    this.#barrier = barrier
    this.#state = state
    this.#stateId = stateId
    this.#toggle(operation)
    this.#relink(operation)
    this.#cursor = this.#next[2 * operation] as number
    return true
  }

  /** Orders calls and answers by time; calls come first, which allows more orders. */
  #link(): void {
    const entries: { readonly entry: number; readonly at: number }[] = []
    for (const [index, { start, end }] of this.#operations.entries()) {
      entries.push({ entry: 2 * index, at: start })
      if (end !== Infinity) entries.push({ entry: 2 * index + 1, at: end })
    }
    entries.sort((a, b) => a.at - b.at || (a.entry % 2) - (b.entry % 2))
    for (const [rank, { entry }] of entries.entries()) this.#ranks[entry] = rank
    const isAnswered = ({ entry }: { readonly entry: number }): boolean =>
      this.#operations[entry >> 1]?.end !== Infinity
    this.#linkList(this.#head, entries.filter(isAnswered))
    this.#linkList(
      this.#unansweredHead,
      entries.filter((entry) => !isAnswered(entry)),
    )
  }

  #linkList(head: number, entries: readonly { readonly entry: number }[]): void {
    let last = head
    for (const { entry } of entries) {
      this.#next[last] = entry
      this.#previous[entry] = last
      last = entry
    }
    this.#next[last] = head
    this.#previous[head] = last
  }

  #unlink(operation: number): void {
    this.#skip(2 * operation)
    if (this.#operations[operation]?.end !== Infinity) this.#skip(2 * operation + 1)
  }

  #skip(entry: number): void {
    const next = this.#next[entry] as number
    const previous = this.#previous[entry] as number
    this.#next[previous] = next
    this.#previous[next] = previous
  }

  /** Puts the entries back where they were: they still know their neighbors. */
  #relink(operation: number): void {
    if (this.#operations[operation]?.end !== Infinity) this.#restore(2 * operation + 1)
    this.#restore(2 * operation)
  }

  #restore(entry: number): void {
    this.#next[this.#previous[entry] as number] = entry
    this.#previous[this.#next[entry] as number] = entry
  }

  #toggle(operation: number): void {
    const word = operation >>> 5
    this.#done[word] = (this.#done[word] as number) ^ (1 << (operation & 31))
  }

  /** Names the set of operations that are done. All of the first words are usually full. */
  #doneText(): string {
    const done = this.#done
    let from = 0
    while (from < done.length && done[from] === 0xff_ff_ff_ff) from++
    let end = done.length
    while (end > from && done[end - 1] === 0) end--
    let text = String(from)
    for (let word = from; word < end; word++) text += `,${done[word]}`
    return text
  }

  #idOf(state: State): number {
    const text = stateKeyOf(state, this.#nameOpaque, this.#texts)
    const known = this.#stateIds.get(text)
    if (known !== undefined) return known
    this.#stateIds.set(text, this.#stateIds.size)
    return this.#stateIds.size - 1
  }
}
