import { publish } from 'rx-cluster'
import { testNodes } from 'rx-cluster/testing'
import { filter, map } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { Chat, visitsOf } from './room.ts'

it('a late visitor gets the earlier lines at once, and then the live ones', () => {
  const scheduler = new TestScheduler((actual, expected) => expect(actual).toEqual(expected))
  scheduler.run(({ hot, expectObservable }) => {
    const [one, two] = testNodes(scheduler, 2)
    const lineOf = (text: string) => ({ room: 'lobby' as const, user: 'ann', id: text, text })
    hot('-a-b------c')
      .pipe(map(lineOf), publish(one, Chat, 'lobby'))
      .subscribe()
    const texts = visitsOf(two)({ room: 'lobby', user: 'bob' }).pipe(
      filter((event) => 'line' in event),
      map(({ line }) => line.text),
    )

    expectObservable(texts, '-----^').toBe('-----(ab)-c')
  })
})
