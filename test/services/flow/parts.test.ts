/** Inner parts of streams and topics: what they keep in memory, and plain models of them. */
import fc from 'fast-check'
import { NEVER, type SchedulerLike, Subject, Subscription, VirtualTimeScheduler } from 'rxjs'
import { expect, it, vi } from 'vitest'
import { type Bytes, CellCodec, CellQueue, splitCells } from '../../../src/services/flow/association/cells.ts'
import { Deadlines } from '../../../src/common/runtime/deadlines.ts'
import { FirstMessages } from '../../../src/services/flow/topics/first-messages.ts'
import { observe, serve } from '../../../src/index.ts'
import { DEFAULT_LIMITS } from '../../../src/common/model/limits.ts'
import { Anything, cluster, upTo } from './cluster.ts'

const codec = new CellCodec(DEFAULT_LIMITS)
const valuesOf = (cells: Bytes) => splitCells(cells)!.map((cell) => codec.decode(cell))

it('a queue returns shared and copied cells in order, in runs that fit', { tags: 'slow' }, () => {
  const length = fc.oneof(fc.nat(40), fc.nat(9_000), fc.constant(40_000))
  const step = fc.record({ how: fc.constantFrom('share', 'push', 'skip', 'take'), length })
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const [queue, model] = [new CellQueue(), [] as string[]]
    const take = (count: number, bytes: number) => {
      const run = queue.shiftRun({ count, bytes })
      expect(valuesOf(run)).toEqual(model.splice(0, run.count))
      expect(run.count).toBeLessThanOrEqual(count)
      expect(splitCells(run)!.at(-1)!.start - run.start).toBeLessThanOrEqual(bytes)
    }
    for (const [at, { how, length: size }] of steps.entries()) {
      const text = `${at}`.padEnd(size, 'x')
      if (how === 'skip') codec.encode(text)
      else if (how !== 'take') {
        queue[how](codec.encode(text))
        model.push(text)
      } else if (model.length > 0) take(1 + (at % 5), size)
      expect(queue.length).toBe(model.length)
    }
    while (model.length > 0) take(100, 65_536)
    expect(queue.bytes).toBe(0)
  })
  fc.assert(property, { seed: 1, numRuns: 100 })
})

