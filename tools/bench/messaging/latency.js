/** A small object to another process and back, one at a time: rx-cluster, zeromq.js, NATS. */
import { goalLine, alternate, medians, ratio, table } from '../runner/contest.js'
import { KEYED, absence, worldOf, withNatsServer } from '../runner/contenders.js'
import { withPair } from './pair.js'

export const about = 'a small object there and back, one in flight'

/** The contenders, with their names in `echo-ends.js`. */
const ENDS = {
  'rx-cluster': 'rx-cluster outbox',
  'rx-cluster request': 'rx-cluster',
  'raw zeromq': 'raw zeromq',
  'nats.js request': 'nats.js',
}

/** Each run is as many turns. */
const SLICES = 10

export const options = {
  exchanges: { default: 20_000, about: 'exchanges per run, after a warm-up of half as many' },
  runs: { default: 5, about: 'runs of each; the figure is their median' },
  keys: { default: false, about: 'with keys, beside a bare socket with CURVE' },
  hardened: { default: false, about: 'as nodes with keys that other machines can reach' },
}

/** @returns both percentiles of every contender, and ratios to zeromq.js */
export async function run({ exchanges, runs, keys, hardened }, log) {
  const names = keys ? KEYED : Object.keys(ENDS)
  const keyed = await worldOf(keys, hardened)
  const { reached, absent } = await withNatsServer((world) =>
    withPairs(names, { ...world, ...keyed }, async (ends) => {
      for (const near of Object.values(ends)) await near.call('pingPong', Math.ceil(exchanges / 2))
      const measure = (name) => ends[name].call('pingPong', Math.ceil(exchanges / SLICES))
      const draw = ({ p50, p99 }) => `p50 ${p50.toFixed(0)} µs, p99 ${p99.toFixed(0)} µs`
      return alternate(names, { runs: runs * SLICES, measure, log, draw })
    }),
  )
  const p50 = only(reached, 'p50')
  const p99 = only(reached, 'p99')
  const both = {
    name: 'latency',
    exchanges,
    runs,
    p50Us: medians(p50, 1),
    p99Us: medians(p99, 1),
    absent,
  }
  if (keys) return { ...both, vsCurve: ratio(p50['rx-cluster'], p50['raw zeromq']) }
  return {
    ...both,
    p50VsRaw: ratio(p50['rx-cluster'], p50['raw zeromq']),
    p99VsRaw: ratio(p99['rx-cluster'], p99['raw zeromq']),
    requestP50VsRaw: ratio(p50['rx-cluster request'], p50['raw zeromq']),
  }
}

export const figures = {
  p50Us: 'lower',
  p99Us: 'lower',
  requestP50Us: 'lower',
  requestP99Us: 'lower',
}

/** Without and with `request`. An exchange takes about a tenth of a millisecond. */
export function rigs() {
  const rig = (contender, p50, p99) => ({
    name: '',
    open: (use) =>
      withPair('echo', ENDS[contender], {}, ({ near }) => {
        const load = async (ms) => {
          const measured = await near.call('pingPong', 10 * ms)
          return { [p50]: measured.p50, [p99]: measured.p99 }
        }
        return use({ '': load })
      }),
  })
  return [rig('rx-cluster', 'p50Us', 'p99Us'), rig('rx-cluster request', 'requestP50Us', 'requestP99Us')]
}

/** Draws the result of `run`. */
export function lines(result) {
  const { p50Us, p99Us, p50VsRaw, p99VsRaw, requestP50VsRaw, vsCurve, absent } = result
  const rows = Object.fromEntries(
    Object.keys(p50Us).map((name) => [name, [p50Us[name], p99Us[name]]]),
  )
  const figuresOfAll = table(['p50 µs', 'p99 µs'], rows, absent)
  if (vsCurve !== undefined) return [...figuresOfAll, goalLine('vsCurve', vsCurve, '<= 1.3')]
  return [
    ...figuresOfAll,
    goalLine('p50VsRaw', p50VsRaw, '<= 1.25'),
    goalLine('p99VsRaw', p99VsRaw, '<= 1.7'),
    goalLine('requestP50VsRaw', requestP50VsRaw),
  ]
}

/**
 * Opens every contender that is installed: they take turns within a second, so that what else the
 * machine does slows all of them down.
 */
function withPairs([name, ...rest], world, work, open = {}) {
  if (name === undefined) return work(open)
  if (absence(name) !== undefined) return withPairs(rest, world, work, open)
  return withPair('echo', ENDS[name], world, ({ near }) =>
    withPairs(rest, world, work, { ...open, [name]: near }),
  )
}

function only(reached, percentile) {
  return Object.fromEntries(
    Object.entries(reached).map(([name, values]) => [name, values.map((one) => one[percentile])]),
  )
}
