/** What large messages cost the garbage collector, counted in a process of its own. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { localConfig } from '../../../examples/local-config.ts'

const PROGRAM = `
import { PerformanceObserver, constants } from 'node:perf_hooks'
import { firstValueFrom } from 'rxjs'
import { createNode } from 'rx-cluster'

const config = JSON.parse(process.argv[1])
const [one, two] = await Promise.all([1, 2].map((pid) => createNode(config, pid)))
const counts = { mebibytes: 0, fullCollections: 0 }
two.inbox.subscribe(({ msg }) => (counts.mebibytes += msg.length / 2 ** 20))
gc()
new PerformanceObserver((list) => {
  for (const { detail } of list.getEntries()) {
    if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) counts.fullCollections++
  }
}).observe({ entryTypes: ['gc'] })
for (let count = 0; count < 2_000; count++) {
  await firstValueFrom(one.deliver({ pid: 2, msg: Buffer.allocUnsafeSlow(2 ** 20) }))
}
await Promise.all([one.close(), two.close()])
console.log(JSON.stringify(counts))
`

it('moves 2,000 MiB with few full collections', async () => {
  // Without helper threads, the count does not depend on the machine's load.
  const flags = ['--single-threaded-gc', '--expose-gc', '--input-type=module']
  const config = JSON.stringify(await localConfig('large', 2))
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', PROGRAM, config])
  const { mebibytes, fullCollections } = JSON.parse(stdout)
  expect(mebibytes).toBe(2_000)
  expect(fullCollections).toBeLessThan(20)
})
