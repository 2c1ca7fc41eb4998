/** How backlogs and other work divide a thread, on clocks that only work moves. */
import { NEVER, Observable } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { servicesOf } from '../../../../src/common/ports/node-services.ts'
import { threadShareOf } from '../../../../src/common/ports/facilities/thread-share.ts'
import * as rx from '../../../../src/index.ts'
import { ZMQ_TRAITS } from '../../../../src/node/transports/net/on-demand.ts'
import { connectStore, openStore } from '../../../../src/raft.ts'
import { Thread, openHosts, runThreads } from '../../../support/busy-hosts.ts'
import { memoryStorage, newDisk } from '../../../raft/replication/memory-storage.ts'
import { News, Numbers, Work, upTo } from '../../../services/flow/cluster.ts'
import { manualTime } from '../../../services/flow/manual-time.ts'

/** Starts a backlog that never ends, and counts its slices. */
function backlog(thread: Thread, slice: () => unknown = () => thread.work(5)) {
  const share = threadShareOf(thread.environment)
  const count = { slices: 0 }
  const run = () => {
    share.defer(run)
    count.slices++
    slice()
  }
  share.defer(run)
  return count
}

/** Returns the lengths of the turns during some time. */
function turnsOf(thread: Thread, ms = 5_000, threads = [thread]): number[] {
  const gaps = thread.timerGaps()
  runThreads(threads, ms)
  return gaps.slice(1).map(Math.round)
}

describe('the backlogs of a thread', () => {
  it.each([
    [0, 5],
    [5, 10],
    [20, 40],
    [100, 200],
    [300, 405],
    [600, 605],
  ])('turn %i ms of other work into turns of %i ms', (otherMs, turnMs) => {
    const thread = new Thread()
    thread.keepBusy(otherMs)
    backlog(thread)
    expect(Math.max(...turnsOf(thread))).toBe(turnMs)
  })

  it('share one budget equally, beyond a slice for each', () => {
    const thread = new Thread()
    thread.keepBusy(200)
    const counts = upTo(7).map(() => backlog(thread))
    expect(Math.max(...turnsOf(thread))).toBe(200 + 7 * 5 + 100)
    const slices = counts.map((count) => count.slices)
    expect(Math.max(...slices) - Math.min(...slices)).toBeLessThanOrEqual(1)
  })

  it('take neither each other nor their microtasks for other work', () => {
    const thread = new Thread()
    for (const _ of upTo(4)) {
      backlog(thread, () => thread.environment.microtask(() => thread.work(20)))
    }
    expect(new Set(turnsOf(thread))).toEqual(new Set([80]))
  })

  it('get no extra time while they have half of the thread', () => {
    const thread = new Thread()
    thread.keepBusy(20)
    backlog(thread, () => thread.work(30))
    expect(new Set(turnsOf(thread))).toEqual(new Set([50]))
  })

  it.each([
    [50, 104],
    [500, 502],
  ])('that cause %i ms of work after a query keep turns within %i ms', (ms, turnMs) => {
    const thread = new Thread()
    backlog(thread, () => {
      thread.after(1, () => thread.work(ms))
      thread.work(2)
    })
    expect(Math.max(...turnsOf(thread, 20_000))).toBeLessThanOrEqual(turnMs)
  })

  it.each([
    ['once per second', false, [2, 4, 8]],
    ['never beside a lease', true, [1, 1, 1]],
  ])('double their starts of unknown cost %s', (_, hasLimit, expected) => {
    const thread = new Thread()
    const share = threadShareOf(thread.environment)
    if (hasLimit) share.limitTurns(() => 150)
    const count = backlog(thread, () => (share.starts += 32))
    const perTurn: number[] = []
    thread.keepBusy(() => {
      perTurn.push(count.slices)
      count.slices = 0
      return 100
    })
    runThreads([thread], 3_000)
    expect([perTurn[8], perTurn[18], perTurn[28]]).toEqual(expected)
  })

  it('get extra time on a clock whose environment does not know the end of a task', () => {
    const thread = new Thread()
    Object.assign(thread.environment, { atTaskEnd: undefined })
    thread.keepBusy(100)
    backlog(thread)
    expect(turnsOf(thread).at(-1)).toBe(200)
  })

  it('go on after a slice has thrown in an extra cycle', () => {
    const thread = new Thread()
    thread.keepBusy(100)
    const count = backlog(thread, () => {
      thread.work(5)
      if (count.slices === 30) throw new Error('broken')
    })
    expect(() => turnsOf(thread)).toThrow('broken')
    expect(turnsOf(thread).at(-1)).toBe(200)
  })

  it('run as plain tasks in virtual time, even after a pause', () => {
    const time = manualTime()
    const share = threadShareOf(time.environment)
    const order: string[] = []
    share.defer(() => share.defer(() => order.push('second slice')))
    time.environment.scheduler.schedule(() => order.push('timer'))
    time.block(100)
    time.run()
    expect(order).toEqual(['timer', 'second slice'])
  })
})

