/** The order in which a node closes: handlers, jobs, writes, and then its links. */
import { once } from 'node:events'
import {
  NEVER,
  type Observable,
  firstValueFrom as first,
  interval,
  retry,
  take,
  takeUntil,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import * as raft from '../../../src/raft.ts'
import { simulateAsync } from '../../../src/testing.ts'
import { COUNTER, collectWarnings } from '../../api/kit.ts'

const Ask = rx.defineRequest({ name: 'ask', request: z.any(), reply: z.any() })
const members = [1, 2, 3]
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const untilAborted = (signal: AbortSignal) => signal.aborted || once(signal, 'abort')
const codeOf = (error: rx.ClusterError) => error.code
const outcomeOf = (call: PromiseLike<unknown>) => Promise.resolve(call).catch(codeOf)

type World = Parameters<Parameters<typeof simulateAsync>[1]>[0]
type Job = (context: { signal: AbortSignal }) => Promise<unknown>

/** Nodes 1 to 3 are the members of a store, and node 4 is a client. */
async function setUp(world: World) {
  const open = (node: rx.ClusterNode) =>
    node.pid === 4
      ? raft.connectStore(node, { group: 's', members })
      : raft.openStore(node, { group: 's', members, storage: raft.fileStorage('s') })
  const stores = [1, 2, 3, 4].map((pid) => world.as(pid, open)) as raft.ReplicatedStore[]
  const as = <T>(pid: number, work: (node: rx.ClusterNode, store: raft.ReplicatedStore) => T) =>
    world.as(pid, (node) => work(node, stores[pid - 1]!))
  await as(4, (_, store) => first(store.put('ready', true)))
  /** Resolves with the time that the close has taken. */
  const close = (pid: number, part: 'node' | 'store' = 'node') =>
    as(pid, async (node, store) => {
      const startMs = world.nowMs
      await { node, store }[part].close()
      return world.nowMs - startMs
    })
  const keys = async (pid = 1) =>
    (await as(pid, (_, store) => first(store.list('')))).map(({ key }) => key)
  return { world, as, close, keys, leader: stores[0]!.replica.status.value.leader! }
}

/** Resolves with the warnings that real nodes would print. */
async function warningsOf(body: (parts: Awaited<ReturnType<typeof setUp>>) => Promise<void>) {
  const warnings = collectWarnings()
  await simulateAsync({ peers: 4, connected: true }, async (world) => body(await setUp(world)))
  return warnings.join('\n')
}

const run: (...args: Parameters<typeof warningsOf>) => Promise<void> = async (body) =>
  void (await warningsOf(body))

describe('a draining handler', () => {
  it('keeps its nested locks and its lease, takes further ones, and gives its result', async () => {
    const warnings = await warningsOf(async ({ world, as, close }) => {
      as(4, (node, store) => {
        const work = async ({ signal }: raft.JobLock) => {
          const lease = await new Promise<raft.Lease>((next) => {
            store.lease(5_000).pipe(takeUntil(node.closed)).subscribe(next)
          })
          await sleep(300)
          await first(store.put('leased', 1, { lease }))
          return store.withLock('later', async () => signal.aborted)
        }
        const handler = async () => store.withLock('a', async () => store.withLock('b', work))
        rx.handle(node, Ask, handler, { offer: true }).subscribe()
      })
      const reply = as(1, (node) => first(rx.request(node, rx.oneOf(), Ask, 0)))
      await world.sleep(100)
      expect(await close(4)).toBeLessThan(400)
      expect((await reply).msg).toBe(false)
    })
    expect(warnings).toBe('')
  })

  it.each([rx.oneOf(), 4])('gets its withLock aborted at half time, and no other job', { tags: 'slow' }, (target) =>
    run(async ({ world, as, close }) => {
      const abortedMs: Record<string, number> = {}
      const job =
        (name: string) =>
        async ({ signal }: { signal: AbortSignal }) => {
          await untilAborted(signal)
          abortedMs[name] = world.nowMs
        }
      const earlier = as(4, (node, store) => {
        const handler = () => outcomeOf(store.withLock('inner', job('inner')))
        rx.handle(node, Ask, handler, { offer: true, until: node.closing }).subscribe()
        return outcomeOf(store.withLock('earlier', job('earlier')))
      })
      const reply = as(1, (node) => first(rx.request(node, target, Ask, 0)))
      await world.sleep(100)
      as(4, (node, store) => {
        store.singleton('singleton', job('singleton')).pipe(takeUntil(node.closed)).subscribe()
        rx.onOneNode(node, 'one', job('one')).subscribe()
      })
      await world.sleep(100)
      const at = world.nowMs
      await close(4)
      expect(abortedMs).toEqual({ earlier: at, singleton: at, one: at, inner: at + 2_500 })
      expect([await earlier, (await reply).msg]).toEqual(['CLOSED', 'CLOSED'])
    }),
  )
})

const RUNNERS: Record<
  string,
  (node: rx.ClusterNode, store: raft.ReplicatedStore, job: Job) => Observable<unknown>
> = {
  onOneNode: (node, _, job) => rx.onOneNode(node, 'job', job),
  singleton: (_, store, job) => store.singleton('job', job),
  withLock: (_, store, job) => store.withLock('job', job),
  whileLeader: (_, store, job) => raft.whileLeader(store.replica, job),
}

describe.each(Object.entries(RUNNERS))('a job of %s', (name, runner) => {
  const parts = name === 'onOneNode' ? (['node'] as const) : (['node', 'store'] as const)

  it.each(parts)(
    'can send, lock and write while its %s closes, and has its error reported',
    async (part) => {
      const warnings = await warningsOf(async ({ world, as, close, keys, leader }) => {
        as(4, (node) => rx.handle(node, Ask, () => 'sent', { offer: true }).subscribe())
        as(leader, (node, store) => {
          const job: Job = async ({ signal }) => {
            await untilAborted(signal)
            await sleep(100)
            const { msg } = await first(rx.request(node, rx.oneOf(), Ask, 0))
            await store.withLock('clean-up', () => store.put(msg, 1))
            throw new Error('the offsets are lost')
          }
          runner(node, store, job).subscribe({ error: () => {} })
        })
        await world.sleep(500)
        expect(await close(leader, part)).toBeLessThan(1_000)
        expect(await keys(4)).toContain('sent')
      })
      expect(warnings).toMatch(/^[^\n]*failed after it was aborted: the offsets are lost \(in the test at \S+\)$/)
    },
  )

  it('is named by a slow close, which gives up on it after closeTimeoutMs', { tags: 'slow' }, async () => {
    const warnings = await warningsOf(async ({ world, as, close, leader }) => {
      as(leader, (node, store) =>
        runner(node, store, () => sleep(60_000)).subscribe({ error: () => {} }),
      )
      await world.sleep(500)
      expect(await close(leader)).toSatisfy((ms: number) => ms >= 5_000 && ms < 5_300)
    })
    expect(warnings).toMatch(/will wait up to 5 s .* the job .* to end/)
    expect(warnings).toMatch(/the job .* was still running when close\(\) timed out/)
  })

  it('does not overlap its successor on one node', async () => {
    await run(async ({ world, as, leader }) => {
      const events: string[] = []
      const job: Job = async ({ signal }) => {
        events.push('start')
        await untilAborted(signal)
        await sleep(1_000)
        events.push('end')
      }
      const start = () => as(leader, (node, store) => runner(node, store, job).subscribe())
      const earlier = start()
      await world.sleep(500)
      as(leader, () => earlier.unsubscribe())
      start()
      await world.sleep(2_000)
      expect(events).toEqual(['start', 'end', 'start'])
    })
  })
})

it('the successor of a job of whileLeader that ignores its signal starts after closeTimeoutMs', { tags: 'slow' }, async () => {
  const warnings = await warningsOf(async ({ world, as, leader }) => {
    const startsMs: number[] = []
    const job = () => (startsMs.push(world.nowMs), sleep(60_000))
    for (const waitMs of [1_000, 7_000]) {
      const running = as(leader, (_, store) => raft.whileLeader(store.replica, job).subscribe())
      await world.sleep(waitMs)
      as(leader, () => running.unsubscribe())
    }
    expect(Math.round((startsMs[1]! - startsMs[0]!) / 100)).toBe(60)
  })
  expect(warnings).toMatch(/whileLeader in "s" starts again, although its last run has not ended/)
})

describe.each(['node', 'store'] as const)('the close of a %s', (part) => {
  it('keeps nested locks until their work has settled, and then fails them', { tags: 'slow' }, async () => {
    const warnings = await warningsOf(async ({ world, as, close }) => {
      const startMs = world.nowMs
      const outer = as(4, (_, store) =>
        outcomeOf(store.withLock('a', async () => store.withLock('b', () => sleep(500)))),
      )
      await world.sleep(100)
      const next = ['a', 'b'].map((name) =>
        as(1, async (_, store) => store.withLock(name, async () => world.nowMs - startMs)),
      )
      // At the close of a node, the inner lock fails once the outer job has waited for 500 ms.
      expect(await close(4, part)).toBeLessThan(part === 'node' ? 600 : 500)
      expect(await outer).toBe('CLOSED')
      const endsMs = [part === 'node' ? 600 : 500, 500]
      expect((await Promise.all(next)).map((ms) => ms - (ms % 100))).toEqual(endsMs)
    })
    expect(warnings).toBe('')
  })

  it.each([2, 4])('finishes the earlier writes of node %i, and sends no later one', (pid) =>
    run(async ({ world, as, close, keys }) => {
      const outcomes: Promise<unknown>[] = []
      const put = (store: raft.Store, key: string) =>
        outcomes.push(outcomeOf(first(store.put(key, 0)).then(() => key)))
      as(pid, (_, store) => {
        put(store, 'plain')
        store.put('expiring', 1, { ttlMs: 9_000 }).subscribe()
        store.update('updated', () => 1).subscribe()
        interval(1)
          .pipe(takeUntil(interval(20)))
          .subscribe(() => put(store, 'later'))
      })
      await world.sleep(0)
      expect(await close(pid, part)).toBeLessThan(700)
      expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['plain', 'CLOSED']))
      expect(await keys()).toEqual(['expiring', 'plain', 'ready', 'updated'])
    }),
  )

  it('sends a write that waits for its key, although its subscriber has left', { tags: 'slow' }, () =>
    run(async ({ world, as, close }) => {
      for (const value of [1, 2]) {
        as(4, (_, store) => store.put('key', value).pipe(takeUntil(store.closing)).subscribe())
        await world.sleep(0.1)
      }
      await close(4, part)
      expect((await as(1, (_, store) => first(store.get('key'))))?.value).toBe(2)
    }))

  it.each(['member', 'client'])('does not wait for the writes of a cut-off %s', { tags: 'slow' }, (role) =>
    run(async ({ world, as, close, leader }) => {
      const follower = (leader % 3) + 1
      const pid = role === 'client' ? 4 : follower
      for (const lost of members) if (lost !== follower) world.crash(lost)
      const write = as(pid, (_, store) => outcomeOf(first(store.put('key', 1))))
      await world.sleep(100)
      expect(await close(pid, part)).toBeLessThan(300)
      expect(await write).toMatch(/PROPOSAL_UNKNOWN|CLOSED/)
    }),
  )
})

