/**
 * The table of client sessions, which ensures that every command takes effect once, however often
 * it is in the log (thesis, section 6.3).
 */
import type { CommandHeader } from '../../consensus/log/command.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'

/** Maximum number of sessions. It should exceed the number of processes that propose commands. */
const SESSIONS_MAX = 10_000

/** A session as it is saved in a snapshot. */
export interface SavedSession {
  /** The session's id: see `sessionAt`. */
  readonly name: Index
  readonly settled: number
  readonly lastUsed: Index
  /** The cached results, by the sequence numbers of their commands. */
  readonly results: readonly (readonly [number: number, result: unknown])[]
}

interface Session {
  /** The client has the result of every command below this number, or has given up on it. */
  settled: number
  /** The cached results of applied commands, from number `settled` on. */
  readonly results: Map<number, unknown>
  /** The index of the last entry that used the session. */
  lastUsed: Index
}

/**
 * What to do with a command:
 *
 * - `new`: apply it, and `settle` its result;
 * - `repeated`: it was applied, with this result;
 * - `outdated`: its client already has the result, or has given up on it;
 * - `expired`: its session is unknown, usually because it was evicted. The command may have been
 *   applied.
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

  /**
   * @param max the maximum number of sessions. Beyond it, the least recently used session is
   *   evicted
   */
  constructor(max = SESSIONS_MAX) {
    this.#max = max
  }

  /** Opens the session that the entry at `index` requests. */
  begin(index: Index, name = index): void {
    if (this.#sessions.size >= this.#max) this.#endOldest()
    this.#sessions.set(name, { settled: 1, results: new Map(), lastUsed: index })
  }

  /**
   * Classifies a command as new, duplicate or expired, and drops the cached results that its client
   * has confirmed.
   */
  admit({ session: name, number, settled }: CommandHeader, index: Index): CommandState {
    const session = this.#sessions.get(name)
    if (session === undefined) return EXPIRED
    session.lastUsed = index
    if (settled > session.settled) forgetBelow(session, settled)
    if (number < session.settled) return OUTDATED
    if (!session.results.has(number)) return NEW
    return { type: 'repeated', result: session.results.get(number) }
  }

  /** Caches the result of a new command. */
  settle({ session, number }: CommandHeader, result: unknown): void {
    this.#sessions.get(session)?.results.set(number, result)
  }

  /** Returns a copy of all sessions, which later commands do not change. */
  save(): readonly SavedSession[] {
    return [...this.#sessions].map(([name, { settled, lastUsed, results }]) => {
      return { name, settled, lastUsed, results: [...results] }
    })
  }

  /** Restores a session from a snapshot. */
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
  // Loop over the smaller of the number range and the results, because a client may send any
  // `settled` value.
  if (settled - session.settled <= results.size) {
    for (let number = session.settled; number < settled; number++) results.delete(number)
  } else {
    for (const number of results.keys()) if (number < settled) results.delete(number)
  }
  session.settled = settled
}
