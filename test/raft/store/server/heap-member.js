// A member of a store with default options. It runs each line of its input as a call, and prints the result.
import { createInterface } from 'node:readline'
import { createNode } from 'rx-cluster'
import { backupStore, fileStorage, openStore, restoreStore } from 'rx-cluster/raft'

const [config, pid, members, folder] = JSON.parse(process.argv[2])
const node = await createNode(config, pid)
const store = openStore(node, { group: 'g', members, storage: fileStorage(folder) })
const calls = {
  lead: () => store.replica.transfer(pid),
  snapshot: () => store.replica.snapshot(),
  backup: (file) => backupStore(store, file),
  restore: (file, options) => restoreStore(store, file, options),
  async state() {
    await store.get('any')
    const { count, hash, leases } = store.replica.state
    return { count, hash, leases: leases.size }
  },
}
for await (const line of createInterface(process.stdin)) {
  const [call, ...args] = JSON.parse(line)
  try {
    console.log(JSON.stringify(await calls[call](...args)))
  } catch ({ code, message }) {
    console.log(JSON.stringify({ code, message }))
  }
}
