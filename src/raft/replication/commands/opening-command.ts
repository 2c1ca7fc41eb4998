/**
 * A command that a new leader appends before any other of its term.
 *
 * An ordinary proposal would come too late, because it first waits for its client session while
 * other commands overtake it. A session's id derives from the index of its entry, and the leader
 * knows the next index. So this block opens its own session and uses it at once. The block is never
 * retried: if it is lost, so is the leadership, and the next leader appends its own.
 */
import { messagePack } from '../../../common/codec/message-pack.ts'
import {
  COMMAND_OFFSET,
  encodeCommandHeader,
  encodeSession,
  sessionAt,
} from '../../consensus/log/command.ts'
import { ENTRY_KIND, encodeEntries } from '../../consensus/log/entries.ts'
import type { Proposal, Raft } from '../../consensus/raft/raft-state.ts'
import { NONCES } from './proposer.ts'

/**
 * Returns a block that opens a session and runs `command` in it. It is valid only as the next block
 * of this log.
 */
export function openingBlock(log: Raft['log'], command: unknown): Proposal {
  const { memory, start, end } = messagePack().encode(command, COMMAND_OFFSET)
  const payload = memory.subarray(start, end)
  const session = sessionAt(log.last.index + 1, log.membership)
  encodeCommandHeader(payload, { session, number: 1, settled: 1 })
  const entries = [
    // Use a nonce outside the proposers' range, so that none of them mistakes the session for its
    // own.
    { kind: ENTRY_KIND.session, payload: encodeSession(NONCES) },
    { kind: ENTRY_KIND.command, payload },
  ]
  return { count: entries.length, bytes: encodeEntries(entries) }
}
