/** The batches in which the subscribers of a presence get its changes. */
import { expect, it } from 'vitest'
import type { DirectoryRecord } from '../../../../src/services/flow/directory/record.ts'
import { TimeSlicer } from '../../../../src/services/flow/time-slicer.ts'
import { PresenceSubscribers, type PresenceSubscriber } from '../../../../src/services/flow/presence/presence-subscribers.ts'
import { manualTime } from '../manual-time.ts'

/** A record is a name here. A change is `before>after`. */
function setUp(isSliced = true) {
  const time = manualTime()
  const log: string[] = []
  const records = new Set<string>()
  const slicer = new TimeSlicer(time.environment)
  const host = { slicer, onDelivered: (owner: number) => void log.push(`all have ${owner}`) }
  const subscribers = new PresenceSubscribers(host, records as unknown as Set<DirectoryRecord>, isSliced)
  const add = (name: string) => {
    const show = (text: string) => () => {
      slicer.isOver ||= subscriber.isStuck
      if (subscriber.isStuck) return false
      time.block(subscriber.workMs)
      return log.push(`${name}: ${text}`) > 0
    }
    const subscriber = {
      isStuck: false,
      workMs: 0,
      showState: (all) => show(`[${all.join()}]`),
      showChanges: (all) =>
        show(all.map(({ before, after }) => `${before ?? ''}>${after ?? ''}`).join()),
    } as PresenceSubscriber & { isStuck: boolean; workMs: number }
    subscribers.add(subscriber)
    return subscriber
  }
  const change = (text: string, owner = 2) => {
    const [before, after] = text.split('>').map((name) => name || undefined)
    records.delete(before!)
    if (after !== undefined) records.add(after)
    subscribers.push(owner, { before, after } as never)
  }
  /** Begins a batch, which the subscriber holds up until the result is called. */
  const stickAt = (subscriber: { isStuck: boolean }) => {
    subscriber.isStuck = true
    subscribers.flush()
    return () => ((subscriber.isStuck = false), time.run())
  }
  return { time, subscribers, add, change, stickAt, take: () => log.splice(0) }
}

it('shows the state at once, and the changes of a flush together', () => {
  const { subscribers, add, change, take } = setUp()
  expect(subscribers.isEmpty).toBe(true)
  const [a, b] = [add('a'), add('b')]
  change('>x')
  change('x>y', 3)
  expect(take()).toEqual(['a: []', 'b: []'])
  subscribers.flush()
  expect(take()).toEqual(['a: >x,x>y', 'b: >x,x>y', 'all have 2', 'all have 3'])
  subscribers.delete(a)
  change('y>', 3)
  subscribers.flush()
  expect([take(), subscribers.isEmpty]).toEqual([['b: y>', 'all have 3'], false])
  subscribers.delete(b)
  expect(subscribers.isEmpty).toBe(true)
})

it('shows a newcomer only the changes that its state has not included', () => {
  const { subscribers, add, change, take } = setUp()
  add('a')
  change('>x')
  add('b')
  change('>y')
  add('c')
  subscribers.flush()
  expect(take()).toEqual(['a: []', 'b: [x]', 'c: [x,y]', 'a: >x,>y', 'b: >y', 'all have 2'])
})

it('greets newcomers within a batch, except those that have left', () => {
  const { subscribers, add, change, stickAt, take } = setUp()
  const [a, b] = [add('a'), add('b')]
  change('>x')
  const resume = stickAt(a)
  subscribers.delete(add('gone'))
  const c = add('c')
  resume()
  expect(take().slice(2)).toEqual(['a: >x', 'c: [x]', 'b: >x', 'all have 2'])
  change('>y')
  stickAt(a)
  add('d')
  for (const subscriber of [a, b, c]) subscribers.delete(subscriber)
  expect(subscribers.isEmpty).toBe(false)
})

it('reports an owner only when no later change of it waits', () => {
  const { subscribers, add, change, stickAt, take } = setUp()
  const a = add('a')
  change('>x')
  change('>y', 3)
  const resume = stickAt(a)
  change('x>')
  subscribers.flush()
  resume()
  expect(take().slice(1)).toEqual(['a: >x,>y', 'all have 3', 'a: x>', 'all have 2'])
})

it.each([
  [150, 'a: x>x1,>y,x1>x2,y>,>z,x2>x3,z>z1'],
  [151, 'a: x>x3,>z1'],
])('after a batch of %i ms, shows %s', (ms, expected) => {
  const { time, subscribers, add, change, stickAt, take } = setUp()
  const a = add('a')
  change('>x')
  const resume = stickAt(a)
  time.block(ms)
  for (const text of ['x>x1', '>y', 'x1>x2', 'y>', '>z', 'x2>x3', 'z>z1']) change(text)
  subscribers.flush()
  resume()
  change('x3>x4')
  change('x4>')
  subscribers.flush()
  expect(
    take()
      .filter((line) => line.startsWith('a:'))
      .slice(2),
  ).toEqual([expected, 'a: x3>x4,x4>'])
})

it('merges no change into one that a newcomer has seen', () => {
  const { time, subscribers, add, change, stickAt, take } = setUp()
  const [a, b] = [add('a'), add('b')]
  change('>x')
  const resume = stickAt(a)
  time.block(200)
  change('x>x1')
  add('c')
  b.isStuck = true
  a.isStuck = false
  time.step()
  time.step()
  expect(take().slice(2)).toEqual(['a: >x', 'c: [x1]'])
  change('x1>x2')
  subscribers.flush()
  b.isStuck = false
  resume()
  expect(take()).toEqual(['b: >x', 'a: x>x1,x1>x2', 'b: x>x1,x1>x2', 'c: x1>x2', 'all have 2'])
})

it.each([true, false])(
  'with slow subscribers, leaves the rest to later turns if it is time-sliced: %s',
  (isSliced) => {
    const { time, subscribers, add, change, take } = setUp(isSliced)
    for (const name of 'abcdefghijklmnopqrstuvwxyz'.repeat(2)) add(name).workMs = 20
    time.run()
    take()
    change('>x')
    subscribers.flush()
    const atOnce = take().length
    time.run()
    expect([atOnce < 53, atOnce + take().length]).toEqual([isSliced, 53])
  },
)
