/** `fake`: its calls, its callbacks, and the faults on both. */
import { EventEmitter } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import {
  type AsyncWorld,
  type TraceEvent,
  fake,
  parseFault,
  renderFault,
  simulateAsync,
} from '../../../../src/testing.ts'

const db = fake('db', () => new Map<string, unknown>())
const run = <T>(body: (world: AsyncWorld) => Promise<T>, seed = 1) =>
  simulateAsync({ peers: 2, seed }, body)
const outcomeOf = (call: Promise<unknown>) => call.then(() => 'answered', (error) => error.code)

describe('a call', () => {
  it('waits for a seeded time before and after its effect, and is an event', async () => {
    const timesOf = (seed: number) =>
      run(async (world) => {
        const events: TraceEvent[] = []
        world.trace.subscribe((event) => event.type === 'call' && events.push(event))
        await world.as(2, () => db.has('a'))
        expect(events).toMatchObject([{ pid: 2, name: 'db.has', args: ['a'], result: false }])
        return [events[0]!.atMs, world.nowMs - events[0]!.atMs]
      }, seed)
    const times = await Promise.all([1, 1, 2, 3, 4, 5, 6].map(timesOf))
    expect(times[0]).toEqual(times[1])
    expect(new Set(times.map(String)).size).toBeGreaterThan(3)
    expect(times.flat().filter((ms) => ms < 1 || ms > 10)).toEqual([])
  })

  it('has a new object in each run, and none outside', async () => {
    const sizeAfterSet = (key: string) => run(async (world) => (await db.set(key, 1), await world.sleep(1), db.size))
    expect([await sizeAfterSet('a'), await sizeAfterSet('b')]).toEqual([1, 1])
    expect(() => db.get('a')).toThrow('"db" exists only during a run')
  })

  it('copies its arguments and its result, and passes on an error', () =>
    run((world) =>
      world.as(1, async () => {
        const row = { tags: ['a'], at: new Date(5), ids: new Set([1]) }
        const setting = db.set('row', row)
        row.tags.push('changed in flight')
        await setting
        ;((await db.get('row')) as typeof row).tags.push('changed in the answer')
        expect(await db.get('row')).toEqual({ ...row, tags: ['a'] })
        const api = fake('api', { users: { find: () => JSON.parse('{') } })
        await expect(api.users.find()).rejects.toThrow(SyntaxError)
      }),
    ))

  it.each([
    ['fail next call db.set from 1', 'ECONNRESET', false],
    ['lose next answer db.set', 'ECONNRESET', true],
    ['fail 100% of calls db', 'ECONNRESET', false],
    ['delay next call db.set 5000ms', 'waiting', false],
    ['delay next answer db.set to 1 5000ms', 'waiting', true],
    ['crash before next call db.set', 'waiting', false],
    ['crash before next answer db.set', 'waiting', true],
    ['pause before next answer db.set', 'waiting', true],
    ['pause for 50ms before next answer db.set', 'answered', true],
  ])('under "%s" ends as %s, with an effect: %s', (fault, outcome, hasEffect) =>
    run(async (world) => {
      expect(parseFault(fault).map(renderFault)).toEqual([fault])
      world.inject(fault)
      const call = world.as(1, () => outcomeOf(db.set('a', 1)))
      expect(await Promise.race([call, sleep(1_000, 'waiting')])).toBe(outcome)
      expect(await db.has('a')).toBe(hasEffect)
    }),
  )

  it.each([
    ['api.get', ['ECONNRESET', 'answered', 'answered']],
    ['api', ['ECONNRESET', 'ECONNRESET', 'answered']],
  ])('is hit by a fault on %s only under that whole name', (name, outcomes) =>
    run(async (world) => {
      const [api, api2] = ['api', 'api2'].map((one) => fake(one, { get: () => 1, getAll: () => [1] }))
      world.inject(`fail 100% of calls ${name}`)
      const calls = world.as(1, () => [api!.get(), api!.getAll(), api2!.get()].map(outcomeOf))
      expect(await Promise.all(calls)).toEqual(outcomes)
    }),
  )

  it('fails with the error of the option, at the line of the call', async () => {
    const api = fake('api', { get() {} }, { error: () => new RangeError('503') })
    const failing = run(async (world) => {
      world.inject('fail 2nd call api.get')
      void world.as(1, async () => (await api.get(), await api.get()))
      await sleep(100)
    })
    await expect(failing).rejects.toThrow(/in process 1: RangeError: 503 \(fakes\.test\.ts:\d+\)/)
  })

  it.each([
    ['fail next call db.gte', 'there was no such call; check its name, process and time'],
    ['lose next call db.get', 'only an answer can be lost'],
    ['delay next answer db.get', 'a duration is required'],
    ['fail next call db.get from 7', 'there is no node 7'],
  ])('refuses "%s"', (fault, text) =>
    expect(run((world) => (world.inject(fault), world.as(1, () => db.get('a'))))).rejects.toThrow(text),
  )
})

