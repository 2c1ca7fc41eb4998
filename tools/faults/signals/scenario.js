/** SIGINT and SIGTERM at any moment in the life of a process with a node. */
import { oneOf } from '../common/one-of.js'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { Child } from '../../harness/child.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { startKeyedPeer } from '../common/keyed-peer.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'

/** The node connects, sends, receives and closes by itself in this time. */
const LIFE_MS = 1_000
/** Some get the signal while they start. */
const EARLY_SHARE = 0.2
/** `closeTimeoutMs`, and time to end the process on a busy machine. */
const END_MS = 5_000 + 5_000

export const about = 'SIGINT and SIGTERM at any moment: the process closes its node and ends'

export const options = {
  times: { default: 40, about: 'how many processes get a signal' },
  seed: { default: 1, about: 'seed of the moments' },
}

export const variants = [{}]

/** A process ends with 0; or by the signal itself, before it has a handler. */
export async function run({ times, seed }) {
  return withDirectory((directory) =>
    withHarness(30 + times * (LIFE_MS + END_MS) * 0.001, (harness) =>
      sendSignals(harness, directory, { times, seed }),
    ),
  )
}

async function sendSignals(harness, directory, { times, seed }) {
  const random = seededRandom(seed)
  const peer = await startKeyedPeer(harness, directory, seed)
  const problems = []
  const ended = { closed: 0, byDefault: 0 }
  let endMsMax = 0
  for (let time = 0; time < times; time++) {
    const isEarly = random() < EARLY_SHARE
    const atMs = random() * LIFE_MS
    const signal = oneOf(random, ['SIGINT', 'SIGTERM'])
    const closeAfterMs = random() * LIFE_MS
    const settings = { ...peer.settings, closeAfterMs }
    const child = new Child('node', new URL('node.js', import.meta.url), { settings })
    if (!isEarly) await child.hello
    await sleep(atMs)
    const startMs = performance.now()
    const late = sleep(END_MS, { signal: 'nothing, so far' }, { ref: false })
    const how = await Promise.race([child.kill(signal), late])
    endMsMax = Math.max(endMsMax, Math.round(performance.now() - startMs))
    await child.kill()
    if (how.code === 0) ended.closed++
    else if (how.signal === signal) ended.byDefault++
    else
      problems.push(
        `${signal} ${Math.round(atMs)} ms after its ${isEarly ? 'start' : 'node opened'}: ended by ${how.signal ?? how.code}`,
      )
  }
  await peer.child.close()
  return { ...ended, endMsMax, ok: problems.length === 0, problems }
}
