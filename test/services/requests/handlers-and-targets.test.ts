/**
 * Every kind of handler against every target. The manual's table comes from the same rows: after a
 * change, run this file with `-u`.
 */
import { tracingChannel } from 'node:diagnostics_channel'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import * as t from 'io-ts'
import { BehaviorSubject, EMPTY, NEVER, concat, of, throwError, timer } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import * as rx from '../../../src/index.ts'
import { simulateAsync } from '../../../src/testing.ts'
import { AnyWork, Work, cluster, see, upTo } from '../flow/cluster.ts'
import { allowWarnings } from '../../support/warnings.ts'

interface Row {
  readonly text: string
  readonly handler: () => unknown
  readonly request?: unknown
  readonly isUnsubscribed?: true
  /** What happens to a request by another node to this pid, and to all others if that differs. */
  readonly byPid: string
  readonly others?: string
  /** What happens to a request by pid with `endAtFirstReply: false`, if that differs. */
  readonly unended?: string
}

const Ask = rx.defineRequest({ name: 'ask', request: t.null, reply: t.unknown })
const FAILED = 'remote `HANDLER_FAILED`; calls `failed`'
const fail = () => {
  throw new Error('no')
}
const ROWS: readonly Row[] = [
  { text: 'returns `1`', handler: () => 1, byPid: '`1`' },
  { text: 'returns a promise of `1`', handler: async () => 1, byPid: '`1`' },
  { text: 'returns `[[1, 2]]`', handler: () => [[1, 2]], byPid: '`[[1,2]]`' },
  { text: 'returns `[1, 2, 3]`', handler: () => [1, 2, 3], byPid: '`[1,2,3]`' },
  { text: 'returns `of(1, 2, 3)`', handler: () => of(1, 2, 3), byPid: '`1`', unended: '`1`; sends 3 replies' },
  {
    text: 'is an async generator of 1, 2, 3',
    handler: async function* () {
      yield* [1, 2, 3]
    },
    byPid: '`1`',
    unended: '`1`; sends 3 replies',
  },
  {
    text: 'returns a `BehaviorSubject` of `1`',
    handler: () => new BehaviorSubject(1),
    byPid: '`1`',
    unended: '`1`; keeps its slot',
  },
  { text: 'returns `EMPTY`', handler: () => EMPTY, byPid: '`REQUEST_TIMEOUT`', others: '`REPLY_INVALID`' },
  {
    text: 'returns `NEVER`',
    handler: () => NEVER,
    byPid: '`REQUEST_TIMEOUT`; keeps its slot',
    others: '`REQUEST_TIMEOUT`',
  },
  {
    text: 'returns a `Map`, which cannot be sent',
    handler: () => new Map(),
    byPid: 'remote `REPLY_NOT_SENT`; a dead letter',
    others: 'remote `REPLY_NOT_SENT`',
  },
  { text: 'throws', handler: fail, byPid: FAILED },
  { text: 'returns a promise that rejects', handler: async () => fail(), byPid: FAILED },
  {
    text: 'emits `1`, and then an error',
    handler: () => concat(of(1), throwError(fail)),
    byPid: '`1`',
    unended: '`1`; calls `failed`',
  },
  {
    text: 'gets an invalid request',
    handler: () => 1,
    request: 'text',
    byPid: 'remote `REQUEST_INVALID`',
    others: 'remote `REQUEST_INVALID` with `refused`',
  },
  {
    text: 'is unsubscribed while it runs',
    handler: () => timer(200),
    isUnsubscribed: true,
    byPid: '`REQUEST_TIMEOUT`',
    others: 'remote `NOT_SERVED`',
  },
]

/** Node 2 handles the request. Returns what happens, in the words of the table. */
async function outcomeOf(row: Row, caller: number, target: number | rx.OneOf, endAtFirstReply?: false) {
  const facts: unknown[] = []
  await simulateAsync({ peers: 2, connected: true }, async (world) => {
    const [failed, letters] = [[] as unknown[], world.as(2, (node) => see(node.deadLetters))]
    const options = { offer: true, concurrency: 1, endAtFirstReply, failed: (one: unknown) => failed.push(one) }
    const handled = world.as(2, (node) => see(rx.handle(node, Ask, row.handler, options)))
    const ask = async () => {
      const request = (row.request ?? null) as null
      const seen = world.as(caller, (node) => see(rx.request(node, target, Ask, request, { timeoutMs: 500 })))
      await world.sleep(100)
      if (row.isUnsubscribed) world.as(2, () => handled.subscription?.unsubscribe())
      await world.sleep(1_000)
      return seen
    }
    const { values, error } = await ask()
    const { code, cause } = (error ?? {}) as { code?: string; cause?: rx.ReplyError }
    if (code === 'REMOTE_ERROR') facts.push(`remote \`${cause?.code}\`${cause?.refused ? ' with `refused`' : ''}`)
    else facts.push(`\`${code ?? JSON.stringify(values[0]?.msg)}\``)
    facts.push(handled.values.length > 1 && `sends ${handled.values.length} replies`)
    facts.push(failed.length === 1 && 'calls `failed`', letters.values.length === 1 && 'a dead letter')
    facts.push((await ask()).end.includes('OVERLOADED') && 'keeps its slot')
  })
  return facts.filter(Boolean).join('; ')
}

