/** Requests and replies with many in flight: rx-cluster, Moleculer, NATS, NestJS, a bare socket. */
import { timed } from '../runner/slices.js'
import { goalLine, alternate, medians, ratio, table } from '../runner/contest.js'
import { withNatsServer } from '../runner/contenders.js'
import { withPair } from './pair.js'

export const about = 'requests and replies, 64 in flight'

const CONTENDERS = ['rx-cluster', 'moleculer', 'nats.js', 'nest', 'node net']

export const options = {
  requests: { default: 100_000, about: 'requests per run, after a warm-up of a fifth as many' },
  inFlight: { default: 64, about: 'requests in flight at any time' },
  runs: { default: 5, about: 'runs of each; the figure is their median' },
}

/** @returns replies per second, and ratios to the fastest library and to the bare socket */
export async function run({ requests, inFlight, runs }, log) {
  const { reached, absent } = await withNatsServer((world) => {
    const measure = (name) => perSecond(name, world, requests, inFlight)
    return alternate(CONTENDERS, {
      runs,
      measure,
      log,
      draw: (value) => `${Math.round(value).toLocaleString('en-US')}/s`,
    })
  })
  const { 'rx-cluster': ours, 'node net': net, ...others } = reached
  const ratios = Object.values(others)
    .map((theirs) => ratio(ours, theirs))
    .filter((value) => value !== null)
  const vsFastest = ratios.length === 0 ? null : Math.min(...ratios)
  return {
    name: 'pipelined',
    requests,
    inFlight,
    runs,
    perSecond: medians(reached),
    vsFastest,
    vsNet: ratio(ours, net),
    vsNest: ratio(ours, others.nest),
    absent,
  }
}

export const figures = { perSecond: 'higher' }

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs({ inFlight }) {
  const open = (use) =>
    withPair('echo', 'rx-cluster', {}, ({ near }) => {
      const rate = timed((count) => near.call('requestAll', count, inFlight), 1_000)
      return use({ '': async (ms) => ({ perSecond: await rate(ms) }) })
    })
  return [{ name: '', open }]
}

/** Draws the result of `run`. */
export function lines({ perSecond: reached, vsFastest, vsNet, vsNest, absent }) {
  const rows = Object.fromEntries(Object.entries(reached).map(([name, value]) => [name, [value]]))
  return [
    ...table(['replies/s'], rows, absent),
    goalLine('vsFastest', vsFastest),
    goalLine('vsNet', vsNet),
    goalLine('vsNest', vsNest),
  ]
}

/** One run of one contender. */
function perSecond(name, world, requests, inFlight) {
  return withPair('echo', name, world, async ({ near }) => {
    await near.call('requestAll', Math.ceil(requests / 5), inFlight)
    const startMs = performance.now()
    await near.call('requestAll', requests, inFlight)
    return requests / ((performance.now() - startMs) / 1000)
  })
}