describe('a callback', () => {
  it('runs in order as its process, waits for a pause, and ends with a crash', () =>
    run(async (world) => {
      const emitter = new EventEmitter()
      const bus = fake('bus', emitter)
      const done: number[] = []
      world.as(2, () => bus.on('job', async (job) => done.push(await sleep(50, job))))
      const emit = async (...jobs: number[]) => {
        for (const job of jobs) void bus.emit('job', job)
        await sleep(200)
      }
      await emit(1, 2, 3, 4, 5)
      world.pause(2)
      await emit(6)
      expect(done).toEqual([1, 2, 3, 4, 5])
      world.resume(2)
      await sleep(100)
      await world.as(1, () => bus.emit('job', 7))
      await sleep(20)
      world.crash(2)
      await emit(8)
      expect(done).toEqual([1, 2, 3, 4, 5, 6])
      expect(emitter.listenerCount('job')).toBe(0)
    }))

  it('can be removed, and runs once if it says so', () =>
    run(async (world) => {
      const bus = fake('bus', new EventEmitter())
      const heard: string[] = []
      const removed = () => heard.push('removed')
      world.as(1, () => bus.on('a', removed).once('a', () => heard.push('once')).off('a', removed))
      await world.as(2, () => Promise.all([bus.emit('a'), bus.emit('a')]))
      await sleep(50)
      expect(heard).toEqual(['once'])
    }))

  it('returns its result at once to the method that got it', () =>
    run(async (world) => {
      const list = fake('list', [1, 2, 3])
      expect(await world.as(1, () => list.filter((one) => one > 1))).toEqual([2, 3])
    }))

  it('rejects when its process crashes, so that a transaction gives up its lock', () =>
    run(async (world) => {
      const log: string[] = []
      let last: Promise<unknown> = Promise.resolve()
      const sql = fake('sql', {
        transaction: (work: (tx: { write(text: string): unknown }) => Promise<unknown>) =>
          (last = last
            .then(() => work({ write: (text) => log.push(text) }))
            .then(() => log.push('commit'), () => log.push('rollback'))),
      })
      const write = (pid: number) =>
        world.as(pid, () => sql.transaction(async (tx) => (await tx.write(`of ${pid}`), sleep(500))))
      void write(1)
      await sleep(100)
      const second = write(2)
      await sleep(100)
      world.crash(1)
      await second
      expect(log).toEqual(['of 1', 'rollback', 'of 2', 'commit'])
    }))

  it('gives the fake its own message back', () =>
    run(async (world) => {
      const message = { id: 1, ack() {} }
      const queue = fake('queue', { take: () => message, isOwn: (one: object) => one === message })
      expect(await world.as(1, async () => queue.isOwn(await queue.take()))).toBe(true)
    }))

  it('fails the run with an error that the fake ignores', async () => {
    const failing = run(async (world) => {
      const bus = fake('bus', new EventEmitter())
      world.as(2, () => bus.on('job', () => JSON.parse('{')))
      await bus.emit('job')
      await sleep(50)
    })
    await expect(failing).rejects.toThrow('in process 2: SyntaxError')
  })
})

it('keeps the timers of a fake running after the crash of the process that created it', () =>
  run(async (world) => {
    const clock = fake('clock', () => {
      let ticks = 0
      setInterval(() => ticks++, 100)
      return { ticks: () => ticks }
    })
    await world.as(1, () => clock.ticks())
    world.crash(1)
    await sleep(500)
    expect(await clock.ticks()).toBe(5)
  }))

it.each<[string, () => unknown]>([
  ['name: expected one word', () => fake('my db', {})],
  ['target: expected an object with methods', () => fake('db', Promise.resolve({}))],
  ['did you mean latencyMs?', () => fake('db', {}, { latency: 5 } as never)],
  ['faults: expected a list of fail, lose', () => fake('db', {}, { faults: ['drop'] as never })],
])('says: %s', (text, wrap) => expect(wrap).toThrow(text))