it('a slow close names the writes that it waits for', { tags: 'slow' }, async () => {
  const warnings = await warningsOf(async ({ as, close }) => {
    as(4, (_, store) => store.update('key', () => sleep(1_500).then(() => 1)).subscribe())
    await close(4)
  })
  expect(warnings).toContain('for the store "s" to answer its writes (1)')
})

it.each([['node'], ['replica'], ['replica', 'node']] as const)(
  "the close of a %s finishes the replica's commands", { tags: 'slow' },
  (...parts) =>
    run(async ({ world, as }) => {
      const options = () => ({
        group: 'g',
        members,
        machine: COUNTER,
        storage: raft.fileStorage('g'),
      })
      const [replica] = members.map((pid) => as(pid, (node) => raft.openReplica(node, options())))
      await world.sleep(2_000)
      const applied = as(1, () => first(replica!.propose(5)))
      await as(1, (node) =>
        Promise.all(parts.map((part) => ({ node, replica: replica! })[part].close())),
      )
      expect((await applied).result).toBe(5)
    }),
)

it('a stream with takeUntil(node.closing) completes before its withLock could fail', () =>
  run(async ({ world, as, close }) => {
    const ended = as(4, (node, store) =>
      first(store.withLock('a', () => NEVER).pipe(takeUntil(node.closing)), {
        defaultValue: 'done',
      }),
    )
    await world.sleep(100)
    await close(4)
    expect(await ended).toBe('done')
  }))

