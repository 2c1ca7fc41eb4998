/** CI does not run the searches for planted bugs, so an edit that no longer fits would go unnoticed. */
import { expect, it } from 'vitest'
import { FOLLOWER_READ_BUGS, PLANTED_BUGS as CONSENSUS_BUGS } from '../raft/consensus/raft/planted-bugs.ts'
import { PLANTED_BUGS as REPLICATION_BUGS, STORE_BUGS } from '../raft/replication/planted-bugs.ts'
import { PLANTED_BUGS as STORAGE_BUGS } from '../raft/storage/planted-bugs.ts'
import { PLANTED_BUGS as STATE_BUGS } from '../raft/store/state/planted-bugs.ts'
import { DELIVERY_BUGS } from '../scenarios/delivery/planted-bugs.ts'
import { FLOW_BUGS, HANDLER_BUGS } from '../scenarios/flow/planted-bugs.ts'
import { read } from './sources.ts'

it.each([
  ['src/raft/consensus/raft', [CONSENSUS_BUGS, FOLLOWER_READ_BUGS]],
  ['src', [REPLICATION_BUGS, STORE_BUGS, STORAGE_BUGS, STATE_BUGS, DELIVERY_BUGS, FLOW_BUGS, HANDLER_BUGS]],
])('each edit of a planted bug finds its text once in %s', (folder, tables) => {
  const bugs = tables.flatMap((table) => Object.entries(table))
  const outdated = bugs.filter(([, edits]) => edits.some(([file, find]) => read(`${folder}/${file}.ts`).split(find).length !== 2))
  expect(outdated.map(([bug]) => bug)).toEqual([])
})
