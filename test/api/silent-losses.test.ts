/** Losses and doubled effects that nothing unrelated may hide. */
import { readFileSync } from 'node:fs'
import { Subject, firstValueFrom as first, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import * as rx from '../../src/index.ts'
import { collectWarnings, openNodes, replicaOn, until } from './kit.ts'

const Ask = rx.defineRequest({ name: 'ask', request: z.any(), reply: z.any() })

it('dead letters warn once for each reason', async () => {
  const [node] = await openNodes(2, { bufSize: 5 })
  const warnings = collectWarnings()
  for (const pid of [1, 1, 9, 9, ...Array(20).fill(2)]) node.outbox.next({ pid, msg: 0 })
  await until(() => warnings.length >= 3)
  expect(warnings).toEqual(
    ['self', 'unknown-pid', 'queue-full'].map((one) => expect.stringContaining(one)),
  )
})

describe.each<[string, () => unknown, boolean]>([
  ['a code of Node.js', () => new URL('no'), true],
  ['a system call', () => readFileSync('/no/such/file'), true],
  [
    'a code of the application',
    () => Promise.reject(Object.assign(new Error(), { code: 'NO' })),
    false,
  ],
])("a handler's error with %s", (_, fail, hasStack) => {
  it('has its stack in a warning, if it is a bug', async () => {
    const [node, peer] = await openNodes(2)
    const warnings = collectWarnings()
    rx.handle(peer, Ask, fail).subscribe()
    await expect(first(rx.request(node, 2, Ask, 0))).rejects.toThrow()
    expect(warnings.join().includes('silent-losses.test.ts')).toBe(hasStack)
  })

  it('has its stack in the log, if it is a bug', async () => {
    const [node, peer] = await openNodes(2)
    const records: object[] = []
    const write = (record: object) => void records.push(record)
    rx.logTo(peer, { debug: write, info: write, warn: write, error: write })
    rx.handle(peer, Ask, fail).subscribe()
    await expect(first(rx.request(node, 2, Ask, 0))).rejects.toThrow()
    expect(records.some((record) => 'err' in record)).toBe(hasStack)
  })
})

it('a second handler of one name fails only if both take the requests of one mailbox', async () => {
  const [node] = await openNodes(1)
  const warnings = collectWarnings()
  const until = new Subject<void>()
  rx.handle(node, Ask, () => 1)
    .subscribe()
    .unsubscribe()
  rx.handle(node, Ask, () => 1, { until }).subscribe()
  until.next()
  for (const mailbox of [node, node.channel('side')]) rx.handle(mailbox, Ask, () => 1).subscribe()
  expect(warnings).toEqual([])
  for (const mailbox of [rx.withSelf(node), node])
    await expect(first(rx.handle(mailbox, Ask, () => 2))).rejects.toThrow('"ask" is already served')
  expect((await rx.request(node, 1, Ask, 0)).msg).toBe(1)
})

it.each([
  ['a peer', 1, 2],
  ['the own pid', 2, 2],
  ['oneOf', 1, rx.oneOf()],
])(
  'every retry to %s sends the value and headers of the first attempt',
  async (_, from, target) => {
    const nodes = await openNodes(2)
    const seen: unknown[] = []
    const slow = ({ msg, headers }: rx.Envelope) => (seen.push([msg, headers?.['id']]), timer(10))
    const provide = () =>
      rx.handle(nodes[1], Ask, slow, { offer: true, concurrency: 1 }).subscribe()
    if (typeof target === 'number') provide()
    else setTimeout(provide, 150)
    const [value, headers] = [{ list: [''] }, { id: '' }]
    const options = {
      headers,
      retry: { count: 100, baseMs: 2, maxMs: 20 },
      timeoutMs: 100,
      idempotent: true,
    }
    const ask = (id: string) => {
      value.list[0] = headers.id = id
      return first(rx.request(nodes[from - 1]!, target, Ask, value, options))
    }
    await Promise.all(['a', 'b', 'c'].map(ask))
    expect(new Set(seen.map((one) => JSON.stringify(one)))).toEqual(
      new Set(['a', 'b', 'c'].map((id) => JSON.stringify([{ list: [id] }, id]))),
    )
  },
)

it('a machine that has changed its state in place is not taken for a reducer', async () => {
  const [node] = await openNodes(1)
  const warnings = collectWarnings()
  const replica = replicaOn(node, {
    initial: () => [3, 1],
    apply: (scores: number[], score: number) =>
      score > 0 ? scores.push(score) : scores.toSorted(),
  })
  for (const score of [2, 0]) await first(replica.propose(score))
  expect(warnings).toEqual([])
})
