/** Requests and large messages with the security that a cluster has between machines. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loopbackCertificate, nodeCertificates } from '../../harness/certificates.js'
import { withPair } from '../messaging/pair.js'
import { worldOf, withNatsServer } from '../runner/contenders.js'
import { alternate, medians, ratio, table } from '../runner/contest.js'
import { LARGE_BYTES, ends } from './deployed-ends.js'

/**
 * In the order of measurement. `warmUp` is a multiple of the measured time: V8 needs thousands of
 * serial requests to compile their path.
 */
const LOADS = {
  serial: { pending: 1, warmUp: 8, unit: 1 },
  pipelined: { pending: 64, warmUp: 0.5, unit: 1 },
  large: { pending: 8, isLarge: true, warmUp: 0.3, unit: LARGE_BYTES / 1e6 },
}

/** The contenders by which builds are compared. */
const OWN = ['hardened', 'tls', 'tls, to oneOf']

export const about =
  'rx-cluster over hardened ZeroMQ, TLS and NATS, beside gRPC and NATS with mutual TLS'

export const figures = Object.fromEntries(
  OWN.flatMap((name) => Object.keys(LOADS).map((load) => [`${name}: ${load}`, 'higher'])),
)

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs() {
  const loadsOf = (name, near) =>
    Object.entries(LOADS).map(([key, load]) => [
      key,
      async (ms) => ({ [`${name}: ${key}`]: load.unit * (await near.call('rate', load, ms)) }),
    ])
  return OWN.map((name) => ({
    name: `${name}: `,
    open: (use) =>
      withWorld((world) =>
        withPair('../deployed/deployed', name, world, ({ near }) => use(Object.fromEntries(loadsOf(name, near)))),
      ),
  }))
}

export const options = {
  runs: { default: 3, about: 'how often each contender is measured, in turns' },
  ms: { default: 1_000, about: 'how long each load is measured, after its warm-up' },
  only: { default: '', about: 'measures only the contenders with this text in their name' },
}

/**
 * @param {{ runs: number, ms: number, only: string }} settings
 * @param {(line: string) => void} log
 */
export async function run({ runs, ms, only }, log) {
  const names = Object.keys(ends).filter((name) => name.includes(only))
  const draw = (figures) => Object.values(figures).map(Math.round).join(', ')
  const { reached, absent } = await withWorld((world) =>
    alternate(names, { runs, measure: (name) => measureLoads(name, world, ms), draw, log }),
  )
  const figuresOf = (name, load) => reached[name]?.map((figures) => figures[load]) ?? []
  const byLoad = (of) => Object.fromEntries(Object.keys(LOADS).map((load) => [load, of(load)]))
  const beside = (other, ours = 'tls') =>
    byLoad((load) => ratio(figuresOf(ours, load), figuresOf(other, load)))
  return {
    name: 'deployed',
    ...byLoad((load) =>
      medians(Object.fromEntries(names.map((name) => [name, figuresOf(name, load)]))),
    ),
    tlsVsHardened: beside('hardened'),
    tlsVsGrpc: beside('grpc'),
    tlsVsNats: beside('nats.js'),
    hardenedVsNats: beside('nats.js', 'hardened'),
    oneOfVsPid: beside('tls, to a pid', 'tls, to oneOf'),
    absent,
  }
}

/**
 * @param {Awaited<ReturnType<typeof run>>} result
 * @returns {string[]}
 */
export function lines({ serial, pipelined, large, absent, ...ratios }) {
  const cells = (byLoad) => Object.values(byLoad).map((value) => value?.toFixed(2) ?? '-')
  const rates = Object.keys(serial).map((name) => [
    name,
    [serial[name], pipelined[name], large[name]],
  ])
  const rows = {
    ...Object.fromEntries(rates),
    'tls / hardened': cells(ratios.tlsVsHardened),
    'tls / grpc': cells(ratios.tlsVsGrpc),
    'tls / nats.js': cells(ratios.tlsVsNats),
    'hardened / nats.js': cells(ratios.hardenedVsNats),
    'oneOf / pid': cells(ratios.oneOfVsPid),
  }
  return table(['serial/s', '64 pending/s', '1 MiB, MB/s'], rows, absent)
}

/** @param {(world: object) => Promise<object>} use gets keys, certificates and a NATS server */
async function withWorld(use) {
  const folder = await mkdtemp(join(tmpdir(), 'rx-cluster-bench-'))
  try {
    const tls = await nodeCertificates(folder, 'bench', [1, 2])
    const files = await loopbackCertificate(folder)
    const world = { ...(await worldOf(true, true)), tls, files }
    const { certFile, keyFile, caFile } = files
    const nats = { cert_file: certFile, key_file: keyFile, ca_file: caFile, verify: true }
    return await withNatsServer(
      (server) => use({ ...world, ...server }),
      `tls: ${JSON.stringify(nats)}\n`,
    )
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/**
 * @param {string} name
 * @param {object} world
 * @param {number} ms
 * @returns {Promise<Record<string, number>>} the rate of each load
 */
function measureLoads(name, world, ms) {
  return withPair('../deployed/deployed', name, world, async ({ near }) => {
    const figures = {}
    for (const [key, load] of Object.entries(LOADS)) {
      await near.call('rate', load, load.warmUp * ms)
      figures[key] = load.unit * (await near.call('rate', load, ms))
    }
    return figures
  })
}
