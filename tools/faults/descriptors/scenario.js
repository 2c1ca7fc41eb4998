/** Too few file descriptors, when a node starts and later: libzmq would abort the process. */
import { Child, withDescriptors } from '../../harness/child.js'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { startKeyedPeer } from '../common/keyed-peer.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'

/** Enough to load the library and to start a node. */
const LIMIT_MIN = 80
const LIMIT_MAX = 256
/** A node with one peer starts with about 30. */
const LEFT_MAX = 48
/** A process starts, waits for its peer three times, and ends. */
const SECONDS_MAX = 60

export const about =
  'a process with 80 to 256 descriptors, few of them free at its start, none later'

export const options = {
  times: { default: 40, about: 'how many processes' },
  seed: { default: 1, about: 'seed of the limits' },
}

export const variants = [{}]

/** A node starts or is refused with a `ClusterError`; it starts when there are enough, and ends. */
export async function run({ times, seed }) {
  return withDirectory((directory) =>
    withHarness(30 + times * SECONDS_MAX, (harness) => starve(harness, directory, { times, seed })),
  )
}

async function starve(harness, directory, { times, seed }) {
  const random = seededRandom(seed)
  const peer = await startKeyedPeer(harness, directory, seed)
  const problems = []
  const refusals = {}
  for (let time = 0; time < times; time++) {
    const limit = Math.round(LIMIT_MIN + random() * (LIMIT_MAX - LIMIT_MIN))
    const left = Math.floor(((time + random()) / times) * LEFT_MAX)
    const settings = { ...peer.settings, left }
    let failure
    const onUnexpectedEnd = (error) => (failure = error.message)
    const how = { settings, onUnexpectedEnd, through: withDescriptors(limit) }
    const child = new Child('node', new URL('node.js', import.meta.url), how)
    const late = sleep(SECONDS_MAX * 1_000, undefined, { ref: false })
    const answer = await Promise.race([child.hello.catch(() => undefined), late])
    const { code, signal } = await (answer === undefined ? child.kill() : child.ended)
    if (answer === undefined || code !== 0)
      problems.push(`${limit} descriptors, ${left} left: ended by ${signal ?? code}: ${failure}`)
    const refusal = answer?.refusal ?? 'none'
    refusals[refusal] = (refusals[refusal] ?? 0) + 1
    if (refusal.startsWith('no ')) problems.push(`${left} left: ${refusal}`)
  }
  await peer.child.close()
  return { refusals, ok: problems.length === 0, problems }
}
