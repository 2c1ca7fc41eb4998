/** A replica that opens after `instrument` reaches the meter. */
import { DataPointType, MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import { expect, it, vi } from 'vitest'
import { fileStorage, openStore } from '../../src/raft.ts'
import { createNode } from '../../src/index.ts'
import { firstValueFrom } from 'rxjs'
import { instrument } from '../../src/otel.ts'
import { directory } from '../cli/command.ts'

class Reader extends MetricReader {
  async onShutdown() {}
  async onForceFlush() {}
}

it('exports the metrics of a store, with its group', async () => {
  await using files = await directory()
  await using node = await createNode({ endpoint: 'inproc://replica-metrics' }, 1)
  const reader = new Reader()
  instrument(node, { meter: new MeterProvider({ readers: [reader] }).getMeter('test') })
  const store = openStore(node, { group: 's', members: [1], storage: fileStorage(files.path) })
  const { revision } = await firstValueFrom(store.put('a', 1))
  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0]!
  const found = metrics.find(({ descriptor }) => descriptor.name === 'rx_cluster.store.revision')
  expect(found?.dataPoints).toMatchObject([{ attributes: { group: 's' }, value: revision }])
})

it('sets the gauges of a closed store to 0, and all of them once it stops reporting', async () => {
  await using files = await directory()
  await using node = await createNode({ endpoint: 'inproc://replica-metrics' }, 1)
  const reader = new Reader()
  const reporting = instrument(node, { meter: new MeterProvider({ readers: [reader] }).getMeter('test') })
  const raised = async () => {
    const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0]!
    const gauges = metrics.filter(({ dataPointType }) => dataPointType === DataPointType.GAUGE)
    return gauges.flatMap(({ descriptor, dataPoints }) => dataPoints.flatMap(({ value, attributes }) => (value && 'group' in attributes ? descriptor.name : [])))
  }
  for (const group of ['closed', 'unreported']) {
    const store = openStore(node, { group, members: [1], storage: fileStorage(`${files.path}/${group}`) })
    await store.put('a', 1)
    expect(await raised()).toContain('rx_cluster.store.revision')
    if (group === 'closed') await store.close()
    else reporting.unsubscribe()
    expect([await raised(), await raised()]).toEqual([[], []])
  }
})

it('skips no callback of the application when it stops', async () => {
  await using node = await createNode({ endpoint: 'inproc://replica-metrics' }, 1)
  const reader = new Reader()
  const meter = new MeterProvider({ readers: [reader] }).getMeter('test')
  const reporting = instrument(node, { meter })
  let calls = 0
  meter.addBatchObservableCallback(() => void calls++, [meter.createObservableGauge('own')])
  await reader.collect()
  reporting.unsubscribe()
  await reader.collect()
  expect(calls).toBe(2)
})

it('reads a closed node once more, and then lets go of it', async () => {
  const node = await createNode({ endpoint: 'inproc://replica-metrics' }, 1)
  const reader = new Reader()
  instrument(node, { meter: new MeterProvider({ readers: [reader] }).getMeter('test') })
  await node.close()
  const stats = vi.spyOn(node, 'stats')
  for (let collection = 0; collection < 3; collection++) await reader.collect()
  expect(stats).toHaveBeenCalledOnce()
})
