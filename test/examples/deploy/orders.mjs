/** The application of the pages about repairs and upgrades: a store and a ledger, which the test calls over IPC. */
import { createNode, health } from 'rx-cluster'
import { fileStorage, openReplica, openStore } from 'rx-cluster/raft'
import { NEVER, firstValueFrom, takeUntil } from 'rxjs'
import { configFile } from 'rx-cluster/discovery'
import { machine } from './machine.mjs'

const pid = Number(process.argv[2])
const node = await createNode('cluster.json', pid, { secretKeyFile: `keys/node-${pid}.key` })
configFile('cluster.json').subscribe(node.peers)
const members = [...new Set([1, 2, 3, pid])]
const store = openStore(node, { group: 'store', members, storage: fileStorage(`data/${pid}`) })
const storage = fileStorage(`ledger/${pid}`)
const ledger = pid <= 3 && openReplica(node, { group: 'ledger', members, storage, machine })
const calls = {
  state: async () => health(node).replicas[0].state,
  book: async (by) => (await firstValueFrom(ledger.propose(by))).result,
  count: async () => (await firstValueFrom(store.update('count', (count = 0) => count + 1))).value,
  hold: (name) =>
    new Promise((resolve) => {
      const job = ({ token }) => (resolve(token), NEVER)
      store.singleton(name, job, { ttlMs: 60_000 }).pipe(takeUntil(store.closing)).subscribe()
    }),
}
process.on('message', async ([name, argument]) => {
  process.send(await calls[name](argument).catch(({ code }) => code))
})
process.once('SIGTERM', () => node.close().then(() => process.disconnect()))
process.once('disconnect', () => node.close())
process.send('started')
