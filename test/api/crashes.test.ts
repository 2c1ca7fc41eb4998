/** A crash reaches the user with its cause, whoever else subscribes. */
import {
  EMPTY,
  catchError,
  firstValueFrom as first,
  map,
  mergeMap,
  of,
  retry,
  throwError,
} from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { servicesOf } from '../../src/common/ports/node-services.ts'
import * as rx from '../../src/index.ts'
import { openReplica, openStore, whileLeader } from '../../src/raft.ts'
import { memoryStorage, newDisk } from '../raft/replication/memory-storage.ts'
import { COUNTER, collectWarnings, nextTurn, openNodes, replicaOn, until } from './kit.ts'

const Ask = rx.defineRequest({ name: 'ask', request: z.any(), reply: z.any() })
const Rows = rx.defineStream({ name: 'rows', request: z.any(), value: z.any() })

function theBug(): never {
  throw new TypeError('a bug')
}

function logOf(node: rx.ClusterNode) {
  const records: Record<string, unknown>[] = []
  const write = (fields: object, text: string) => void records.push({ text, ...fields })
  return { records, logging: rx.logTo(node, { info() {}, warn: write, error: write }) }
}

const problemsOf = (node: rx.ClusterNode) => rx.health(node).problems?.map(({ text }) => text) ?? []

describe.each([
  [
    'a stream that feeds the outbox',
    (node: rx.ClusterNode) => node.outbox.error(new TypeError('a bug')),
    /a bug\n +at /,
  ],
  [
    "a stream that feeds a channel's",
    (node: rx.ClusterNode) => node.channel('c').outbox.error(new TypeError('a bug')),
    /a bug/,
  ],
  ['an invalid peer map', (node: rx.ClusterNode) => node.peers.next([] as never), /expected a Map/],
  [
    'a failed source of peers',
    (node: rx.ClusterNode) => node.peers.error(new Error('no DNS')),
    /no DNS/,
  ],
])('the error of %s', (_, crash, cause) => {
  it('is thrown, else logged, else one warning', async () => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    expect(() => crash(node)).toThrow()
    node.events.subscribe(() => {})
    const { records, logging } = logOf(node)
    crash(node)
    expect([records, warnings]).toMatchObject([[{ err: expect.any(Error) }], []])
    logging.unsubscribe()
    for (let round = 0; round < 3; round++) crash(node)
    expect(warnings).toEqual([expect.stringMatching(cause)])
  })
})

it('a second stream that dies is reported too', async () => {
  const [node] = await openNodes(1)
  const warnings = collectWarnings()
  node.events.subscribe(() => {})
  const crashTwo = () => {
    of(1).pipe(map(theBug)).subscribe(node.outbox)
    throwError(() => new Error('another')).subscribe(node.outbox)
  }
  crashTwo()
  const { records } = logOf(node)
  crashTwo()
  expect([warnings.length, records.length]).toEqual([2, 2])
})

it('health names a dead stream for 30 s, and the node stays ready', async () => {
  const [node, caller] = await openNodes(2)
  logOf(node)
  node.outbox.error(new Error('a bug'))
  rx.handle(node, Ask, theBug, { failed: theBug }).subscribe({ error() {} })
  await first(rx.request(caller, 1, Ask, 0)).catch(() => {})
  expect(rx.health(node).ready).toBe(true)
  expect(problemsOf(node)).toEqual(
    expect.arrayContaining([
      'A stream that feeds the outbox has ended with an error once on node 1.',
      'The stream of handle “ask” has ended with an error once on node 1.',
    ]),
  )
  const tallies = servicesOf(node)!.tallies!
  vi.spyOn(tallies, 'nowMs').mockReturnValue(tallies.nowMs() + 30_001)
  expect(problemsOf(node).join()).not.toContain('has ended')
})

it('health names a failed job of whileLeader', async () => {
  const [node] = await openNodes(1)
  const replica = replicaOn(node, COUNTER)
  await expect(first(whileLeader(replica, async () => theBug()))).rejects.toThrow('a bug')
  expect(problemsOf(node)).toEqual([
    'A job of whileLeader in the group “g” has failed once on node 1.',
  ])
})

