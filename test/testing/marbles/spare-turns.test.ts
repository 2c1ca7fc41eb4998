/** A heartbeat may arrive in the very frame of its timeout. */
import * as rx from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { broadcast, sendTo } from '../../../src/index.ts'
import { runMarbleTests, testNodes } from '../../../src/testing.ts'

/** Node 1 beats every 100 ms, but misses some after the second. Node 2 suspects it after 300 ms. */
function expectSuspicions(missed: number, marbles: string, also?: (on: TestScheduler) => void) {
  const scheduler = new TestScheduler((actual, drawn) => expect(actual).toEqual(drawn))
  scheduler.run(({ expectObservable }) => {
    const [one, two] = testNodes(scheduler, 2)
    const beats = rx.interval(100).pipe(
      rx.filter((beat) => beat < 2 || beat >= 2 + missed),
      broadcast(),
      sendTo(one.outbox),
    )
    const suspicions = two.inbox.pipe(
      rx.switchMap(() => rx.timer(300)),
      rx.map(() => 'x'),
    )
    also?.(scheduler)
    expectObservable(rx.merge(beats, suspicions), '^ 1s !').toBe(marbles)
  })
}

it.each([
  [1, ''],
  [2, ''],
  [3, '500ms x'],
])('a detector runs as drawn with %i missed beats', (missed, marbles) => {
  expectSuspicions(missed, marbles)
})

it('a wrong drawing of that frame fails', () => {
  expect(() => expectSuspicions(2, '500ms x')).toThrow('to deeply equal')
})

it('a timer of the same frame still fires', () => {
  const frames: number[] = []
  expectSuspicions(2, '', (on) => rx.timer(500).subscribe(() => frames.push(on.now())))
  expect(frames).toEqual([500])
})

it.each([new Error('broken'), 'broken'])('other errors of that frame fail the test', (error) => {
  const fail = () => {
    throw error
  }
  const inProtocol = () => rx.timer(500).subscribe(fail)
  expect(() => expectSuspicions(2, '', inProtocol)).toThrow('broken')
  expect(() => expectSuspicions(2, '', (on) => on.schedule(fail, 500))).toThrow('broken')
})

it('a marble file runs such a detector too', () => {
  const beats = rx.interval(2).pipe(rx.filter((beat) => beat !== 1))
  const result = beats.pipe(
    rx.switchMap(() => rx.timer(4)),
    rx.takeUntil(rx.timer(9)),
  )
  const command = { name: 'detector', usage: 'detector', build: () => ({ result }) }
  const text = '# no suspicion\ndetector\n----\nresult ---------|\n'
  expect(runMarbleTests(text, 'a.txt', [command], { throwOnFailure: true })).toHaveLength(1)
})
