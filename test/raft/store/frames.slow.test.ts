/** Frames cost more than anything else in a lone call, so their number is fixed here. */
import { type Observable, concatMap, count, mergeMap, range } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { handle, request } from '../../../src/index.ts'
import type { Store } from '../../../src/raft.ts'
import { SimConnection } from '../../../src/testing/simulation/network/sim-connection.ts'
import { Work, cluster } from '../../services/flow/cluster.ts'
import { withGroup } from './simulated-group.ts'
import '../../support/refuse-warnings.ts'

function framesOf(work: () => void) {
  const spies = [
    vi.spyOn(SimConnection.prototype, 'send'),
    vi.spyOn(SimConnection.prototype, 'reply'),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  work()
  return spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0)
}

const CALLS: Record<string, (store: Store) => Observable<unknown>> = {
  put: (store) => store.put('key', 1),
  get: (store) => store.get('key'),
}

it.each(Object.entries(CALLS))(
  'a serial %s takes six frames, and a share of the upkeep',
  (_, call) =>
    withGroup({}, (group) => {
      group.call(5, call)
      const serial = (store: Store) =>
        range(100).pipe(
          concatMap(() => call(store)),
          count(),
        )
      expect(framesOf(() => group.call(5, serial)) / 100).toBeLessThan(7.5)
    }),
)

it('pipelined requests travel in frames of 32, whose replies carry the acknowledgement', () =>
  cluster((on) => {
    on(2, (node) => handle(node, Work, () => 0))
    const frames = framesOf(() => {
      const { values } = on(1, (node) =>
        range(640).pipe(mergeMap(() => request(node, 2, Work, 0), 64)),
      )
      expect(values).toHaveLength(640)
    })
    expect(frames).toBeLessThan(2 * 20 + 6)
  }))
