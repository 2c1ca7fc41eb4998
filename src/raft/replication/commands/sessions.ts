/**
 * What the state machine remembers of its clients: every command takes effect once, however often
 * it is in the log (thesis, section 6.3).
 */
import type { CommandHeader } from '../../consensus/log/command.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'

/** The sessions that are remembered. More than there are processes that propose commands. */
const SESSIONS_MAX = 10_000

/** A session as a snapshot has it. */
export interface SavedSession {
  readonly name: Index
  readonly settled: number
  readonly lastUsed: Index
  /** The results by the numbers of their commands. */
  readonly results: readonly (readonly [number: number, result: unknown])[]
}

interface Session {
  /** The client has the results of all commands below. */
  settled: number
  /** The results of the commands from `settled` on that were applied. */
  readonly results: Map<number, unknown>
  /** The entry that used the session last. */
  lastUsed: Index
}

/**
 * What to do with a command:
 *
 * - `new`: apply it, and `settle` its result;
 * - `repeated`: it was applied, with this result;
 * - `outdated`: it was applied, and its client has the result;
 * - `expired`: its session is forgotten. It may have been applied.
 */
export type CommandState =
  | { readonly type: 'new' | 'outdated' | 'expired' }
  | { readonly type: 'repeated'; readonly result: unknown }

const NEW: CommandState = { type: 'new' }
const OUTDATED: CommandState = { type: 'outdated' }
const EXPIRED: CommandState = { type: 'expired' }

/** The sessions of one state machine. The same entries give the same sessions at every replica. */
export class Sessions {
  readonly #sessions = new Map<Index, Session>()
  readonly #max: number

  /** @param max when more begin, that which was not used for the longest time ends */
  constructor(max = SESSIONS_MAX) {
    this.#max = max
  }

  /** Begins the session that the entry at `index` asks for. */
  begin(index: Index, name = index): void {
    if (this.#sessions.size >= this.#max) this.#endOldest()
    this.#sessions.set(name, { settled: 1, results: new Map(), lastUsed: index })
  }

  /** Returns whether a command is new, and forgets the results that its client has. */
  admit({ session: name, number, settled }: CommandHeader, index: Index): CommandState {
    const session = this.#sessions.get(name)
    if (session === undefined) return EXPIRED
    session.lastUsed = index
    if (settled > session.settled) forgetBelow(session, settled)
    if (number < session.settled) return OUTDATED
    if (!session.results.has(number)) return NEW
    return { type: 'repeated', result: session.results.get(number) }
  }

  /** Notes the result of a new command. */
  settle({ session, number }: CommandHeader, result: unknown): void {
    this.#sessions.get(session)?.results.set(number, result)
  }

  /** Returns all sessions. What happens later does not change them. */
  save(): readonly SavedSession[] {
    return [...this.#sessions].map(([name, { settled, lastUsed, results }]) => {
      return { name, settled, lastUsed, results: [...results] }
    })
  }

  /** Adds a session of a snapshot. */
  restore({ name, settled, lastUsed, results }: SavedSession): void {
    this.#sessions.set(name, { settled, lastUsed, results: new Map(results) })
  }

  #endOldest(): void {
    let oldest: Index | undefined
    let lastUsed = Infinity
    for (const [index, session] of this.#sessions) {
      if (session.lastUsed < lastUsed) {
        oldest = index
        lastUsed = session.lastUsed
      }
    }
    if (oldest !== undefined) this.#sessions.delete(oldest)
  }
}

function forgetBelow(session: Session, settled: number): void {
  const { results } = session
  // A client may claim any number: the work is bounded by what is there.
  if (settled - session.settled <= results.size) {
    for (let number = session.settled; number < settled; number++) results.delete(number)
  } else {
    for (const number of results.keys()) if (number < settled) results.delete(number)
  }
  session.settled = settled
}