it('a durable change can still be answered, and a steady writer does not delay the close', { tags: 'slow' }, () =>
  run(async ({ world, as, close }) => {
    const answers: unknown[] = []
    as(1, (node) => {
      node.deadLetters.subscribe()
      node.inbox.subscribe(({ msg }) => answers.push(msg))
      node.inbox.subscribe(({ msg }) => node.outbox.next({ pid: 4, msg }))
    })
    as(4, (node) => {
      node.deadLetters.subscribe()
      rx.durableLog(node, 'log').subscribe((log) => {
        const saveAndSend = async (msg: unknown) => {
          await log.append([msg])
          node.outbox.next({ pid: 1, msg })
        }
        node.inbox.subscribe(({ msg }) => void saveAndSend(msg).catch(codeOf))
        interval(0.1).pipe(take(100)).subscribe(saveAndSend)
        node.closing.subscribe(() => saveAndSend('last'))
      })
    })
    await world.sleep(100)
    expect(await close(4)).toBeLessThan(100)
    expect(answers).toContain('last')
  }))

describe.each(['node', 'store'] as const)('the close of a %s', (part) => {
  const holdPresence = (store: raft.Store) =>
    store.lease(60_000).subscribe({
      next: (lease) => store.put('presence', 1, { lease }).subscribe(),
      error: () => undefined,
    })

  it.each([2, 4])('releases the other leases and locks of node %i beside a stuck job', { tags: 'slow' }, (pid) =>
    run(async ({ world, as, close, keys }) => {
      as(pid, (_, store) => {
        holdPresence(store)
        store.lock('plain', { ttlMs: 60_000 }).subscribe({ error: () => undefined })
        store.singleton('stuck', () => sleep(100_000)).subscribe({ error: () => undefined })
      })
      await world.sleep(500)
      expect(await close(pid, part)).toBeLessThan(5_100)
      await world.sleep(3_000)
      expect(await keys()).toEqual(['ready'])
      await as(1, (_, store) => store.withLock('plain', async () => 0, { waitMs: 0 }))
    }),
  )

  it('finishes an update whose function writes', () =>
    run(async ({ world, as, close, keys }) => {
      const withNextId = (store: raft.Store) => async () => {
        await sleep(100)
        return (await store.update('next-id', () => 1)).value
      }
      const updated = as(4, (_, store) => outcomeOf(store.update('k', withNextId(store))))
      await world.sleep(50)
      expect(await close(4, part)).toBeLessThan(200)
      expect([await updated, await keys()]).toMatchObject([{ value: 1 }, ['k', 'next-id', 'ready']])
    }))
})

