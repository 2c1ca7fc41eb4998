/** Traffic that must not hold up other traffic: downloads on a slow link, and loops of dead letters. */
import { map, mergeMap, range, take } from 'rxjs'
import { expect, it } from 'vitest'
import { createNode, handle, listen, observe, oneOf, publish, request, serve } from '../../../src/index.ts'
import { AnyNews, Anything, Work, cluster, upTo } from './cluster.ts'
import { allowWarnings } from '../../support/warnings.ts'
import '../../support/refuse-warnings.ts'

it.each([1_000, 65_536, 1_000_000])(
  'answers a call within a second beside four downloads of %i bytes per value at 500 kB/s',
  (bytes) =>
    cluster((on, world) => {
      const chunk = new Uint8Array(bytes).fill(7)
      on(2, (node) => handle(node, Work, () => 1, { offer: true }))
      on(2, (node) => serve(node, Anything, () => upTo(100_000).map(() => chunk)))
      world.inject('bandwidth 500000 2>1')
      const downloads = upTo(4).map(() => on(1, (node) => observe(node, 2, Anything, 0), 0))
      for (const _ of upTo(12)) {
        expect(on(1, (node) => request(node, oneOf(), Work, 0), 999).end).toBe('complete')
      }
      expect(downloads.map(({ end }) => end)).toEqual(upTo(4).map(() => 'open'))
      const values = downloads.flatMap((one) => one.values as Uint8Array[])
      expect(values.length * bytes).toBeGreaterThanOrEqual(4_000_000)
      expect(Buffer.compare(values.at(-1)!, chunk)).toBe(0)
    }),
)

it('lets the event loop turn while an async subscriber publishes dead letters', async () => {
  allowWarnings(/not-encodable/)
  const node = await createNode({ peers: [{ pid: 1, endpoint: 'inproc://letters' }] }, 1)
  let letters = 0
  listen(node, AnyNews).subscribe()
  node.deadLetters
    .pipe(take(10_000), mergeMap(async () => (letters++, new Set())), publish(node, AnyNews, 'loss'))
    .subscribe()
  range(1).pipe(map(() => new Set()), publish(node, AnyNews, 'a')).subscribe()
  await new Promise((resolve) => setImmediate(resolve))
  expect(letters).toBeGreaterThan(1)
  expect(letters).toBeLessThan(100)
  await node.close()
})