type Flood = (from: rx.ClusterNode, to: rx.ClusterNode, work: (id: number) => number) => () => void
const IDS = upTo(700)
const call = (from: rx.ClusterNode, id: number) =>
  rx.request(from, rx.oneOf(), Work, id, { timeoutMs: 600_000 })
const FLOODS: Record<string, Flood> = {
  'an inbox': (from, to, work) => {
    to.inbox.subscribe(({ msg }) => work(msg as number))
    return () => IDS.forEach((msg) => from.outbox.next({ pid: to.pid, msg }))
  },
  'a handler': (from, to, work) => {
    rx.handle(to, Work, ({ msg }) => work(msg), { offer: true }).subscribe()
    return () => IDS.forEach((id) => call(from, id).subscribe())
  },
  'a caller': (from, to, work) => {
    rx.handle(from, Work, ({ msg }) => msg, { offer: true }).subscribe()
    return () => IDS.forEach((id) => call(to, id).subscribe(() => work(id)))
  },
  'a listener': (from, to, work) => {
    rx.listen(to, News, 'a').subscribe(({ msg }) => work(msg))
    return () => IDS.forEach((id) => rx.publishOne(from, News, 'a', id))
  },
  'a reader': (from, to, work) => {
    rx.serve(from, Numbers, () => IDS).subscribe()
    return () => rx.observe(to, from.pid, Numbers, 0).subscribe(work)
  },
}

/** Floods a busy node, and returns the most items that it has handled in one turn after the first. */
function mostPerTurn(flood: Flood, itemMs: number, otherMs: number, thread = new Thread(2)) {
  const { nodes, run } = openHosts([new Thread(1), thread])
  const handled: number[] = []
  const perTurn = [0]
  const send = flood(nodes[0]!, nodes[1]!, (id) => {
    handled.push(id)
    perTurn[0]!++
    return thread.work(itemMs)
  })
  for (const node of nodes) rx.synced(node).subscribe()
  run(500)
  thread.keepBusy(() => {
    perTurn.unshift(0)
    return otherMs
  })
  send()
  for (let second = 0; second < 200 && handled.length < IDS.length; second++) run(1_000)
  expect(handled).toEqual(IDS)
  return Math.max(...perTurn.filter((count) => count > 0).slice(0, -1))
}

describe('beside turns of 100 ms', () => {
  it.each(Object.entries(FLOODS))('%s gets half of the thread, and keeps the order', (_, flood) => {
    const items = mostPerTurn(flood, 2, 100)
    expect(items).toBeGreaterThanOrEqual(48)
    expect(items).toBeLessThanOrEqual(56)
  })

  it('a handler that blocks for 10 ms runs ten times in one turn', () => {
    expect(mostPerTurn(FLOODS['a handler']!, 10, 100)).toBeGreaterThanOrEqual(10)
  })

  it('handlers that work in a microtask start at least 85 times in one turn', () => {
    const thread = new Thread(2)
    const flood: Flood = (from, to, work) => {
      const later = ({ msg }: { msg: number }) =>
        new Observable<number>((subscriber) =>
          thread.environment.microtask(() => {
            subscriber.next(work(msg))
            subscriber.complete()
          }),
        )
      rx.handle(to, Work, later, { offer: true }).subscribe()
      return () => IDS.forEach((id) => call(from, id).subscribe())
    }
    expect(mostPerTurn(flood, 2, 100, thread)).toBeGreaterThanOrEqual(85)
  })
})

it.each(['an inbox', 'a handler'])(
  '%s gets a tenth of a turn that is too long to share',
  (name) => {
    const items = mostPerTurn(FLOODS[name]!, 2, 600)
    expect(items).toBeGreaterThanOrEqual(25)
    expect(items).toBeLessThanOrEqual(35)
  },
)

it('a busy caller gets twice its 32 cheap replies per turn at once, and twice that after a second', () => {
  expect(mostPerTurn(FLOODS['a caller']!, 0, 50)).toBe(64)
  expect(mostPerTurn(FLOODS['a caller']!, 0, 200)).toBe(128)
})

it('a handler gets a tenth of the very first long turn', () => {
  const thread = new Thread(2)
  const { nodes, run } = openHosts([new Thread(1), thread])
  const timesMs: number[] = []
  const send = FLOODS['a handler']!(nodes[0]!, nodes[1]!, () => timesMs.push(thread.work(2)))
  rx.synced(nodes[0]!).subscribe()
  run(500)
  send()
  run(20)
  const sinceMs = thread.nowMs
  thread.keepBusy(400)
  run(600)
  const inTurn = timesMs.filter((ms) => ms > sinceMs + 400 && ms < sinceMs + 800)
  expect(inTurn.length).toBeGreaterThanOrEqual(20)
})