it('a second close of a store leaves the clean-up of its job alone', () =>
  run(async ({ world, as, close }) => {
    let flushed: unknown
    as(4, (_, store) => {
      const job: Job = async ({ signal }) => {
        await untilAborted(signal)
        flushed = await outcomeOf(store.withLock('flush', () => sleep(300).then(() => 'done')))
      }
      store.singleton('job', job).subscribe({ error: () => undefined })
    })
    await world.sleep(300)
    const closed = close(4, 'store')
    await world.sleep(100)
    await Promise.all([closed, close(4, 'store')])
    expect(flushed).toBe('done')
  }))

it('a job of whileLeader does not wait for an unrelated one', () =>
  run(async ({ world, as, leader }) => {
    const start = (job: Job) =>
      as(leader, (_, { replica }) => raft.whileLeader(replica, job).subscribe())
    const slow = start(() => sleep(3_000))
    await world.sleep(500)
    as(leader, () => slow.unsubscribe())
    let hasStarted = false
    start(async () => void (hasStarted = true))
    await world.sleep(100)
    expect(hasStarted).toBe(true)
  }))

describe('a withLock that nothing waits for', () => {
  /** Keeps the close of a node open for a second, by work that begins now. */
  const holdUp = (node: rx.ClusterNode) =>
    rx
      .onOneNode(node, 'slow', async ({ signal }) => {
        await untilAborted(signal)
        await sleep(900)
      })
      .subscribe()

  it.each([undefined, 100])('fails after closed, running or waiting (waitMs: %s)', (waitMs) =>
    run(async ({ world, as, close }) => {
      const events: string[] = []
      as(4, (node, store) => {
        node.closed.subscribe(() => events.push('closed'))
        const error = ({ code }: rx.ClusterError) => events.push(code)
        store.withLock('a', () => NEVER).subscribe({ error })
        store.withLock('a', () => NEVER, { waitMs: waitMs && 300 }).subscribe({ error })
      })
      await world.sleep(100)
      as(4, holdUp)
      await world.sleep(100)
      expect(await close(4)).toBeGreaterThanOrEqual(900)
      await world.sleep(10)
      expect(events).toEqual(['closed', 'CLOSED', 'CLOSED'])
    }),
  )

  it.each([2, 4])('fails after close() has resolved at node %i', { tags: 'slow' }, (pid) =>
    run(async ({ world, as }) => {
      const events: unknown[] = []
      as(pid, async (_, store) => events.push(await outcomeOf(store.withLock('a', () => NEVER))))
      await world.sleep(100)
      world.inject(`disk ${pid} slow 20ms`)
      await as(pid, async (node) => {
        await node.close()
        events.push('resolved')
      })
      await world.sleep(10)
      expect(events).toEqual(['resolved', 'CLOSED'])
    }),
  )

  it('is retried a few times at most while earlier work holds the close up', { tags: 'slow' }, async () => {
    let errors = 0
    await warningsOf(async ({ world, as, close }) => {
      as(4, (_, store) => store.singleton('stuck', () => sleep(60_000)).subscribe({ error() {} }))
      await world.sleep(100)
      as(4, (node, store) => {
        const delay = () => (errors++, Promise.resolve())
        store
          .withLock('a', () => NEVER)
          .pipe(retry({ delay }), takeUntil(node.closed))
          .subscribe()
      })
      await world.sleep(100)
      const closed = close(4)
      await world.sleep(4_010)
      expect(errors).toSatisfy((count: number) => count > 0 && count < 10)
      // From four fifths of the time until the releases, a refusal takes 50 ms.
      errors = 0
      await closed
    })
    expect(errors).toBeLessThan(10)
  })
})

