/**
 * The faults of a soak. Each is `{ ms, run }`: the range of how long it takes, and what it does to
 * a member of the cluster; it resolves when it is over.
 */
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { setTimeout as sleep } from 'node:timers/promises'

/** A slow line carries less than what is sent on it. */
const SLOW_BYTES_PER_SECOND = 20_000
/** More than a queue holds. */
const FLOOD_MESSAGES = 8_000

export const FAULT_KINDS = {
  reset: {
    ms: [0, 500],
    run: async ({ proxy }, ms) => {
      proxy.reset()
      await sleep(ms)
      proxy.reset()
    },
  },
  'half-close': {
    ms: [0, 500],
    run: async ({ proxy }, ms) => {
      proxy.halfClose('listener')
      await sleep(ms)
      proxy.halfClose('caller')
    },
  },
  'slow-line': {
    ms: [500, 4_000],
    run: ({ proxy }, ms) => proxy.slow(ms, SLOW_BYTES_PER_SECOND),
  },
  stall: { ms: [100, 4_000], run: ({ proxy }, ms) => proxy.stall(ms) },
  sigstop: {
    ms: [100, 4_000],
    run: async ({ child }, ms) => {
      child.stop()
      await sleep(ms)
      child.resume()
    },
  },
  kill: {
    ms: [0, 2_000],
    run: async (member, ms) => {
      await member.kill()
      await sleep(ms)
      await member.start()
    },
  },
  flood: { ms: [0, 0], run: ({ child }) => child.ask('flood', { messages: FLOOD_MESSAGES }) },
  remove: {
    ms: [0, 2_000],
    run: async (member, ms) => {
      await member.leave()
      await sleep(ms)
      await member.join()
    },
  },
  descriptors: {
    ms: [100, 4_000],
    run: async ({ child, proxy }, ms) => {
      const released = child.ask('takeDescriptors', { ms })
      proxy.reset()
      await released
    },
  },
  move: { ms: [0, 500], run: (member, ms) => member.move(ms) },
  pause: { ms: [100, 4_000], run: ({ child }, ms) => child.ask('pause', { ms }) },
}

/**
 * Generates faults without an end, the same for the same seed: `{ kind, pid, ms }`. Each kind
 * occurs once before the next round of all kinds.
 */
export function* planFaults(seed, pids) {
  const random = seededRandom(seed)
  for (;;) {
    for (const kind of shuffled(Object.keys(FAULT_KINDS), random)) {
      const [least, most] = FAULT_KINDS[kind].ms
      const pid = pids[Math.floor(random() * pids.length)]
      yield { kind, pid, ms: Math.round(least + random() * (most - least)) }
    }
  }
}

function shuffled(items, random) {
  return items
    .map((item) => [random(), item])
    .toSorted(([a], [b]) => a - b)
    .map(([, item]) => item)
}