it(
  'a store and its leases keep turns short for as long as they last',
  { tags: 'slow' },
  async () => {
    const threads = [new Thread(1), new Thread(2)]
    const { nodes, run } = openHosts(threads)
    const optionsOf = (index: number) => {
      const { scheduler, random } = threads[index]!.environment
      return { group: 'jobs', members: [1], scheduler, random }
    }
    const storage = memoryStorage(newDisk(1))
    const member = openStore(nodes[0]!, { ...optionsOf(0), storage })
    const client = connectStore(nodes[1]!, optionsOf(1))
    for (const thread of threads) {
      thread.keepBusy(100)
      backlog(thread)
    }
    const gaps = threads.map((thread) => thread.timerGaps())
    const turns = async () => {
      // The store needs real microtasks.
      for (const _ of upTo(100)) {
        run(50)
        await new Promise(setImmediate)
      }
      return gaps.map((ofThread) => Math.round(ofThread.at(-1)!))
    }
    expect(await turns()).toEqual([170, 200])
    const job = client.withLock('job', () => NEVER).subscribe()
    expect(await turns()).toEqual([155, 155])
    const shortJob = client.withLock('short', () => NEVER, { ttlMs: 4_000 }).subscribe()
    expect(await turns()).toEqual([125, 125])
    shortJob.unsubscribe()
    expect(await turns()).toEqual([155, 155])
    job.unsubscribe()
    expect(await turns()).toEqual([170, 200])
    void client.close()
    void member.close()
    expect(await turns()).toEqual([200, 200])
  },
)

it('a node on hardened ZeroMQ keeps its turns half as long', () => {
  const thread = new Thread()
  const { nodes } = openHosts([thread], (config, pid, options) => {
    const transport = { ...options.transport, traits: ZMQ_TRAITS }
    return rx.openNode(config, pid, { ...options, hardened: true, transport } as never)
  })
  servicesOf(nodes[0]!)!.thread!.limitTurns(() => 160)
  thread.keepBusy(60)
  backlog(thread)
  expect(turnsOf(thread).at(-1)).toBe(80)
})

describe('maxTurnMs', () => {
  /** Opens one node with each of these options, on a thread with a backlog and turns of 80 ms. */
  function busyNodes(...allOptions: rx.LimitOptions[]) {
    const thread = new Thread()
    const { nodes } = openHosts(
      allOptions.map(() => thread),
      (config, pid, options) => rx.openNode(config, pid, { ...options, ...allOptions[pid - 1] }),
    )
    thread.keepBusy(80)
    backlog(thread)
    return { nodes, turnMs: () => turnsOf(thread).at(-1) }
  }

  it.each([
    [undefined, 160],
    [1_000, 160],
    [120, 120],
    [80, 85],
    [1, 85],
  ])('of %s gives turns of %i ms', (maxTurnMs, turnMs) => {
    expect(busyNodes({ maxTurnMs }).turnMs()).toBe(turnMs)
  })

  it('is the lowest among the open nodes of a thread', () => {
    const { nodes, turnMs } = busyNodes({ maxTurnMs: 100 }, { maxTurnMs: 100 }, { maxTurnMs: 120 })
    const afterEachClose = nodes.map((node) => {
      void node.close()
      return turnMs()
    })
    expect(afterEachClose).toEqual([100, 120, 160])
  })

  it.each([0, 0.5, Infinity, '80'])('refuses %s', (maxTurnMs) => {
    expect(() => busyNodes({ maxTurnMs } as never)).toThrow('maxTurnMs: expected an integer from 1')
  })
})

it('a burst that arrives in each long turn is done in that turn', () => {
  const thread = new Thread()
  const share = threadShareOf(thread.environment)
  const leftAtArrival: number[] = []
  let left = 0
  const slice = () => {
    thread.work(5)
    if (--left > 0) share.defer(slice)
  }
  const arrive = () => {
    thread.after(1, arrive)
    thread.work(100)
    leftAtArrival.push(left)
    if (left === 0) share.defer(slice)
    left += 4
  }
  thread.after(1, arrive)
  runThreads([thread], 3_000)
  expect(leftAtArrival.slice(-5)).toEqual([0, 0, 0, 0, 0])
})

it('an inbox that takes its messages at once is not other work', () => {
  const [sender, thread] = [new Thread(1), new Thread(2)]
  const { nodes } = openHosts([sender, thread])
  nodes[1]!.inbox.subscribe(() => thread.work(30))
  for (const msg of upTo(10)) sender.after(100 * msg, () => nodes[0]!.outbox.next({ pid: 2, msg }))
  backlog(thread)
  expect(Math.max(...turnsOf(thread, 1_000, [sender, thread]))).toBe(35)
})

it('the starts of handlers that only wait double in each turn, despite extra cycles', () => {
  const flood: Flood = (from, to, work) => {
    const waiting = ({ msg }: { msg: number }) => new Observable<number>(() => void work(msg))
    rx.serve(to, Numbers, waiting as never).subscribe()
    return () =>
      IDS.forEach((id) => rx.observe(from, to.pid, Numbers, id).subscribe({ error: () => {} }))
  }
  expect(mostPerTurn(flood, 0, 100)).toBeGreaterThanOrEqual(256)
})
