/** Entry point of a worker thread of `explore`. Runs the seeds that the main thread sends. */
import { isError } from '../../common/base/built-ins.ts'
import type { WorkerReply, SeedRange } from './search/worker-pool.ts'
import { parentPort, workerData } from 'node:worker_threads'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Scenario } from './scenario.ts'
import { loadScenario } from './search/load-scenario.ts'
import { AFTER_THE_SEARCH, rememberRun } from './search/check-repeatable.ts'
import { type Runs, finish } from './shared/runs.ts'
import { trySeeds } from './search/try-seeds.ts'

let loading: Promise<Scenario> | undefined
/**
 * In an async scenario, reruns this thread's first seed to check determinism. Each thread has its
 * own module state.
 */
let repeat: ((when: string) => Runs<void>) | undefined

// oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
const log = (line: string): void => parentPort?.postMessage(line)

async function runSeeds({ firstSeed, seeds }: SeedRange): Promise<WorkerReply> {
  let scenarioLoaded = false
  try {
    // Load the scenario on the first request, so that the reply can carry a load error.
    loading ??= loadScenario(new URL(String(workerData)))
    const scenario = await loading
    scenarioLoaded = true
    if (seeds === 0 && repeat) await finish(repeat(AFTER_THE_SEARCH), log)
    if (seeds > 0 && scenario.async === true)
      repeat ??= await finish(rememberRun(scenario, firstSeed), log)
    return { results: await finish(trySeeds(scenario, firstSeed, seeds), log) }
  } catch (error) {
    const code = error instanceof ClusterError ? error.code : 'CHECK_FAILED'
    const { message, cause } = isError(error) ? error : new Error(String(error))
    // postMessage can clone errors, but not every other value that may be thrown.
    const cloneable = isError(cause) ? cause : undefined
    return { error: message, code, cause: cloneable, scenarioLoaded }
  }
}

parentPort?.on('message', (range: SeedRange) => {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
  void runSeeds(range).then((reply) => parentPort?.postMessage(reply))
})
