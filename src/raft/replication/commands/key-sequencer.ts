/**
 * Groups the commands of a session into blocks (batches), so that the commands of each key take
 * effect in order.
 *
 * Any block may be lost while a later one arrives: a link may drop it, and so may a leader that is
 * overloaded or transferring its leadership. The retry then enters the log after the later block,
 * and members apply commands in log order. But a block is appended atomically. So
 * the unanswered commands of one key always share a block, and that key's next command waits for
 * their results:
 *
 *     commands   a1 b1 a2 │ c1 │ a3 d1 a4
 *     blocks     sent     │sent│ waits until a1 and a2 have results
 *
 * The commands after a waiting command wait too, so without faults the order across keys is kept as
 * well. Only a command whose `keys` are undefined may overtake.
 */
import type { BlockBudget } from '../members/message-budget.ts'

const ENTRY_HEADER_BYTES = 5

/**
 * The keys that a command writes. With an empty list, the command still queues behind waiting
 * commands. With `undefined`, it overtakes them.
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
  /** The number of the block in which the command was first sent, from 1; 0 while it waits. */
  block: number
}

/**
 * Holds back the commands of a session while an earlier block with one of their keys is unanswered.
 */
export class KeySequencer<Command extends Keyed> {
  /** The commands that are held back, oldest first. */
  readonly #waiting = new Set<NumberedCommand<Command>>()
  /** For each key, the latest command that was sent and has no result yet. */
  readonly #latest = new Map<string, NumberedCommand<Command>>()
  #lastBlock = 0

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Queues commands, and returns the blocks that may be sent now. */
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

  /**
   * Releases the keys of a command that has its result. The earlier commands in its block have
   * taken effect too.
   */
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

/**
 * Returns the blocks in which to resend commands. It may join the original blocks, but never splits
 * one.
 */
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

  /**
   * Returns whether the last block, if there is one, has room for `count` more commands of `bytes`
   * in total.
   */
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
