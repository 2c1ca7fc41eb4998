/** Rejects messages from a different group with the same name: see `origin.ts`. */
import { type Origin, areForeign } from './origin.ts'
import type { Raft, RaftEffect } from './raft-state.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { RaftMessage } from './raft-message.ts'

/** Returns whether a message may be processed. A sender from a different group gets a `refusal`. */
export function checkOrigin(
  raft: Raft,
  from: Pid,
  origin: Origin,
  { type }: RaftMessage,
  nowMs: number,
  effects: RaftEffect[],
): boolean {
  if (!areForeign(raft.origin, origin)) {
    if (raft.foreigners.size > 0) raft.foreigners.delete(from)
    return true
  }
  raft.foreigners.set(from, nowMs)
  if (type === 'append-request' || type === 'snapshot-part') raft.claim = { from, atMs: nowMs }
  effects.push({ type: 'ignored', from, reason: 'other-group' })
  if (type !== 'refusal') effects.push({ type: 'send', to: from, message: { type: 'refusal' } })
  return false
}
