/** One instance of the benchmark `replicas`. */
import { setServers } from 'node:dns'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { NEVER, firstValueFrom } from 'rxjs'
import { nowMs, serve } from '../runner/worker-pool.js'

const build = process.env['RX_CLUSTER_BENCH_BUILD']
const entry =
  build === undefined ? '../../../dist/index.js' : pathToFileURL(join(build, 'dist/index.js')).href
const { joinCluster, onOneNode, synced } = await import(entry)
const loaded = process.cpuUsage()
let node
let replaced = 0

serve(
  {
    async join({ nameServer, options }) {
      setServers([nameServer])
      node = await joinCluster(options)
    },
    /** Joins as a pod does, and waits in line for a job. */
    async joinAsPod({ nameServer, options, host }) {
      setServers([nameServer])
      process.env['POD_IP'] = host
      node = await joinCluster(options)
      onOneNode(node, 'job', () => NEVER).subscribe()
    },
    cpuMs() {
      const { user, system } = process.cpuUsage(loaded)
      return (user + system) / 1_000
    },
    /** @param {number} count the other instances */
    async meet(count) {
      await firstValueFrom(node.ready({ count }))
      await firstValueFrom(synced(node))
      const { user, system } = process.cpuUsage(loaded)
      return { loadMs: (loaded.user + loaded.system) / 1_000, joinMs: (user + system) / 1_000 }
    },
    /** Joins and closes, each time at another address and so with another pid. */
    async comeAndGo({ count, options }) {
      for (const end = replaced + count; replaced < end; replaced++) {
        const host = `127.251.${Math.floor(replaced / 250) % 250}.${(replaced % 250) + 1}`
        await (await joinCluster({ ...options, host })).close()
      }
    },
    measure() {
      globalThis.gc()
      return { peers: node.peers.value.size, heapUsed: process.memoryUsage().heapUsed }
    },
    async close() {
      const startMs = nowMs()
      await node.close()
      return nowMs() - startMs
    },
  },
  () => [node?.links.value.size, replaced],
)
