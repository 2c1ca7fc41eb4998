/** `rx-cluster store status` and `health`, against replicas with real folders. */
import { join } from 'node:path'
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { localConfig } from '../../examples/local-config.ts'
import { createNode, health, metricsText } from '../../src/index.ts'
import { fileStorage, openStore } from '../../src/raft.ts'
import { commandHere, directory } from '../cli/command.ts'

const PATIENCE = { timeout: 30_000, interval: 100 }

it('names a foreign folder with exit code 1, and a nearly full disk with 0', async () => {
  const content = await localConfig('store-status', 4)
  const files = await directory({ 'c.json': content })
  const members = [1, 2, 3]
  const nodes = await Promise.all(members.map((pid) => createNode(content, pid)))
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.close()))
    await files[Symbol.asyncDispose]()
  })
  const open = (pid: number, folder: string, changes = {}) => {
    const storage = Object.assign(fileStorage(join(files.path, `${folder}-${pid}`)), changes)
    const store = openStore(nodes[pid - 1]!, { group: 'store', members, storage })
    // Unobserved events would be printed as warnings.
    store.replica.events.subscribe()
    return store
  }
  const status = () => commandHere('store', 'status', join(files.path, 'c.json'), '--as', '4')
  for (const folder of ['former', 'present']) {
    const stores = members.map((pid) => open(pid, folder))
    for (const store of stores) await firstValueFrom(store.put('a', folder))
    await Promise.all(stores.map((store) => store.close()))
  }
  for (const pid of [1, 2]) open(pid, 'present')
  const foreign = open(3, 'former')
  await vi.waitFor(
    () => expect(health(nodes[2]!).replicas).toMatchObject([{ state: 'foreign' }]),
    PATIENCE,
  )
  expect(metricsText(nodes[2]!)).toMatch(
    /state="foreign"} 1\n[^]*replica_disk_free_bytes{.*} \d+\n/,
  )
  expect(await status()).toMatchObject({
    code: 1,
    out: expect.stringMatching(
      /! node 3 has a folder from a different group\n {2}next: stop the node.*member replace/,
    ),
  })

  await foreign.close()
  open(3, 'present', {
    space: (done: (free: number, total: number) => void) => done(2 ** 20, 2 ** 30),
  })
  await vi.waitFor(async () => {
    const { code = 0, out } = await status()
    expect(out).toMatch(
      /is healthy[^]*warning: node 3 has a nearly full disk: 1.0 MiB are free\n {2}next: free/,
    )
    expect(code).toBe(0)
  }, PATIENCE)
})
