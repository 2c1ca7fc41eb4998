/** Draws the results of `deployed`, `streams` and `store --tls` into docs/appendix/peers.svg. */
import { readFileSync, writeFileSync } from 'node:fs'
import { BLUE, FAINT, INK, drawCharts } from '../../harness/chart.js'

const PICTURE = new URL('../../../docs/appendix/peers.svg', import.meta.url)
const OURS = 'rx-cluster'
const LABELS = {
  tls: `${OURS}, TLS`,
  hardened: `${OURS}, ZeroMQ`,
  'over nats': `${OURS}, NATS`,
  'tls, to a pid': `${OURS}, TLS, typed`,
  'tls, to oneOf': `${OURS}, TLS, oneOf`,
  grpc: 'gRPC',
  'nats.js': 'NATS',
  nest: 'NestJS',
}
const BAR_PIXELS = 22

export const about = 'plots the results of deployed, streams and store --tls, into docs'
export const options = {
  from: { default: '', about: 'a file with the --json line of each of the three' },
}
export const onlyByName = true

/** @param {{ from: string }} settings */
export async function run({ from }) {
  if (from === '') throw new Error('compare needs --from FILE')
  const results = readFileSync(from, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const [deployed, streams, store] = ['deployed', 'streams', 'store'].map((name) => {
    const result = results.findLast((one) => one.name === name && one.tls !== false)
    if (result === undefined) throw new Error(`${from} has no result of ${name}`)
    return result
  })
  /** @param {number} clients */
  const writes = (clients) =>
    Object.fromEntries(
      Object.entries(store.stores).map(([name, one]) => [name, one.writesPerSecond[clients]]),
    )
  const charts = [
    bars('Requests per second, one at a time, encrypted', deployed.serial),
    bars('Requests per second, 64 pending, encrypted', deployed.pipelined),
    bars('Megabytes per second in 1 MiB messages, encrypted', deployed.large),
    bars('Stream values per second, unencrypted', streams.rates.stream),
    bars('Durable writes per second, 1 client, TLS', writes(1)),
    bars('Durable writes per second, 1,000 clients, TLS', writes(1_000)),
  ]
  writeFileSync(PICTURE, await drawCharts('rx-cluster beside other tools', ...charts))
  return { name: 'compare' }
}

/** @returns {string[]} */
export function lines() {
  return ['  wrote docs/appendix/peers.svg']
}

/**
 * @param {string} title
 * @param {Record<string, number | null>} rates by contender
 * @returns {(Plot: typeof import('@observablehq/plot')) => object}
 */
function bars(title, rates) {
  const rows = Object.entries(rates)
    .flatMap(([name, rate]) => (rate === null ? [] : [{ name: LABELS[name] ?? name, rate }]))
    .toSorted((a, b) => b.rate - a.rate)
  const at = { x: 'rate', y: 'name' }
  const text = { fill: INK, textAnchor: 'start' }
  return (Plot) => ({
    width: 720,
    height: 48 + BAR_PIXELS * rows.length,
    marginTop: 38,
    marginRight: 80,
    marginBottom: 10,
    marginLeft: 160,
    x: { axis: null },
    y: { domain: rows.map(({ name }) => name), label: null, tickSize: 0, padding: 0.2 },
    marks: [
      Plot.barX(rows, { ...at, fill: ({ name }) => (name.startsWith(OURS) ? BLUE : FAINT) }),
      Plot.text(rows, { ...at, ...text, dx: 6, text: ({ rate }) => rate.toLocaleString('en-US', { maximumSignificantDigits: 2 }) }),
      Plot.text([title], { ...text, frameAnchor: 'top-left', dx: -144, dy: -22, fontWeight: 600 }),
    ],
  })
}
