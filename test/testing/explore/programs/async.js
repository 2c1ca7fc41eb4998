/** Async simulations that need a process of their own. */
import { createHook } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { isMainThread } from 'node:worker_threads'
import { explore, simulateAsync } from 'rx-cluster/testing'

export const scenario = {
  async: true,
  peers: 2,
  untilMs: 100,
  faults: false,
  async protocol() {
    await sleep(5)
    if (Math.random() < 0.004) throw new Error('unlucky')
  },
}

const programs = {
  async threads() {
    for (const threads of [1, 2]) {
      const url = new URL('#scenario', import.meta.url)
      const { cores, failure } = await explore({
        scenario: url,
        firstSeed: 6,
        cores: threads,
        shrink: false,
        progress: false,
        throwOnFailure: false,
      })
      console.log(cores, failure.seed)
    }
  },
  async heap() {
    const protocol = async (node) => {
      setInterval(() => node.stats(), 1_000)
      AbortSignal.timeout(600_000).addEventListener('abort', () => node.close())
      process.on('SIGTERM', () => node.close())
      await sleep(600_000)
    }
    const body = (world) => world.sleep(100).then(() => new WeakRef(world))
    const worlds = []
    // V8 may keep the objects of the latest runs for its optimizer.
    for (let seed = 0; seed < 65; seed++)
      worlds.push(await simulateAsync({ peers: 2, seed, protocol }, body))
    await sleep(10)
    globalThis.gc()
    console.log(
      worlds.slice(0, 60).filter((world) => world.deref()).length,
      'of 60 worlds are left',
    )
  },
  async reject(otherTimers) {
    const rename = (_id, type, _trigger, timer) => type === 'Timeout' && (timer['_repeat'] = 0)
    if (otherTimers) createHook({ init: rename }).enable()
    const protocol = () => void sleep(5).then(() => Promise.reject(new Error('lost')))
    await simulateAsync({ peers: 1, protocol }, (world) => world.sleep(9)).catch((error) =>
      console.log(error.message),
    )
  },
  loop: () =>
    simulateAsync({ peers: 1 }, async () => {
      for (let count = 0; count < 1_000_010; count++) await count
    }),
}

if (isMainThread) setImmediate(() => programs[process.argv[2]](process.argv[3]))
