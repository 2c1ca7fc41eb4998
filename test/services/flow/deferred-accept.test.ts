import { timer } from 'rxjs'
import { expect, it } from 'vitest'
import { flowOf } from '../../../src/services/flow/flow.ts'
import { DEFAULT_BUFFERING } from '../../../src/services/flow/streams/serving/served-stream.ts'
import { serviceId } from '../../../src/services/flow/streams/shared/service-id.ts'
import { observe, synced } from '../../../src/index.ts'
import { Numbers, cluster } from './cluster.ts'

it.each([
  [5, 1],
  [500, 2],
])('answers a handler of %i ms with %i envelopes', (handlerMs, envelopes) => {
  cluster((on, world) => {
    on(2, (node) =>
      flowOf('test', node).providers.provide({
        id: serviceId('stream', 'numbers'),
        offer: true,
        defersAccept: true,
        slots: { concurrency: 1, running: 0 },
        buffering: DEFAULT_BUFFERING,
        until: undefined,
        run: () => timer(handlerMs),
      }),
    )
    on(1, synced)
    const sent = () => world.node(2).stats().channels!.get('rx/flow')!.sent
    const before = sent()
    const { values } = on(1, (node) => observe(node, 2, Numbers, 0, { timeoutMs: 100 }), 600)
    expect([values, sent() - before]).toEqual([[0], envelopes])
  })
})
