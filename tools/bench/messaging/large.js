/** Large messages from one process to another: rx-cluster and zeromq.js. */
import { timed } from '../runner/slices.js'
import { goalLine, alternate, medians, ratio, table } from '../runner/contest.js'
import { KEYED, worldOf } from '../runner/contenders.js'
import { ends } from './large-ends.js'
import { mover, withPair } from './pair.js'

export const about = 'messages of 1 MiB, process to process, one way'

export const options = {
  messages: { default: 6_000, about: 'messages per run, of which a fifth warms up' },
  bytes: { default: 1024 * 1024, about: 'bytes of a message', min: 8 },
  runs: { default: 5, about: 'runs of each; the figure is their median' },
  keys: { default: false, about: 'with keys, beside a bare socket with CURVE' },
  hardened: { default: false, about: 'as nodes with keys that other machines can reach' },
}

/**
 * @returns millions of bytes per second, and two ratios: with copies at both ends (`vsRaw`), and
 *   without a copy at either, where ours hands its memory over (`vsUncopied`)
 */
export async function run({ messages, bytes, runs, keys, hardened }, log) {
  const world = { ...(await worldOf(keys, hardened)), bytes }
  const measure = (name) => perSecond(name, messages, world)
  const { reached, absent } = await alternate(keys ? KEYED : Object.keys(ends), {
    runs,
    measure,
    log,
    draw: (value) => `${value.toFixed(0)} MB/s`,
  })
  const ours = reached['rx-cluster']
  const both = {
    name: 'large',
    messages,
    bytes,
    runs,
    megabytesPerSecond: medians(reached),
    absent,
  }
  if (keys) return { ...both, vsCurve: ratio(ours, reached['raw zeromq']) }
  return {
    ...both,
    vsRaw: ratio(ours, reached['raw zeromq']),
    vsUncopied: ratio(reached['rx-cluster, transfer'], reached['raw zeromq, uncopied']),
  }
}

export const figures = { megabytesPerSecond: 'higher' }

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs({ bytes, keys, hardened }) {
  const open = async (use) =>
    withPair('large', 'rx-cluster', { ...(await worldOf(keys, hardened)), bytes }, (pair) => {
      const perSecond = timed(mover(pair), 16)
      return use({ '': async (ms) => ({ megabytesPerSecond: ((await perSecond(ms)) * bytes) / 1e6 }) })
    })
  return [{ name: '', open }]
}

/** Draws the result of `run`. */
export function lines({ megabytesPerSecond, vsRaw, vsUncopied, vsCurve, absent }) {
  const rows = Object.fromEntries(
    Object.entries(megabytesPerSecond).map(([name, value]) => [name, [value]]),
  )
  const figuresOfAll = table(['MB/s'], rows, absent)
  if (vsCurve !== undefined) return [...figuresOfAll, goalLine('vsCurve', vsCurve, '>= 0.8')]
  return [
    ...figuresOfAll,
    goalLine('vsRaw', vsRaw, '>= 0.7'),
    goalLine('vsUncopied', vsUncopied, '>= 0.85'),
  ]
}

/** One run of one contender: from the first send after the warm-up to the last delivery. */
function perSecond(name, messages, world) {
  const { bytes } = world
  const warmUp = Math.ceil(messages / 5)
  return withPair('large', name, world, async (pair) => {
    const move = mover(pair)
    await move(warmUp)
    const startMs = performance.now()
    await move(messages - warmUp)
    return ((messages - warmUp) * bytes) / 1e6 / ((performance.now() - startMs) / 1000)
  })
}
