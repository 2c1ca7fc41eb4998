/** The benchmarks with small parameters: their counts are right. */
import { describe, expect, it } from 'vitest'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { natsAbsence } from '../../harness/nats.js'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const RUN = fileURLToPath(new URL('../run.js', import.meta.url))

/** Runs a benchmark as `npm run bench` does. @returns the JSON of the last line */
function bench(...args: string[]): Promise<Record<string, unknown>> {
  return benchAfter('true', ...args)
}

/** The same, in a shell that has run another command first. */
function benchAfter(first: string, ...args: string[]): Promise<Record<string, unknown>> {
  return new Promise((resolve, reject) => {
    const inShell = ['-c', `${first} && exec "$0" "$@"`, process.execPath, RUN, ...args, '--json']
    execFile('sh', inShell, (error, out, err) => {
      // A comparison of builds also ends with 1 when a figure is worse.
      const isWorse = error?.code === 1 && args.includes('--against') && out !== ''
      if (error !== null && !isWorse) reject(new Error(`${error.message}\n${err}`))
      else resolve(JSON.parse(out.trim().split('\n').at(-1) ?? '') as Record<string, unknown>)
    })
  })
}

const aNumber: unknown = expect.any(Number)

describe('npm run bench', () => {
  it('deployed: measures each load over TLS', async () => {
    const result = await bench('deployed', '--runs', '1', '--ms', '20', '--only', 'tls')
    const rate = { tls: aNumber }
    expect(result).toMatchObject({ serial: rate, pipelined: rate, large: rate })
  })

  it('nestjs: measures each kind of client, and names each broker that it skips', async () => {
    const { cases, absent } = (await bench('nestjs', '--calls', '200', '--runs', '1')) as Record<string, Record<string, { rates: object }>>
    const measured = Object.keys(cases!['64 events']!.rates)
    expect(measured.slice(0, 4)).toEqual(['rx-cluster', 'by pattern', 'decoupled', 'nest'])
    expect([...measured.slice(4), ...Object.keys(absent!)].toSorted()).toEqual(['nest nats', 'nest redis'])
  }, 180_000)

  it('busy: every workload delivers a light load beside other work', async () => {
    const light = ['--load', 'steady', '--rate', '20', '--turnMs', '5', '--seconds', '1']
    const cells = (await bench('busy', '--workload', 'all', ...light))['cells'] as Record<string, number>[]
    expect(cells).toHaveLength(9)
    for (const cell of cells) {
      expect(cell).toMatchObject({ failed: 0 })
      for (const key of ['sent', 'perSecond', 'otherShare']) expect(cell[key]).toBeGreaterThan(0)
    }
    expect(cells.at(-1)).toMatchObject({ workload: 'lock', lostLocks: aNumber, lostLeaders: aNumber })
  }, 300_000)

  it('busy: compares only the chosen cells with another build', async () => {
    const cell = ['--workload', 'topic', '--end', 'sender', '--share', '50', '--turnMs', '5', '--seconds', '1']
    const { figures } = await bench('busy', ...cell, '--against', ROOT, '--alternations', '1')
    expect(figures).toMatchObject([{ figure: 'topic on tls, backlog, sender 50% × 5 ms: perTurn', ratio: aNumber }])
  }, 180_000)

  it('socket-io: measures broadcasts, requests and idle namespaces', async () => {
    const measured = { rates: { 'rx-cluster': aNumber } }
    const { cases, idle } = await bench('socket-io', '--broadcasts', '10', '--idleMs', '200', '--runs', '1')
    expect(idle).toMatchObject({ 'rx-cluster': aNumber })
    expect(cases).toMatchObject({ broadcasts: measured, fetchSockets: measured, '4 servers, 200/s': measured })
  }, 180_000)

  it.for(['objects', 'text'])('relay: every present contender delivers all webhooks as %s', { timeout: 180_000 }, async (kind) => {
    const few = ['--runs', '1', '--ms', '100', '--pending', '3', '--warm-up-calls', '10']
    const result = await bench('relay', ...few, ...(kind === 'text' ? ['--text'] : []))
    const { contenders, absent } = result as Record<string, object>
    expect(Object.keys({ ...contenders, ...absent })).toEqual(['tls', 'tls awaited', 'hardened', 'redis tls', 'redis'])
    for (const contender of Object.values(contenders!)) {
      expect(contender).toMatchObject({ lost: 0, peakP99Ms: aNumber, pacedP99Ms: aNumber })
      expect(contender.peakPerSecond).toBeGreaterThan(0)
    }
  })

  it('streams: every present contender imports all rows', async () => {
    const result = await bench('streams', '--values', '1000', '--rows', '2500', '--runs', '1', '--stall', '1')
    const { contenders, absent } = result['import'] as Record<string, object>
    expect(Object.keys({ ...contenders, ...absent })).toEqual(['tls', 'redis tls'])
    for (const contender of Object.values(contenders!))
      expect(contender).toMatchObject({ perSecond: aNumber, lost: 0 })
  }, 300_000)

  it('relay: compares the chosen figure with another build', async () => {
    const few = ['--warm-up-calls', '10', '--alternations', '1', '--slices', '1']
    const { figures } = await bench('relay', ...few, '--figure', 'tls: peakPerSecond', '--against', ROOT)
    expect(figures).toMatchObject([{ figure: 'tls: peakPerSecond', ratio: aNumber }])
  }, 180_000)

  it('store: measures one writer both cold and warm', async () => {
    const few = ['--runs', '1', '--seconds', '1', '--kills', '0', '--warm-up-calls', '100']
    const result = await bench('store', '--tls', '--only', 'rx-cluster', ...few)
    expect(result).toMatchObject({ coldWritesPerSecond: aNumber, writesPerSecond: { 1: aNumber }, vsEtcdCold: null })
  }, 180_000)

  it('held: measures the three members and their client', async () => {
    const each = [aNumber, aNumber, aNumber, aNumber]
    const result = await bench('held', '--locks', '10', '--markers', '10', '--seconds', '1')
    expect(result).toMatchObject({ lockPercent: each, lockBytes: each, markerBytes: each })
  })

  it('store-memory: fills a store while a follower loads snapshots', async () => {
    const result = await bench('store-memory', '--limit', '1', '--loading')
    expect(result).toMatchObject({ end: 'STORE_FULL', sizeMib: 1, warnedMib: null, peakMib: aNumber })
    expect(result['loads']).toBeGreaterThan(0)
  }, 180_000)

  it('sale: every present subject takes one ticket for each buyer', async () => {
    const few = ['--buyers', '21', '--warm-up-calls', '20', '--seconds', '1', '--pending', '2']
    const { subjects, absent } = (await bench('sale', ...few)) as Record<string, object>
    expect(Object.keys({ ...subjects, ...absent }).toSorted()).toEqual(['etcd', 'redis', 'update', 'updateOnce'])
    const sale = { served: 21, errors: 0, tooMany: 0, lostLeases: aNumber, p99Ms: aNumber }
    for (const subject of Object.values(subjects!)) {
      expect(subject).toMatchObject({ cold: sale, warm: sale, steadyPerSecond: aNumber })
    }
    await expect(bench('sale', '--only', 'up')).rejects.toThrow('--only takes one of updateOnce, update, etcd, redis')
  }, 180_000)

  it('start: measures the import, and then the first node', async () => {
    const { importCpuMs, firstNodeCpuMs } = await bench('start', '--runs', '1')
    expect(importCpuMs).toBeGreaterThan(0)
    expect(firstNodeCpuMs).toBeGreaterThan(importCpuMs as number)
  })

  it('first-order: times two orders of each new instance, or says why it cannot', async () => {
    const { contenders, absent } = await bench('first-order', '--runs', '1')
    const orders = { firstMs: aNumber, secondMs: aNumber }
    const row = natsAbsence() ?? orders
    expect({ ...(contenders as object), ...(absent as object) }).toEqual({
      'rx-cluster': row,
      'with a topic': row,
      'nats.js request': row,
    })
  }, 60_000)

  it('scale: ten nodes broadcast twice, and each receives every envelope once', async ({
    expect: own,
  }) => {
    own(await bench('scale', '--nodes', '10', '--processes', '2', '--rounds', '2')).toMatchObject({
      name: 'scale',
      nodes: 10,
      processes: 2,
      expected: 180,
      delivered: 180,
      lost: 0,
      duplicated: 0,
      dead: 0,
      connectSeconds: aNumber,
      seconds: aNumber,
      rssMb: aNumber,
    })
  })

  it('scale: too few descriptors are an error that names the limit to set', async ({
    expect: own,
  }) => {
    const rejected = benchAfter('ulimit -n 256', 'scale', '--nodes', '50')
    await own(rejected).rejects.toThrow('and 256 are allowed: raise the limit (ulimit -n 450)')
  })

  it('broadcast: the number of property reads does not depend on the number of peers', async ({
    expect: own,
  }) => {
    const few = ['--envelopes', '2000', '--runs', '1']
    const { sizes } = await bench('broadcast', ...few, '--peersMax', '4')
    const rows = sizes as { peers: number; readsPerBroadcast: number }[]
    own(rows.map(({ peers }) => peers)).toEqual([1, 4])
    own(new Set(rows.map(({ readsPerBroadcast }) => readsPerBroadcast)).size).toBe(1)
  })

  it('simulate: counts events, deliveries and hops', async ({ expect: own }) => {
    const few = ['--pending', '50', '--events', '20000', '--deliveries', '2000', '--requests', '200']
    const small = [
      '--nodes',
      '6',
      '--connected',
      '5',
      '--ring',
      '5',
      '--rounds',
      '3',
      '--runs',
      '1',
    ]
    // `explore` and `planted` have tests of their own.
    const result = await bench('simulate', ...few, ...small, '--seeds', '0', '--bugSeeds', '0')
    own(result).toMatchObject({
      name: 'simulate',
      eventsPerSecond: aNumber,
      rxjsEventsPerSecond: aNumber,
      asyncVsSync: aNumber,
      deliveriesPerSecond: aNumber,
      broadcast: { nodes: 6, deliveries: 30, seconds: aNumber, megabytes: aNumber },
      connected: { nodes: 5, seconds: aNumber, megabytes: aNumber },
      ring: { nodes: 5, rounds: 3, hops: 15, seconds: aNumber, megabytes: aNumber },
    })
  })

  it('codec: every present codec keeps every message', async ({ expect: own }) => {
    const { shapes } = await bench('codec', '--ms', '1', '--runs', '1', '--cases', '0')
    const vote = (shapes as Record<string, Record<string, unknown>>)['vote, 7 fields']
    const cell = { encodeNs: aNumber, decodeNs: aNumber, oursVsThis: aNumber }
    own(vote).toMatchObject({ 'rx-cluster': cell, 'msgpackr, checked': cell, msgpackr: cell, JSON: cell })
  })

  it('--against: compares the figures of two builds', async ({ expect: own }) => {
    const few = ['--ms', '1', '--alternations', '1']
    const { figures } = await bench('codec', ...few, '--against', ROOT)
    own(figures).toHaveLength(26)
    own(figures).toContainEqual(
      own.objectContaining({ figure: '100 numbers: encodeNs', better: 'lower', ours: [aNumber] }),
    )
  })

  it('--against: alternates in slices, and refuses what it cannot compare', async ({ expect: own }) => {
    const sliced = await bench('large', '--bytes', '1000', '--alternations', '2', '--slices', '1', '--against', ROOT)
    own(sliced['figures']).toMatchObject([{ ours: [aNumber, aNumber], interval: [aNumber, aNumber] }])
    const missing = bench('memory', '--against', '/missing')
    await own(missing).rejects.toThrow('there is no build in /missing')
    await own(bench('flap', '--against', ROOT)).rejects.toThrow('flap cannot compare builds')
  })

  it('memory: measures peers and envelopes', async ({ expect: own }) => {
    const result = await bench('memory', '--peers', '10', '--envelopes', '5000')
    own(result).toMatchObject({
      name: 'memory',
      peers: 10,
      envelopes: 5000,
      bytesPerIdlePeer: aNumber,
    })
    own(result['queuedEnvelope']).toMatchObject({
      rss: aNumber,
      heapUsed: aNumber,
      external: aNumber,
    })
  })

  it('churn: after 500 peers were added and removed, no descriptor has leaked', async ({
    expect: own,
  }) => {
    const { ok, descriptorsAfter, descriptorsBefore, linksUp } = await bench(
      'churn',
      '--rounds',
      '500',
    )
    own({ ok, descriptorsAfter }).toEqual({ ok: true, descriptorsAfter: descriptorsBefore })
    own(linksUp).toBeGreaterThan(20)
  })

  it('explore: eight seeds on two cores, and every check holds', async ({ expect: own }) => {
    const result = await bench('explore', '--seeds', '8', '--cores', '2')
    own(result).toMatchObject({ name: 'explore', seeds: 8, cores: 2, failed: null })
    own(result['minEvents']).toBeGreaterThan(5_000)
    own(result['minFaults']).toBeGreaterThanOrEqual(5)
  })
})
