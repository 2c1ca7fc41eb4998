/**
 * A command that a new leader appends before any other of its term.
 *
 * An ordinary proposal would come too late: it first waits for its session, while the commands of
 * others pass. A session is named by the index of its entry, and a leader knows which index comes
 * next. So this block begins a session of its own, and uses it at once. Nothing repeats the block:
 * if it is lost, so is the leadership, and the next leader appends its own.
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

/** Returns the block of such a command. It is valid only as the next block of this log. */
export function openingBlock(log: Raft['log'], command: unknown): Proposal {
  const { memory, start, end } = messagePack().encode(command, COMMAND_OFFSET)
  const payload = memory.subarray(start, end)
  const session = sessionAt(log.last.index + 1, log.membership)
  encodeCommandHeader(payload, { session, number: 1, settled: 1 })
  const entries = [
    // No proposer draws this nonce, so none takes the session for its own.
    { kind: ENTRY_KIND.session, payload: encodeSession(NONCES) },
    { kind: ENTRY_KIND.command, payload },
  ]
  return { count: entries.length, bytes: encodeEntries(entries) }
}