describe.each([false, true])('while tracing is %s', (isTraced) => {
  it.each(ROWS.map((row) => [row.text, row] as const))('a handler that %s', async (_, row) => {
    allowWarnings(/cannot send/)
    const [channel, start] = [tracingChannel('rx-cluster:reply').start, () => undefined]
    if (isTraced) channel.subscribe(start)
    onTestFinished(() => void channel.unsubscribe(start))
    expect(await outcomeOf(row, 1, 2)).toBe(row.byPid)
    const others = [[2, 2], [1, rx.oneOf()], [1, rx.oneOf({ key: 'a' })]] as const
    for (const [caller, target] of others) {
      expect(await outcomeOf(row, caller, target)).toBe(row.others ?? row.byPid)
    }
    expect(await outcomeOf(row, 1, 2, false)).toBe(row.unended ?? row.byPid)
  })
})

const IN_MANUAL = [
  'returns a promise of `1`',
  'returns `[1, 2, 3]`',
  'returns a `BehaviorSubject` of `1`',
  'returns `EMPTY`',
  'throws',
]

it('the manual has the main rows of the same table', async () => {
  const path = new URL('../../../docs/services/requests.md', import.meta.url)
  const rows = ROWS.filter(({ text }) => IN_MANUAL.includes(text))
  expect(rows).toHaveLength(IN_MANUAL.length)
  const lines = rows.map(({ text, byPid, others = 'the same' }) => `| ${text} | ${byPid} | ${others} |\n`)
  const table = /(?<=\| if the handler \|.*\n.*\n)(\|.*\n)*/
  expect(readFileSync(path, 'utf8')).toMatch(table)
  await expect(readFileSync(path, 'utf8').replace(table, lines.join(''))).toMatchFileSnapshot(fileURLToPath(path))
})

it.each([
  [undefined, 20],
  [false, 8],
])('with endAtFirstReply: %s and 8 slots, sources that go on answer %i of 20 calls by pid', (endAtFirstReply, answered) =>
  cluster((on) => {
    on(2, (node) => rx.handle(node, Work, () => new BehaviorSubject(1), { concurrency: 8, endAtFirstReply }))
    const all = upTo(20).map(() => on(1, (node) => rx.request(node, 2, Work, 0), 10))
    expect(all.filter(({ end }) => end === 'complete')).toHaveLength(answered)
  }),
)

it('a retry to the own pid finds a handler that starts later', () =>
  cluster((on, world) => {
    const retry = (count: number) => ({ retry: { count, baseMs: 100, maxMs: 100, jitter: 0 } })
    const [patient, hasty] = [20, 1].map((count) => on(1, (node) => rx.request(node, 1, Work, 7, retry(count)), 150))
    on(1, (node) => rx.handle(node, Work, ({ msg }) => msg))
    world.run(200)
    expect([patient?.values[0]?.msg, hasty?.end]).toEqual([7, 'NOT_DELIVERED'])
  }))

describe.each([
  ['a pid', 2],
  ['oneOf()', rx.oneOf()],
])('the transfer of a reply to %s', (_, target) => {
  const run = (transfer: (bytes: Uint8Array) => unknown) => {
    const bytes = new Uint8Array(100_000).fill(7)
    let result: unknown[] = []
    cluster((on) => {
      on(2, (node) => rx.handle(node, AnyWork, () => bytes, { offer: true, transfer: transfer as never }))
      const { end, values } = on(1, (node) => rx.request(node, target, AnyWork, 0))
      result = [end, (values[0]?.msg as Uint8Array | undefined)?.filter((one) => one === 7).length, bytes.length]
    })
    return result
  }

  it('detaches its buffers', () => expect(run(({ buffer }) => [buffer])).toEqual(['complete', 100_000, 0]))

  it('fails the request if it throws, or returns no buffers', () => {
    allowWarnings(/cannot send/)
    expect(run(fail)).toEqual(['REMOTE_ERROR HANDLER_FAILED', undefined, 100_000])
    expect(run((bytes) => [bytes])).toEqual(['REMOTE_ERROR REPLY_NOT_SENT', undefined, 100_000])
  })
})