it.each(['replica', 'logged replica', 'store'])(
  'a failed %s is reported once, though its status is caught',
  async (kind) => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    const records = kind === 'logged replica' ? logOf(node).records : []
    const disk = newDisk(1)
    const options = {
      group: 'g',
      members: [1],
      electionTimeoutMs: 50,
      storage: memoryStorage(disk),
    }
    const replica =
      kind === 'store'
        ? openStore(node, options).replica
        : openReplica(node, { ...options, machine: COUNTER })
    replica.status.pipe(catchError(() => EMPTY)).subscribe()
    replica.events.subscribe()
    await until(() => replica.status.value.role === 'leader')
    disk.fail()
    await nextTurn()
    const reports = [...warnings, ...records.map(({ detail }) => `${detail}`)]
    expect(reports.filter((text) => text.includes('a sync failed'))).toHaveLength(1)
  },
)

type Options = { failed?: () => void }
type Handler = () => never

describe.each<
  [
    string,
    (node: rx.ClusterNode, handler: Handler, options: Options) => unknown,
    (node: rx.ClusterNode) => Promise<unknown>,
  ]
>([
  [
    'handle by pid',
    (node, handler, options) => rx.handle(node, Ask, handler, options).subscribe(),
    (node) => first(rx.request(node, 1, Ask, 0)),
  ],
  [
    'handle by oneOf',
    (node, handler, options) =>
      rx.handle(node, Ask, async () => handler(), { ...options, offer: true }).subscribe(),
    (node) => first(rx.request(node, rx.oneOf(), Ask, 0)),
  ],
  [
    'handle on a wrapped channel',
    (node, handler, options) =>
      rx.handle(rx.withSelf(node.channel('c')), Ask, handler, options).subscribe(),
    (node) => first(rx.request(node.channel('c'), 1, Ask, 0)),
  ],
  [
    'serve',
    (node, handler, options) => rx.serve(node, Rows, handler, options).subscribe(),
    (node) => first(rx.observe(node, 1, Rows, 0)),
  ],
  [
    'replyWith',
    (node, handler, options) =>
      node.inbox.pipe(rx.replyWith(node, () => handler(), options)).subscribe(),
    (node) => first(rx.request(node, { pid: 1, msg: 0 })),
  ],
  [
    'a replyWith per request',
    (node, handler, options) =>
      node.inbox
        .pipe(mergeMap((one) => of(one).pipe(rx.replyWith(node, () => handler(), options))))
        .subscribe(),
    (node) => first(rx.request(node, { pid: 1, msg: 0 })),
  ],
])('a bug in %s', (_, provide, call) => {
  async function failTwice(
    prepare: (node: rx.ClusterNode) => unknown,
    options: Options = {},
    handler = theBug,
  ) {
    const [provider, caller] = await openNodes(2)
    const warnings = collectWarnings()
    prepare(provider)
    provide(provider, handler, options)
    for (let round = 0; round < 2; round++) {
      const error = (await call(caller).catch((thrown) => thrown)) as rx.ClusterError
      expect(error.code).toBe('REMOTE_ERROR')
      expect(JSON.stringify([error.stack, error.cause])).not.toContain('theBug')
    }
    return warnings
  }

  it('is one warning with its stack', async () => {
    expect(await failTwice(() => {})).toEqual([
      expect.stringMatching(/has failed .*TypeError: a bug\n +at theBug/),
    ])
  })

  it('is in the log instead, if there is one', async () => {
    let records: unknown[] = []
    expect(await failTwice((node) => ({ records } = logOf(node)))).toEqual([])
    expect(records).toMatchObject([
      { text: 'call failed', side: 'provider', err: { stack: expect.stringContaining('theBug') } },
    ])
  })

  it('is no warning with a sink, with expectErrors, or with a code', async () => {
    const withCode = (): never => {
      throw Object.assign(new Error('none'), { code: 'NOT_FOUND' })
    }
    expect(await failTwice(() => {}, { failed() {} })).toEqual([])
    expect(await failTwice((node) => rx.expectErrors(node, ['HANDLER_FAILED']))).toEqual([])
    expect(await failTwice(() => {}, {}, withCode)).toEqual([])
  })
})

it('a handler that fails because its signal has aborted causes no warning', async () => {
  const [provider, caller] = await openNodes(2)
  const warnings = collectWarnings()
  let stage = 'idle'
  const handler = (_: unknown, __: number, { signal }: rx.HandlerContext) =>
    new Promise((_, reject) => {
      stage = 'running'
      signal.addEventListener('abort', () => ((stage = 'aborted'), reject(new Error('given up'))))
    })
  rx.handle(provider, Ask, handler, { offer: true }).subscribe()
  const call = rx.request(caller, rx.oneOf(), Ask, 0).pipe(retry(1)).subscribe()
  await until(() => stage === 'running')
  call.unsubscribe()
  await until(() => stage === 'aborted')
  await nextTurn()
  expect(warnings).toEqual([])
})
