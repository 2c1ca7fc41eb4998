/**
 * Small objects from one process to another: rx-cluster, zeromq.js, a bare socket, NATS, Moleculer.
 */
import { timed } from '../runner/slices.js'
import { goalLine, alternate, medians, ratio, table } from '../runner/contest.js'
import { KEYED, worldOf, withNatsServer } from '../runner/contenders.js'
import { ends } from './throughput-ends.js'
import { mover, withPair } from './pair.js'

export const about = 'small objects, process to process, one way'

export const options = {
  messages: { default: 1_000_000, about: 'messages per run, of which a fifth warms up' },
  runs: { default: 5, about: 'runs of each; the figure is their median' },
  keys: { default: false, about: 'with keys, beside a bare socket with CURVE' },
  hardened: { default: false, about: 'as nodes with keys that other machines can reach' },
  observed: { default: false, about: 'rx-cluster with metrics that are read every second' },
}

/** At least this many messages are sent before the measurement. */
const WARM_UP = 50_000

/** A far slower contender sends a share of the messages, so that runs take similar times. */
const SHARES = { moleculer: 0.1 }

/** @returns messages per second of every contender, and ratios to zeromq.js and the bare socket */
export async function run({ messages, runs, keys, hardened, observed }, log) {
  const names = keys ? KEYED : Object.keys(ends)
  const keyed = await worldOf(keys, hardened)
  const { reached, absent } = await withNatsServer((world) => {
    const measure = async (name) => {
      const count = Math.ceil(messages * (SHARES[name] ?? 1))
      return (await oneRun(name, { ...world, ...keyed, observed }, count)).perSecond
    }
    return alternate(names, {
      runs,
      measure,
      log,
      draw: (value) => `${Math.round(value).toLocaleString('en-US')}/s`,
    })
  })
  const ours = reached['rx-cluster']
  const both = { name: 'throughput', messages, runs, perSecond: medians(reached), absent }
  if (keys) return { ...both, vsCurve: ratio(ours, reached['raw zeromq']) }
  return {
    ...both,
    vsRaw: ratio(ours, reached['raw zeromq']),
    vsNet: ratio(ours, reached['node net']),
    overNatsVsNats: ratio(reached['over nats'] ?? [], reached['nats.js'] ?? []),
  }
}

export const figures = { perSecond: 'higher', cpuNs: 'lower' }

/** A build without metrics is not observed. */
export function rigs({ observed }) {
  const open = (use) =>
    withPair('throughput', 'rx-cluster', { observed }, (pair) => {
      const move = mover(pair)
      const cpuMs = async () => (await pair.far.call('cpuMs')) + (await pair.near.call('cpuMs'))
      let moved = 0
      const rate = timed((count) => move((moved = count)), 1_000)
      const load = async (ms) => {
        const beforeMs = await cpuMs()
        const perSecond = await rate(ms)
        return { perSecond, cpuNs: (((await cpuMs()) - beforeMs) * 1e6) / moved }
      }
      return use({ '': load })
    })
  return [{ name: '', open }]
}

/** Draws the result of `run`. */
export function lines({ perSecond, vsRaw, vsNet, vsCurve, absent }) {
  const rows = Object.fromEntries(Object.entries(perSecond).map(([name, value]) => [name, [value]]))
  const figuresOfAll = table(['messages/s'], rows, absent)
  if (vsCurve !== undefined) return [...figuresOfAll, goalLine('vsCurve', vsCurve, '>= 4')]
  return [...figuresOfAll, goalLine('vsRaw', vsRaw, '>= 5'), goalLine('vsNet', vsNet)]
}

/**
 * One run of one contender: from the first send after the warm-up to the last delivery.
 *
 * @returns messages per second, and the CPU time of both processes for each
 */
function oneRun(name, world, messages) {
  const warmUp = Math.max(WARM_UP, Math.ceil(messages / 5))
  const measured = Math.max(messages - warmUp, WARM_UP)
  return withPair('throughput', name, world, async ({ far, near }) => {
    const move = mover({ far, near })
    await move(warmUp)
    const cpuMs = async () => (await far.call('cpuMs')) + (await near.call('cpuMs'))
    const cpuBeforeMs = await cpuMs()
    const startMs = performance.now()
    await move(measured)
    const seconds = (performance.now() - startMs) / 1_000
    const cpuNs = Math.round((((await cpuMs()) - cpuBeforeMs) * 1e6) / measured)
    return { perSecond: Math.round(measured / seconds), cpuNs }
  })
}
