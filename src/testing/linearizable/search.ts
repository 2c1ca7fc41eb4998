/**
 * Backtracking search for an order of operations that explains all answers.
 *
 * Source: Wing and Gong, "Testing and Verifying Concurrent Objects", JPDC 17, 1993; with the
 * memoization of visited configurations from Lowe, "Testing for Linearizability", CCPE 29(4), 2017.
 */
import { stateKeyOf } from '../values.ts'
import type { Model, Operation } from './history.ts'

/** The verdict of a finished search: whether the operations are linearizable. */
export type SearchResult = 'yes' | 'no'

/** A backtracking point. */
interface Choice<State> {
  readonly operation: number
  readonly state: State
  readonly stateId: number
  readonly barrier: number | undefined
}

/**
 * Searches for a valid order of the operations in one partition of a history. It runs
 * incrementally.
 *
 * Unanswered operations are tried last, when nothing else explains the next answer. Most of them
 * never took effect or were never observed, and each doubles the number of orders.
 */
export class Search<State, Input, Output> {
  /** The operation whose answer no order could explain, at the deepest point of the search. */
  blocked: number | undefined
  /** Number of configurations (model state plus set of ordered operations) visited so far. */
  visitedCount = 0
  readonly #operations: readonly Operation<Input, Output>[]
  readonly #model: Model<State, Input, Output>
  /**
   * Doubly linked lists of the calls and answers that are not ordered yet. Entry 2n is the call of
   * operation n, and entry 2n + 1 its answer. Unanswered calls have their own list. The last two
   * entries are the list heads.
   */
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #head: number
  readonly #unansweredHead: number
  /** The chronological rank of each entry. */
  readonly #ranks: Int32Array
  readonly #done: Uint32Array
  readonly #choices: Choice<State>[] = []
  readonly #visited = new Set<string>()
  readonly #stateIds = new Map<string, number>()
  readonly #texts = new WeakMap<object, string>()
  readonly #opaqueNames = new Map<object, string>()
  /**
   * Gives a unique name to an object that cannot be compared by value. This slows the search, but
   * cannot make a verdict wrong.
   */
  readonly #nameOpaque = (value: object): string => {
    const names = this.#opaqueNames
    if (!names.has(value)) names.set(value, `object ${names.size}`)
    return names.get(value) as string
  }
  #state: State
  #stateId: number
  #cursor: number
  /** The entry of the next answer. Set only while unanswered operations are being tried. */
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

  /** Continues the search for up to `steps` steps. Returns undefined if it is not finished. */
  run(steps: number): SearchResult | undefined {
    for (let step = 0; step < steps; step++) {
      const entry = this.#cursor
      // Succeed if only unanswered operations are left, because they need not have taken effect.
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

  /** Returns whether all operations that began before the next answer have been tried. */
  #isAtEnd(entry: number): boolean {
    if (this.#barrier === undefined) return false
    if (entry === this.#unansweredHead) return true
    return (this.#ranks[entry] as number) > (this.#ranks[this.#barrier] as number)
  }

  /**
   * Appends an operation to the order. Returns false if that is impossible or was already tried, or
   * if the operation is unanswered and changes nothing.
   */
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

  /**
   * Backtracks by one choice, because the current order cannot explain the answer of `blocked`.
   * Returns false if no choice is left.
   */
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

  /**
   * Builds the lists in chronological order. On a tie, calls precede answers, which allows more
   * orders.
   */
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

  /** Reinserts an operation's entries, which still point to their former neighbors. */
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

  /**
   * Returns a key for the bit set of ordered operations. Skips the leading words that are all ones,
   * of which there are usually many.
   */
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
