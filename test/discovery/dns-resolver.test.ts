/** The order in which name servers are asked. Their answers and the time are made up. */
import { promises as system } from 'node:dns'
import { type Observable, type ObservableInput, from } from 'rxjs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { systemResolver } from '../../src/discovery/dns-resolver.ts'

beforeEach(
  () => void vi.useFakeTimers({ now: 0, toFake: ['Date', 'setInterval', 'clearInterval'] }),
)
afterEach(() => void vi.useRealTimers().restoreAllMocks())

/** After how long a server answers, and with which address or error code. */
type Reply = readonly [afterMs: number, result: string]
const SILENT: Reply = [60_000, 'ETIMEOUT']

/** @param servers the reply of each to all questions, or by the type of the question */
async function resolve(
  query: () => ObservableInput<unknown>,
  ...servers: (Reply | Record<string, Reply>)[]
) {
  const addresses = servers.map((_, index) => `127.0.0.${index + 1}`)
  const asked: string[] = []
  const open = new Set<unknown>()
  const { prototype } = system.Resolver
  vi.spyOn(system, 'getServers').mockReturnValue(addresses)
  vi.spyOn(prototype, 'cancel').mockImplementation(function (this: unknown) {
    open.delete(this)
  })
  for (const [type, method] of [
    ['A', 'resolve4'],
    ['AAAA', 'resolve6'],
    ['SRV', 'resolveSrv'],
  ] as const) {
    vi.spyOn(prototype, method).mockImplementation(function (this: system.Resolver, name: string) {
      const [index, ...others] = this.getServers().map((one) => addresses.indexOf(one))
      const server = servers[index!]!
      const [afterMs, result] = (
        Array.isArray(server) ? server : (server as Record<string, Reply>)[type]
      ) as Reply
      expect([name, others]).toEqual(['orders.test', []])
      asked.push(`${type} ${index} at ${Date.now()}`)
      open.add(this)
      return new Promise<never>((succeed, fail) => {
        const settle = () =>
          result.startsWith('E') ? fail({ code: result }) : succeed([result] as never)
        const timer = setInterval(() => (clearInterval(timer), settle()), afterMs)
      })
    })
  }
  const results: string[] = []
  const note = (result: unknown) => results.push(`${result} at ${Date.now()}`)
  ;(from(query()) as Observable<unknown>).subscribe({ next: note, error: ({ code }) => note(code) })
  await vi.advanceTimersByTimeAsync(10_000)
  expect(open.size).toBe(0)
  return { asked, results }
}

const ipv4 = () => systemResolver.addresses('orders.test')

it.each<[string, Reply[], number[], string]>([
  ['the only one', [[900, 'a']], [0], 'a at 900'],
  [
    'the first, if it is quick',
    [
      [499, 'a'],
      [1, 'b'],
    ],
    [0],
    'a at 499',
  ],
  ['the next after 500 ms of silence', [SILENT, SILENT, [10, 'c']], [0, 500, 1_000], 'c at 1010'],
  [
    'the first, if it still wins',
    [
      [600, 'a'],
      [200, 'b'],
    ],
    [0, 500],
    'a at 600',
  ],
  [
    'the next at once after a failure',
    [
      [10, 'ESERVFAIL'],
      [10, 'b'],
    ],
    [0, 10],
    'b at 20',
  ],
  [
    'a denial of the first',
    [
      [10, 'ENOTFOUND'],
      [1, 'b'],
    ],
    [0],
    'ENOTFOUND at 10',
  ],
  [
    'the first, within 750 ms of a denial of the next',
    [
      [1_259, 'a'],
      [10, 'ENOTFOUND'],
    ],
    [0, 500],
    'a at 1259',
  ],
  ['a denial of the next after 750 ms', [SILENT, [10, 'ENOTFOUND']], [0, 500], 'ENOTFOUND at 1260'],
  [
    'a denial of the next, once the first has failed',
    [
      [600, 'ESERVFAIL'],
      [10, 'ENOTFOUND'],
    ],
    [0, 500],
    'ENOTFOUND at 600',
  ],
  [
    'the first, however long after a failure of the next',
    [
      [5_000, 'a'],
      [10, 'ESERVFAIL'],
    ],
    [0, 500],
    'a at 5000',
  ],
  [
    'the last failure, once all have failed',
    [
      [5_000, 'ETIMEOUT'],
      [10, 'EREFUSED'],
    ],
    [0, 500],
    'EREFUSED at 5000',
  ],
])('takes %s', async (_, servers, askedAtMs, result) => {
  expect(await resolve(ipv4, ...servers)).toEqual({
    asked: askedAtMs.map((ms, index) => `A ${index} at ${ms}`),
    results: [result],
  })
})

it('asks for IPv6 as soon as any server has no IPv4 address', async () => {
  const only6 = { A: [10, 'ENODATA'], AAAA: [10, 'six'] } as const
  expect(await resolve(ipv4, { A: SILENT, AAAA: [10, 'ENODATA'] }, only6)).toEqual({
    asked: ['A 0 at 0', 'A 1 at 500', 'AAAA 0 at 510'],
    results: ['ENODATA at 520'],
  })
})

it.each([
  ['six', ['AAAA 0 at 0'], 'six at 10'],
  ['ENODATA', ['AAAA 0 at 0', 'A 0 at 10'], 'four at 20'],
  ['ESERVFAIL', ['AAAA 0 at 0'], 'ESERVFAIL at 10'],
])('with family 6 and the answer %s, asks %j', async (answer, asked, result) => {
  const query = () => systemResolver.addresses('orders.test', 6)
  expect(await resolve(query, { A: [10, 'four'], AAAA: [10, answer] })).toEqual({
    asked,
    results: [result],
  })
})

it('asks for SRV records in the same way', async () => {
  const { asked, results } = await resolve(() => systemResolver.srv('orders.test'), SILENT, [
    10,
    'b',
  ])
  expect([asked, results]).toEqual([['SRV 0 at 0', 'SRV 1 at 500'], ['b at 510']])
})
