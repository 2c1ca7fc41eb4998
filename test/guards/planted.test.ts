/** `bench -- planted` is too slow for CI, so its edits would go stale unnoticed. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { PLANTED_BUGS, STORE_BUGS } from '../raft/replication/planted-bugs.ts'
import { DELIVERY_BUGS } from '../scenarios/delivery/planted-bugs.ts'
import { FLOW_BUGS, HANDLER_BUGS } from '../scenarios/flow/planted-bugs.ts'

it('each planted bug replaces a text that its source file has once', () => {
  const edits = [PLANTED_BUGS, STORE_BUGS, DELIVERY_BUGS, FLOW_BUGS, HANDLER_BUGS].flatMap((bugs) =>
    Object.values(bugs).flat(),
  )
  const stale = edits.filter(
    ([name, find]) =>
      readFileSync(new URL(`../../src/${name}.ts`, import.meta.url), 'utf8').split(find).length !==
      2,
  )
  expect(stale).toEqual([])
})
