/** A busy event loop delays the results of a quick disk. */
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { createNode, health, metricsText } from '../../src/index.ts'
import { fileStorage, openStore } from '../../src/raft.ts'

it('is reported as blocked, and its time is not that of the disk', async () => {
  await using node = await createNode({ endpoint: 'inproc://blocked-loop' }, 1)
  const store = openStore(node, { group: 's', members: [1], storage: fileStorage(tempFolder()) })
  await firstValueFrom(store.put('a', 0))
  const compute = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
    next = setImmediate(compute)
  }
  let next = setImmediate(compute)
  onTestFinished(() => clearImmediate(next))
  for (const value of [1, 2, 3, 4]) await firstValueFrom(store.put('a', value))
  clearImmediate(next)
  expect(health(node).problems?.map(({ type }) => type)).toEqual(['blocked'])
  const seconds = (name: string) => Number(new RegExp(`^rx_cluster_replica_${name}_time_seconds_total\\S* (.*)`, 'm').exec(metricsText(node))?.[1])
  expect(seconds('sync') - seconds('disk')).toBeGreaterThan(4 * 0.3)
})
