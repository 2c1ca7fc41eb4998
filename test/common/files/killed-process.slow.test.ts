/** `durableState` and `durableLog` in a real process that is killed while it writes. */
import { expect, it } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { startNode } from '../../support/processes.ts'

/** Prints what its state and its log hold: at its start, and after each confirmed write. */
const WRITER = `
import { createNode, durableLog, durableState } from 'rx-cluster'
import { combineLatest, switchMap } from 'rxjs'

const folder = process.argv[1]
const node = await createNode({ peers: [{ pid: 1, endpoint: 'inproc://one' }] }, 1)
async function write([state, log]) {
  for (;;) {
    console.log(state.value, log.lastIndex)
    await Promise.all([state.save(state.value + 1), log.append(['entry'])])
  }
}
combineLatest([durableState(node, folder, 0), durableLog(node, folder)])
  .pipe(switchMap(write))
  .subscribe()
`

it('the next process finds every confirmed write', async () => {
  const args = ['--input-type=module', '--eval', WRITER, tempFolder()]
  const first = startNode(args)
  await first.line((line) => line === '20 20')
  const { out } = await first.kill()
  const confirmed = parseInt(out.trim().split('\n').at(-1)!)
  const found = (await startNode(args).nextLine()).split(' ').map(Number)
  expect(Math.min(...found)).toBeGreaterThanOrEqual(confirmed)
})
