/** One of three replicas, in the project of `check:windows`. Each line of its input names an action. */
import { randomUUID } from 'node:crypto'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode, durableLog, durableState } from 'rx-cluster'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { firstValueFrom, retry, switchMap } from 'rxjs'

const [pid, config = 'cluster.json'] = process.argv.slice(2)
const node = await createNode(config, Number(pid))
node.deadLetters.subscribe(() => {})
const storage = fileStorage(`data/${pid}`)
// The log is compacted every few dozen writes. A busy machine must not replace the leader.
const store = openStore(node, { group: 'store', members: [1, 2, 3], storage, snapshotBytes: 65_536, electionTimeoutMs: 2_000 })
const result = (call) => firstValueFrom(call.pipe(retry({ delay: 100 })))
await firstValueFrom(store.get('ready', { read: 'local' }))

const countInState = (state) => state.save(state.value + 1)
const countInLog = async (log) => (await log.append([true]), log.lastIndex)
const inState = await firstValueFrom(durableState(node, `own/${pid}`, 0).pipe(switchMap(countInState)))
const inLog = await firstValueFrom(durableLog(node, `own/${pid}`).pipe(switchMap(countInLog)))
console.log(`starts ${inState} ${inLog}`)

const ACTIONS = {
  async write() {
    for (;;) {
      const key = `key/${randomUUID()}`
      await result(store.put(key, 'x'.repeat(1_000)))
      console.log(`confirmed ${key}`)
      // The pause leaves time for a replica that is starting.
      await sleep(50)
    }
  },
  async keys() {
    const entries = await result(store.list('key/'))
    console.log(`keys ${entries.map(({ key }) => key).join(' ')}`)
  },
  async fill() {
    for (let index = 0; index < 20; index++) await result(store.put(`large/${index}`, new Uint8Array(900_000)))
    console.log('filled')
  },
  async compact() {
    for (;;) {
      await result(store.put('latest', randomUUID()))
      await result(store.replica.snapshot())
      console.log('compacted')
    }
  },
  async behind() {
    await result(store.get('large/19'))
    console.log('caught up')
  },
}
for await (const line of createInterface({ input: process.stdin })) void ACTIONS[line]()
