// A member of the store in the working directory. It reports its role, and the batches of restores.
import { createNode } from '../../../dist/index.js'
import { fileStorage, openStore } from '../../../dist/raft.js'

const node = await createNode('cluster.json', Number(process.argv[2]))
const { replica } = openStore(node, {
  group: 'store',
  members: [1, 2, 3],
  storage: fileStorage(`data/${node.pid}`),
})
replica.applied.subscribe(({ command }) => {
  process.send({ command: command.type, role: replica.status.value.role })
})
process.on('disconnect', () => process.exit())
