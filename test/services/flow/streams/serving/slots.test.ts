/** The queue for permits at a full provider, and the slots of calls whose callers have left. */
import { Subscription } from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { Association } from '../../../../../src/services/flow/association/association.ts'
import { MESSAGE } from '../../../../../src/services/flow/association/packet.ts'
import { AbandonedCalls } from '../../../../../src/services/flow/streams/serving/abandoned-calls.ts'
import type { ServedStream } from '../../../../../src/services/flow/streams/serving/served-stream.ts'
import { serviceId } from '../../../../../src/services/flow/streams/shared/service-id.ts'
import type { Service } from '../../../../../src/services/flow/streams/serving/service.ts'
import * as slotting from '../../../../../src/services/flow/streams/serving/slots.ts'
import { manualTime, upTo } from '../../manual-time.ts'

const { ABANDONED_ADVICE, PermitQueue, describeHolders, freeSlot, takeSlot } = slotting

describe('a PermitQueue', () => {
  function full(concurrency: number) {
    const time = manualTime()
    const slots: slotting.CallSlots = { concurrency, running: concurrency }
    const permitQueue = (slots.permitQueue = new PermitQueue('work', slots, time.environment.scheduler))
    const sent: string[] = []
    const caller = (name: string) =>
      ({
        isEnded: false,
        send: ([type, service, count]: unknown[]) => {
          expect([type, service]).toEqual([MESSAGE.turn, 'work'])
          sent.push(`${name}${count}`)
        },
      }) as unknown as Association
    const permits = () => sent.splice(0).join(' ')
    const free = (count = 1) => (upTo(count).forEach(() => freeSlot(slots)), permits())
    return { time, slots, permitQueue, permits, free, a: caller('a'), b: caller('b') }
  }

  it('gives each free slot to the next caller in rotation', () => {
    const { permitQueue, free, a, b } = full(9)
    permitQueue.wait(a, 2)
    permitQueue.wait(b, 1)
    permitQueue.wait(a, 1)
    expect([free(), free(), free(3), permitQueue.unaccounted]).toEqual(['a1', 'b1', 'a1 a1', 0])
  })

  it('gives a permit that is passed to the next caller', () => {
    const { permitQueue, permits, free, a, b } = full(1)
    permitQueue.wait(a, 1)
    permitQueue.wait(b, 1)
    free()
    permitQueue.pass(a, 1)
    expect([permits(), permitQueue.has(a), permitQueue.has(b)]).toEqual(['b1', false, true])
  })

  it('dismisses a caller a second after its first unused permit, with the permits that it waits for', () => {
    const { time, permitQueue, permits, free, a, b } = full(2)
    permitQueue.wait(a, 5)
    free()
    time.run(500)
    free()
    permitQueue.wait(b, 1)
    time.run(499)
    expect(permits()).toBe('')
    time.run(1)
    expect([permits(), permitQueue.has(a)]).toEqual(['a3 b1', false])
  })

  it('lets one call take a reserved slot, and then serves the overtaken caller first', () => {
    const { slots, permitQueue, free, a, b } = full(1)
    permitQueue.wait(a, 2)
    permitQueue.wait(b, 1)
    expect([takeSlot(slots), free()]).toEqual([false, 'a1'])
    expect([takeSlot(slots), takeSlot(slots, a), free()]).toEqual([true, false, 'a1'])
    expect([takeSlot(slots), takeSlot(slots, a), free()]).toEqual([false, true, 'b1'])
    expect(takeSlot(slots)).toBe(true)
  })

  it('releases all callers and timers when it closes', () => {
    const { time, permitQueue, permits, free, a, b } = full(1)
    permitQueue.wait(a, 1)
    permitQueue.wait(b, 2)
    free()
    permitQueue.close()
    expect([permits(), permitQueue.has(a), permitQueue.has(b), time.tasks.size]).toEqual(['b2', false, false, 0])
  })

  it('shows the permits of callers that have ended', () => {
    const { permitQueue, free, a, b } = full(1)
    permitQueue.wait(a, 3)
    permitQueue.wait(b, 4)
    free()
    Object.assign(a, { isEnded: true })
    expect(permitQueue.unaccounted).toBe(3)
  })
})

it('slots report each release', () => {
  const events: string[] = []
  const slots = {
    concurrency: 1,
    running: 0,
    onFreed: () => events.push('freed'),
  }
  expect([takeSlot(slots), takeSlot(slots), slots.running]).toEqual([true, false, 1])
  freeSlot(slots)
  expect([events, slots.running]).toEqual([['freed'], 0])
})

it.each([
  [{}, ''],
  [
    { abandoned: 1 },
    `, and 1 handler is still running for a caller that gave up: ${ABANDONED_ADVICE}`,
  ],
  [
    { abandoned: 2 },
    `, and 2 handlers are still running for callers that gave up: ${ABANDONED_ADVICE}`,
  ],
])('a refusal names the holders %j', (holders, text) => {
  expect(describeHolders({ concurrency: 3, running: 3, ...holders })).toBe(text)
})

describe('an abandoned call', () => {
  function setUp(options: Partial<slotting.CallSlots>) {
    const time = manualTime()
    const events: string[] = []
    const slots = { concurrency: 4, running: 0, ...options }
    const owner = new Subscription()
    const environment = { ...time.environment, warn: (text: string) => void events.push(text) }
    const service = { id: serviceId('stream', 'ticks'), slots } as Service
    const calls = new AbandonedCalls(service, owner, { pid: 7, environment })
    const add = () => calls.add({ stopWaiting: () => void events.push('freed') } as ServedStream)
    return { time, events, slots, owner, add }
  }

  it('causes one warning after 10 s, which counts those that still run', () => {
    const { time, events, add } = setUp({})
    upTo(3).map(add)[0]?.()
    time.run(9_999)
    expect([events, time.tasks.size]).toEqual([[], 2])
    time.run(1)
    add()
    expect(events).toEqual([
      'a handler of stream "ticks" on node 7 is still running 10 s after its caller left, and such ' +
        `handlers hold 2 of its 4 slots: ${ABANDONED_ADVICE}`,
    ])
    expect(time.tasks.size).toBe(0)
  })

  it('needs no timer without a concurrency', () => {
    const { time, slots, add } = setUp({ concurrency: Infinity })
    add()
    expect([time.tasks.size, slots.abandoned]).toEqual([0, 1])
  })

  it('frees its slot at once with abandonAfterMs: 0', () => {
    const { events, slots, add } = setUp({ abandonAfterMs: 0 })
    expect([add(), events, slots.abandoned]).toEqual([undefined, ['freed'], undefined])
  })

  it('frees its slot after abandonAfterMs, unless its service has ended', () => {
    const { time, events, owner, add } = setUp({ abandonAfterMs: 300 })
    add()
    time.run(299)
    add()
    expect(events).toEqual([])
    time.run(1)
    owner.unsubscribe()
    expect([events, time.tasks.size]).toEqual([['freed'], 0])
  })
})