it.each<[string, (store: raft.Store, work: () => Promise<unknown>) => PromiseLike<unknown>]>([
  ['a job', (store, work) => store.withLock('outer', work)],
  ['an update', (store, work) => store.update('key', work)],
])('an aborted withLock fails after a tenth of the time if %s waits for it', { tags: 'slow' }, (_, outer) =>
  run(async ({ world, as, close }) => {
    let inner: unknown
    as(4, (_, store) => {
      const work = async () => (inner = await outcomeOf(store.withLock('inner', () => NEVER)))
      void outcomeOf(outer(store, work))
    })
    await world.sleep(100)
    expect(await close(4)).toSatisfy((ms: number) => ms >= 500 && ms < 700)
    expect(inner).toBe('CLOSED')
  }),
)

it('an aborted withLock fails after four fifths of the time if a newer handler waits for it', () =>
  run(async ({ world, as, close }) => {
    as(4, (node, store) => {
      const refresh = outcomeOf(store.withLock('refresh', () => NEVER))
      rx.handle(node, Ask, () => refresh, { offer: true }).subscribe()
    })
    await world.sleep(100)
    const reply = as(1, (node) => outcomeOf(first(rx.request(node, rx.oneOf(), Ask, 0))))
    await world.sleep(100)
    expect(await close(4)).toSatisfy((ms: number) => ms >= 4_000 && ms < 4_200)
    expect(await reply).toMatchObject({ msg: 'CLOSED' })
  }))

