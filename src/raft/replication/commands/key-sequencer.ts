/**
 * Cuts the commands of a session into blocks, so that those of one key take effect in order.
 *
 * Any block may be lost while a later one arrives: a link drops it, or a leader that is overloaded
 * or handing over. Its repeat then enters the log behind the later one, and members of every release
 * apply a session's commands as they come. But a block is appended as a whole. So the unanswered
 * commands of one key always share a block, and the next one waits for their results:
 *
 *     commands   a1 b1 a2 │ c1 │ a3 d1 a4
 *     blocks     sent     │sent│ waits until a1 and a2 have results
 *
 * What follows a waiting command waits too, so that the order across keys holds without faults.
 */
import type { BlockBudget } from '../members/message-budget.ts'

const ENTRY_HEADER_BYTES = 5

/**
 * The keys that a command writes. A command with an empty list only keeps its place in the order.
 * A command without a list passes those that wait.
 */
export type CommandKeys = readonly string[] | undefined

interface Keyed {
  readonly payload: Uint8Array
  readonly keys?: CommandKeys
}

/** A command with its number in the session. */
export interface NumberedCommand<Command extends Keyed = Keyed> {
  readonly number: number
  readonly command: Command
  /** The block in which it was first sent, counted from 1; 0 while it waits. */
  block: number
}

/** The commands of one session that wait to be sent, and the keys that they wait for. */
export class KeySequencer<Command extends Keyed> {
  /** Oldest first. */
  readonly #waiting = new Set<NumberedCommand<Command>>()
  /** The latest command of each key that was sent and has no result. */
  readonly #latest = new Map<string, NumberedCommand<Command>>()
  #lastBlock = 0

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Adds commands behind those that wait, and returns the blocks that may be sent now. */
  admit(
    commands: readonly NumberedCommand<Command>[],
    budget: BlockBudget,
  ): NumberedCommand<Command>[][] {
    const blocks = new Blocks<Command>(budget)
    const take = (numbered: NumberedCommand<Command>): boolean => {
      const { keys = [] } = numbered.command
      const bytes = bytesOf(numbered)
      const block = blocks.hasRoom(1, bytes) ? this.#lastBlock : this.#lastBlock + 1
      for (const key of keys) if ((this.#latest.get(key)?.block ?? block) !== block) return false
      for (const key of keys) this.#latest.set(key, numbered)
      numbered.block = this.#lastBlock = block
      blocks.add([numbered], bytes)
      return true
    }
    for (const numbered of this.#waiting) {
      if (!take(numbered)) break
      this.#waiting.delete(numbered)
    }
    for (const numbered of commands) {
      const mayGo = !this.hasWaiting || numbered.command.keys === undefined
      if (!mayGo || !take(numbered)) this.#waiting.add(numbered)
    }
    return blocks.all
  }

  /** A command has its result. Those before it in its block have taken effect too. */
  end(numbered: NumberedCommand<Command>): void {
    for (const key of numbered.command.keys ?? []) {
      if (this.#latest.get(key) === numbered) this.#latest.delete(key)
    }
  }

  clear(): void {
    this.#waiting.clear()
    this.#latest.clear()
  }
}

/** Returns the blocks that repeat the commands that were sent. It joins blocks, and splits none. */
export function blocksOf<Command extends Keyed>(
  commands: Iterable<NumberedCommand<Command>>,
  budget: BlockBudget,
): NumberedCommand<Command>[][] {
  const sent = new Map<number, NumberedCommand<Command>[]>()
  for (const numbered of commands) {
    if (numbered.block === 0) continue
    const block = sent.get(numbered.block)
    if (block === undefined) sent.set(numbered.block, [numbered])
    else block.push(numbered)
  }
  const blocks = new Blocks<Command>(budget)
  for (const block of sent.values()) {
    const bytes = block.reduce((sum, numbered) => sum + bytesOf(numbered), 0)
    blocks.add(block, bytes)
  }
  return blocks.all
}

function bytesOf({ command }: NumberedCommand): number {
  return ENTRY_HEADER_BYTES + command.payload.length
}

/** Blocks that are filled one after another. */
class Blocks<Command extends Keyed> {
  readonly all: NumberedCommand<Command>[][] = []
  readonly #budget: BlockBudget
  #bytes = 0

  constructor(budget: BlockBudget) {
    this.#budget = budget
  }

  /** Returns whether there is a last block, and it can take this much more. */
  hasRoom(count: number, bytes: number): boolean {
    const { blockBytes, blockCommands } = this.#budget
    const length = this.all.at(-1)?.length ?? Infinity
    return length + count <= blockCommands && this.#bytes + bytes <= blockBytes + ENTRY_HEADER_BYTES
  }

  add(commands: NumberedCommand<Command>[], bytes: number): void {
    if (this.hasRoom(commands.length, bytes)) this.all.at(-1)?.push(...commands)
    else {
      this.all.push(commands)
      this.#bytes = 0
    }
    this.#bytes += bytes
  }
}
