/** Async handlers and generators, and callers that iterate, leave early and give up. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { firstValueFrom } from 'rxjs'
import { createNode, defineRequest, defineStream, handle, iterate } from '../../../src/index.ts'
import { oneOf, request, serve } from '../../../src/index.ts'
import { asyncScenario, expectEqual } from './harness.ts'

const Echo = defineRequest({ name: 'echo', request: t.number, reply: t.number })
const Count = defineStream({ name: 'count', request: t.number, value: t.number })
const VALUES = 6

export const callsScenario = asyncScenario({
  peers: 3,
  names: ['call', 'callBriefly', 'iterate', 'leave', 'abort'],
  async main({ local, begin }) {
    const node = await createNode('cluster.json', local.pid)
    // Half of the handlers ignore their signal.
    const work = (ms: number, signal: AbortSignal) => sleep(ms, ms, ms % 2 ? { signal } : {})
    handle(node, Echo, ({ msg }, _, { signal }) => work(msg, signal), {
      offer: true,
      concurrency: 2,
      failed: () => {},
    }).subscribe()
    serve(
      node,
      Count,
      async function* ({ msg }, { signal }) {
        const end = begin('generator')
        try {
          for (let value = 0; value < VALUES; value++) yield (await work(msg >> 3, signal), value)
        } finally {
          await sleep(5)
          end()
        }
      },
      { until: node.closing },
    ).subscribe()
    const call = async (ms: number, timeoutMs?: number) => {
      const reply = await firstValueFrom(request(node, oneOf(), Echo, ms, { timeoutMs }))
      expectEqual('the reply', reply.msg, ms)
    }
    const count = async (ms: number, last: number, signal?: AbortSignal) => {
      let next = 0
      for await (const value of iterate(node, oneOf(), Count, ms, { demand: 2, signal })) {
        expectEqual('the value', value, next++)
        if (value === last) return
        await sleep(ms % 89)
      }
      expectEqual('the count', next, VALUES)
    }
    return {
      close: () => node.close(),
      commands: {
        call,
        callBriefly: (ms) => call(ms, 1 + (ms >> 1)),
        iterate: (ms) => count(ms, -1),
        leave: (ms) => count(ms, 2),
        abort: (ms) => count(ms, -1, AbortSignal.timeout(ms >> 1)),
      },
    }
  },
})
