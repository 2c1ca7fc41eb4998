/** `dns` behind a cache, and the parts of it that need no name server. */
import { VirtualTimeScheduler, map, of, range, take } from 'rxjs'
import { dns, steady } from '../../src/discovery.ts'
import { expect, it, vi } from 'vitest'
import { pidOfHost } from '../../src/discovery/ordinal-pid.ts'

it.each([
  [6_000, [2]],
  [45_000, [2]],
  [Infinity, [2, 1]],
])('behind a 30 s cache, an absence of %d ms gives the peer counts %j', (awayMs, expected) => {
  const scheduler = new VirtualTimeScheduler(undefined, 200_000)
  const srv = () => {
    const cachedMs = scheduler.now() - (scheduler.now() % 30_000)
    const isAway = cachedMs >= 29_000 && cachedMs < 29_000 + awayMs
    return of((isAway ? ['a-0'] : ['a-0', 'a-1']).map((name) => ({ name, port: 7000 })))
  }
  const counts: number[] = []
  const resolver = { srv, addresses: () => of([]) }
  dns('a', { srv: '', resolver, scheduler, random: () => 0.5 }).subscribe(({ size }) =>
    counts.push(size),
  )
  scheduler.flush()
  expect(counts).toEqual(expected)
})

it('finds no ordinal in a dashed IPv6 address', () => {
  expect(['fd00-10-244-1--5.a', 'fd00-1-2-3-4-5-6-7', 'db-5.a'].map(pidOfHost)).toEqual([
    undefined,
    undefined,
    6,
  ])
})

it('steady stops a synchronous source', () => {
  const answer = vi.fn((pid: number) => new Map([[pid, { pid, endpoint: `inproc://${pid}` }]]))
  range(1, 100).pipe(map(answer), steady(), take(1)).subscribe()
  expect(answer).toHaveBeenCalledTimes(1)
})
