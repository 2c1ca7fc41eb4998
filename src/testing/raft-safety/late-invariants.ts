/**
 * Safety checks for a Raft group that was already running when checking began. They need no earlier
 * history.
 */
import type { Index, Term } from '../../raft/consensus/raft/raft-log.ts'
import type { Raft, RaftEffect, RaftEvent } from '../../raft/consensus/raft/raft-state.ts'
import type { Pid } from '../../common/model/pid.ts'

/**
 * Checks leaders, committed entries and reads of a group that was already running. Cannot check
 * disks or votes.
 */
export class LateInvariants {
  readonly #fail: (violation: string) => void
  readonly #leaders = new Map<Term, Pid>()
  readonly #committed = new Map<Index, Term>()
  /** The highest commit index when each read was requested, keyed by ticket. */
  readonly #reads = new Map<unknown, Index>()
  #commitIndex = 0

  constructor(fail: (violation: string) => void) {
    this.#fail = fail
  }

  stepped(raft: Raft, event: RaftEvent, effects: readonly RaftEffect[]): void {
    const { pid, term, role } = raft
    if (event.type === 'read') this.#reads.set(event.ticket, this.#commitIndex)
    if (role === 'leader') {
      const other = this.#leaders.get(term) ?? pid
      if (other !== pid) this.#fail(`nodes ${other} and ${pid} are both leaders in term ${term}`)
      this.#leaders.set(term, pid)
    }
    for (const effect of effects) {
      if (effect.type === 'commit') this.#checkCommit(raft, effect.index)
      if (effect.type !== 'readable') continue
      const committed = this.#reads.get(effect.ticket) ?? 0
      this.#reads.delete(effect.ticket)
      if (effect.index >= committed) continue
      const read = `node ${pid} reads at index ${effect.index}`
      this.#fail(`${read}, although entry ${committed} was already committed`)
    }
  }

  /**
   * Checks that replicas agree on committed entries. By log matching, comparing the last entry
   * covers all earlier ones.
   */
  #checkCommit({ pid, log }: Raft, index: Index): void {
    for (const at of [Math.min(index, this.#commitIndex), index]) {
      const [term, known] = [log.termAt(at), this.#committed.get(at)]
      if (term === undefined || at === 0) continue
      if (known === undefined) this.#committed.set(at, term)
      else if (known !== term) {
        const own = `node ${pid} commits entry ${at} of term ${term}`
        this.#fail(`${own}, but others committed an entry of term ${known} at that index`)
      }
    }
    this.#commitIndex = Math.max(this.#commitIndex, index)
  }
}
