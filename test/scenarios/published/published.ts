/** Protocols with published errors. github.com/dranov/protocol-bugs-list has most references in full. */
import { bookKeeper } from './bookkeeper.ts'
import { chord } from './chord.ts'
import { craq } from './craq.ts'
import { disklessRegister } from './diskless-register.ts'
import { lossyEpaxos } from './epaxos.ts'
import { raftLease } from './raft-lease.ts'
import { raftMembers } from './raft-members.ts'
import { viewstamped } from './viewstamped.ts'

export const PUBLISHED_ERRORS = {
  'BookKeeper loses a confirmed entry': bookKeeper,
  'CRAQ deletes a version too early': craq,
  'Chord loses its ring': chord,
  'EPaxos keeps one ballot': lossyEpaxos,
  'Raft allows rival changes of members': raftMembers,
  'Raft votes within a lease': raftLease,
  'VR forgets a view change': viewstamped,
  'a diskless register forgets a write': disklessRegister,
}
