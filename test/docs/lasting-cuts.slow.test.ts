/** Runs the recipe `examples/searches/cuts.js` with the packed package. */
// @module-tag simulation
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'rolldown/utils'
import { afterAll, expect, it } from 'vitest'
import { CHECK_QUORUM, PRE_VOTE, raftWith } from '../scenarios/consensus/pre-vote.ts'
import { read } from '../guards/sources.ts'
import { createPackedProject } from './packed-project.ts'

const cwd = createPackedProject(['io-ts', 'fp-ts'])
afterAll(() => rmSync(cwd, { recursive: true, maxRetries: 5 }))

const recipe = read('examples/searches/cuts.js')

/** Ten pairs of nodes, each with seven links to keep. */
const PASSED = { status: 0, stdout: '70 runs\n', stderr: '' }
const STALLED = { status: 1, stderr: expect.stringContaining('a commit without') }

/** Runs the recipe on a module that exports `commits`. */
function checkProgressOf(module: string) {
  writeFileSync(join(cwd, 'cuts.mjs'), recipe)
  writeFileSync(join(cwd, 'commits.mjs'), module)
  writeFileSync(
    join(cwd, 'check.mjs'),
    `import { commits } from './commits.mjs'
    import { checkProgress } from './cuts.mjs'
    let runs = 0
    checkProgress((node, local, commands) => {
      if (node.pid === 1) runs++
      return commits(node, local, commands)
    })
    console.log(runs + ' runs')`,
  )
  return spawnSync(process.execPath, ['check.mjs'], { cwd, encoding: 'utf8' })
}

function checkProgressOfExample(source: string) {
  writeFileSync(join(cwd, 'raft.mjs'), transformSync('raft.ts', source).code)
  return checkProgressOf(
    `import { filter } from 'rxjs'
    import { raft } from './raft.mjs'
    export const commits = (node, { disk }, commands) =>
      raft(node, disk, commands).pipe(filter((output) => 'entry' in output))`,
  )
}

it('Raft with PreVote alone stalls when its leader reaches only one follower', () => {
  // Node 5 leads and reaches only node 2. Node 1 is alone.
  expect(checkProgressOfExample(raftWith(PRE_VOTE))).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('a commit without 1-2,1-3,1-4,1-5,3-5,4-5: did not become'),
  })
})

it('the empty entry of a leader from before the cuts does not count as progress', () => {
  const noOp = ['rx.startWith([]),', "rx.startWith([{ term, command: 'no-op' }]),"] as const
  expect(checkProgressOfExample(raftWith([...PRE_VOTE, noOp]))).toMatchObject(STALLED)
})

it.each([
  ['before the cuts', 0],
  ['just after the cuts', 2_500],
])('a protocol that needs all five nodes fails, although it emits a commit %s', (_when, atMs) => {
  const result = checkProgressOf(
    `import { BROADCAST, byType, quorum, reply, sendTo } from 'rx-cluster'
    import * as rx from 'rxjs'
    export function commits({ pid, inbox, outbox }, _local, commands) {
      const acks = inbox.pipe(byType('append'), rx.map((append) => reply(append, { type: 'ack' })))
      function commit(entry) {
        outbox.next({ pid: BROADCAST, msg: { type: 'append' } })
        return inbox.pipe(byType('ack'), quorum(4), rx.map(() => entry))
      }
      const first = rx.defer(() => commit('empty')).pipe(rx.delay(${atMs}))
      const entries = rx.merge(first, commands.pipe(rx.concatMap(commit)))
      return rx.merge(acks.pipe(sendTo(outbox)), pid === 1 ? entries : rx.EMPTY)
    }`,
  )
  expect(result).toMatchObject(STALLED)
})

it('Raft with PreVote and CheckQuorum commits under every cut', () => {
  expect(checkProgressOfExample(raftWith([...PRE_VOTE, ...CHECK_QUORUM]))).toMatchObject(PASSED)
})

it('the built-in Raft commits under every cut', () => {
  const result = checkProgressOf(
    `import { openReplica } from 'rx-cluster/raft'
    import { simStorage } from 'rx-cluster/testing'
    import { mergeMap } from 'rxjs'
    export function commits(node, local, commands) {
      const replica = openReplica(node, {
        group: 'cuts',
        members: [1, 2, 3, 4, 5],
        storage: simStorage(local),
        machine: { initial: () => [], apply: (log, command) => log.push(command) },
      })
      return commands.pipe(mergeMap((command) => replica.propose(command)))
    }`,
  )
  expect(result).toMatchObject(PASSED)
})