it('a job that skips ten refused locks in turn ends within the close', { tags: 'slow' }, () =>
  run(async ({ world, as, close }) => {
    const outcomes: unknown[] = []
    as(4, (node, store) => {
      const job = async () => {
        for (let at = 0; at < 10; at++) outcomes.push(await outcomeOf(store.withLock(`${at}`, () => NEVER)))
      }
      store.singleton(`job of ${node.pid}`, job).pipe(takeUntil(node.closed)).subscribe()
    })
    await world.sleep(100)
    expect(await close(4)).toBeLessThan(4_500)
    expect(outcomes).toEqual(Array(10).fill('CLOSED'))
  }))

describe('a closing leader', () => {
  type Parts = Awaited<ReturnType<typeof setUp>>
  /** Makes the close of a node wait for a handler, which writes at its end. */
  function drainFor({ as }: Parts, pid: number, ms: number) {
    const handler = (store: raft.Store) => async () => {
      for (let at = 0; at < 10; at++)
        await first(store.put(`${pid}`, at)).then(() => sleep(ms / 10))
      return 'written'
    }
    as(pid, (node, store) =>
      rx.handle(node, Ask, handler(store), { until: node.closing }).subscribe(),
    )
    return as(4, (node) => first(rx.request(node, pid, Ask, 0)).then(({ msg }) => msg, codeOf))
  }
  function leadingJobs({ world, as }: Parts) {
    const events: { pid: number; type: string; atMs: number }[] = []
    for (const pid of members) {
      const job: Job = async ({ signal }) => {
        events.push({ pid, type: 'start', atMs: world.nowMs })
        await untilAborted(signal)
        await sleep(300)
        events.push({ pid, type: 'end', atMs: world.nowMs })
      }
      as(pid, (node, { replica }) =>
        raft.whileLeader(replica, job).pipe(takeUntil(node.closing)).subscribe(),
      )
    }
    return events
  }
  const statusAt = ({ as }: Parts, pid: number) => as(pid, (_, { replica }) => replica.status.value)

  it.each([[0], [0, 1], [0, 2]])(
    'hands over after its job, past other closing nodes (%#)', { tags: 'slow' },
    (...offsets) =>
      run(async (parts) => {
        const { world, close, leader } = parts
        const events = leadingJobs(parts)
        const closing = offsets.map((offset) => ((leader + offset - 1) % 3) + 1)
        const replies = closing.map((pid) => drainFor(parts, pid, 3_000))
        await world.sleep(100)
        const closed = Promise.all(closing.map((pid) => close(pid)))
        await world.sleep(1_000)
        expect(events.map(({ type }) => type)).toEqual(['start', 'end', 'start'])
        expect(closing).not.toContain(events[2]!.pid)
        expect(events[2]!.atMs - events[1]!.atMs).toBeLessThan(200)
        expect(await Promise.all(replies)).toEqual(closing.map(() => 'written'))
        await closed
      }),
  )

  it('tries each voter once if all close, and their writes succeed', () =>
    run(async (parts) => {
      leadingJobs(parts)
      const replies = members.map((pid) => drainFor(parts, pid, 3_000))
      await parts.world.sleep(100)
      const { term } = statusAt(parts, 1)
      const closed = Promise.all(members.map((pid) => parts.close(pid)))
      await parts.world.sleep(2_500)
      expect(statusAt(parts, 1).term - term).toSatisfy((count: number) => count > 0 && count <= 6)
      expect(await Promise.all(replies)).toEqual(members.map(() => 'written'))
      await closed
    }))

  it('keeps the lead while it drains if it has no such job', () =>
    run(async (parts) => {
      const reply = drainFor(parts, parts.leader, 2_000)
      await parts.world.sleep(100)
      const closed = parts.close(parts.leader)
      await parts.world.sleep(1_500)
      expect(statusAt(parts, parts.leader).role).toBe('leader')
      await Promise.all([reply, closed])
    }))
})
