/** Prints the CPU time of its own start. It cannot use `adapters.js`, which imports the library. */
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const tree = process.env['RX_CLUSTER_BENCH_BUILD'] ?? join(import.meta.dirname, '../../..')
const entry = resolve(tree, 'dist/index.js')

// An application has loaded RxJS anyway.
await import(pathToFileURL(createRequire(entry).resolve('rxjs')).href)
const before = process.cpuUsage()
const { createNode } = await import(pathToFileURL(entry).href)
const importCpuMs = cpuMs()
const self = { pid: 1, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://127.0.0.1:0' }
const node = await createNode({ cluster: 'start', peers: [self] }, 1)
const firstNodeCpuMs = cpuMs()
await node.close()
console.log(JSON.stringify({ importCpuMs, firstNodeCpuMs }))

function cpuMs() {
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000
}
