/** A share of the nodes of `scale --nats`, on one connection. */
import { setTimeout as sleep } from 'node:timers/promises'
import { library, rxjs } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'

const nodes = []
const seen = new Set()
const counts = { delivered: 0, duplicated: 0, dead: 0 }
let targetsOf

const allIdle = () =>
  nodes.every(({ links }) => [...links.value.values()].every(({ state }) => state === 'idle'))

serve(
  {
    open: async ({ pids, total, offsets, common }) => {
      const around = (pid, sign) => offsets.map((offset) => (pid + total + sign * offset) % total)
      targetsOf = (pid) => around(pid, 1)
      const open = async (pid) => {
        const known = new Set([pid, ...around(pid, 1), ...around(pid, -1)])
        const peers = [...known].map((one) => ({ pid: one, endpoint: `nats://node-${one}` }))
        const node = await library.createNode({ ...common, peers }, pid)
        node.inbox.subscribe((envelope) => {
          const key = `${envelope.pid} ${pid} ${envelope.msg}`
          counts[seen.has(key) ? 'duplicated' : 'delivered']++
          seen.add(key)
        })
        node.deadLetters.subscribe(() => counts.dead++)
        nodes.push(node)
      }
      await Promise.all(pids.map(open))
    },
    send: async ({ rounds, pending }) => {
      // A failure is counted as a dead letter.
      const deliver = ({ node, ...envelope }) => rxjs.onErrorResumeNext(node.deliver(envelope))
      const all = nodes.flatMap((node) =>
        targetsOf(node.pid).flatMap((pid) =>
          Array.from({ length: rounds }, (_, msg) => ({ node, pid, msg })),
        ),
      )
      await rxjs.lastValueFrom(rxjs.from(all).pipe(rxjs.mergeMap(deliver, pending), rxjs.count()))
    },
    idle: async () => {
      while (!allIdle()) await sleep(250)
    },
    usage: () => {
      const { maxRSS, userCPUTime, systemCPUTime } = process.resourceUsage()
      globalThis.gc()
      const heapMb = process.memoryUsage().heapUsed / 2 ** 20
      return {
        ...counts,
        heapMb,
        rssMb: maxRSS / 1024,
        cpuSeconds: (userCPUTime + systemCPUTime) / 1e6,
      }
    },
  },
  () => ({ nodes: nodes.length, ...counts }),
)
