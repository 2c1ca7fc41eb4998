/** A replica that opens after `instrument` reaches the meter. */
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import { expect, it } from 'vitest'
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