it('a queue that gets few of the encoded cells does not keep their memory alive', () => {
  const queue = new CellQueue()
  for (let at = 0; at < 1_000; at++) {
    queue.share(codec.encode(at))
    codec.encode('x'.repeat(8_000))
  }
  const buffers = new Set<ArrayBufferLike>()
  while (queue.length > 0) buffers.add(queue.shift().memory.buffer)
  expect([...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(200_000)
})

it('streams that wait for their turn copy their values, so that each does not keep a slab', () =>
  cluster((on, world) => {
    const values = new Subject<string>()
    on(2, (node) => serve(node, Anything, () => values))
    const seen = upTo(500).map(() => on(1, (node) => observe(node, 2, Anything, 0), 0))
    world.run(1_000)
    const share = vi.spyOn(CellQueue.prototype, 'share')
    world.as(2, () => values.next('x'.repeat(1_000)))
    const uncopied = share.mock.calls.length
    share.mockRestore()
    expect(uncopied).toBeGreaterThan(0)
    expect(uncopied).toBeLessThan(10)
    world.run(1_000)
    expect(seen.every((one) => one.values.length === 1)).toBe(true)
  }))

it('a node that has not published remembers its peers, and forgets the former ones', () => {
  const peers = new Map([[1, {}]])
  const mesh = { peers, listen: () => ({ link: () => undefined }), limits: DEFAULT_LIMITS, environment: { scheduler: new VirtualTimeScheduler() } }
  const resent: number[] = []
  const send = (_: unknown, to?: { pid: number }) => to !== undefined && resent.push(to.pid) > 0
  const first = new FirstMessages(mesh as never, { synced: () => NEVER } as never, { send, onLookupEnded: () => {} } as never, {} as never)
  const load = (pid: number) => first.loaded({ pid } as never)
  load(1)
  for (let pid = 2; pid <= 100; pid++) {
    peers.set(pid, {}).delete(pid === 2 ? 0 : pid - 1)
    load(pid)
  }
  first.findListeners()
  first.keep({ topic: 'news', cell: codec.encode(1) } as never)
  // Only a peer whose records were unknown when the message left may have missed it.
  for (const pid of [1, 100, 2, 50]) load(pid)
  expect(resent).toEqual([2, 50])
  first.close()
})

it('each deadline that is not cancelled fires once, at its time', () => {
  const delayMs = fc.constantFrom(0, 1, 30, 50, 50, 50, 400, Infinity)
  const call = fc.record({ startMs: fc.nat(200), delayMs, endsMs: fc.option(fc.nat(100)) })
  const property = fc.property(fc.array(call, { maxLength: 30, size: 'max' }), (calls) => {
    const scheduler = new VirtualTimeScheduler()
    const deadlines = new Deadlines(scheduler)
    const fired = calls.map(() => [] as number[])
    for (const [at, { startMs, delayMs: ms, endsMs }] of calls.entries()) {
      scheduler.schedule(() => {
        const deadline = deadlines.after(scheduler, ms, () => fired[at]!.push(scheduler.now()))
        if (endsMs !== null) scheduler.schedule(() => deadline.unsubscribe(), endsMs + 0.5)
      }, startMs)
    }
    scheduler.flush()
    const expected = calls.map(({ startMs, delayMs: ms, endsMs }) =>
      ms < (endsMs ?? Infinity) + 0.5 ? [startMs + ms] : [],
    )
    expect(fired).toEqual(expected)
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
})

it('calls that end in time share one timer, which closing cancels', () => {
  const scheduler = new VirtualTimeScheduler()
  const deadlines = new Deadlines(scheduler)
  for (let at = 0; at < 100; at++) deadlines.after(scheduler, 5_000, () => undefined).unsubscribe()
  expect(scheduler.actions).toHaveLength(1)
  deadlines.close()
  expect(scheduler.actions).toHaveLength(0)
})

it('calls that follow each other share one timer too', () => {
  const scheduler = new VirtualTimeScheduler()
  const schedule = vi.spyOn(scheduler, 'schedule')
  const deadlines = new Deadlines(scheduler)
  for (; scheduler.frame < 100; scheduler.frame++)
    deadlines.after(scheduler, 5_000, () => undefined).unsubscribe()
  expect(schedule).toHaveBeenCalledOnce()
})

it('a late timer ends all the calls that are overdue, and waits again for the others', () => {
  const timers: { work: () => void; delayMs: number }[] = []
  const schedule = (work: () => void, delayMs: number) => (timers.push({ work, delayMs }), new Subscription())
  let nowMs = 0
  const scheduler = { now: () => nowMs, schedule } as SchedulerLike
  const [deadlines, fired] = [new Deadlines(scheduler), [] as number[]]
  for (const startMs of [0, 10, 20, 90]) {
    nowMs = startMs
    deadlines.after(scheduler, 100, () => fired.push(startMs))
  }
  nowMs = 150
  timers[0]!.work()
  expect([fired, timers.map(({ delayMs }) => delayMs)]).toEqual([[0, 10, 20], [100, 40]])
})

it('a deadline that throws does not cancel the later ones', () => {
  const timers: (() => void)[] = []
  const schedule = (work: () => void) => (timers.push(work), new Subscription())
  const scheduler = { now: () => 0, schedule } as SchedulerLike
  const deadlines = new Deadlines(scheduler)
  const later = vi.fn()
  deadlines.after(scheduler, 1, () => JSON.parse('{'))
  deadlines.after(scheduler, 1, later)
  expect(timers[0]).toThrow(SyntaxError)
  timers[1]!()
  expect(later).toHaveBeenCalledOnce()
})
