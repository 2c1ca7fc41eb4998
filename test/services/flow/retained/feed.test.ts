/** The order in which a feed learns of a restart must not keep it fetching. */
import { expect, it } from 'vitest'
import type { Incarnation } from '../../../../src/common/model/envelope.ts'
import { Feed } from '../../../../src/services/flow/retained/feeds/feed.ts'
import type { FetchRound } from '../../../../src/services/flow/retained/feeds/progress.ts'
import { History } from '../../../../src/services/flow/retained/history/history.ts'

const [OWN, FORMER, NEXT] = ['own', 'former', 'next'] as [Incarnation, Incarnation, Incarnation]

it.each<[string, [number, Incarnation][]]>([
  ['its former process', [[2, FORMER]]],
  ['no process', []],
])('stops fetching when the successor of a publisher answers, while presence lists %s', (_, keepers) => {
  const retention = { count: 4, bytes: 100_000, ageMs: 60_000 }
  const emitted: number[] = []
  const feed = new Feed(
    {
      self: { pid: 1, incarnation: OWN },
      retention,
      history: new History(retention),
      everPrefetched: new WeakSet(),
      keepers: new Map(keepers),
      entriesOf: () => [],
      schedule: () => {},
      emit: (_listeners, { stamp }) => emitted.push(stamp),
      tell: () => {},
    },
    '>',
    0,
  )
  const nothing: FetchRound = { entries: [], clocks: new Map(), asked: new Set(), failed: new Set() }
  feed.finish(nothing)
  const cell = { memory: new Uint8Array(1), start: 0, end: 1 }
  feed.receive({ pid: 2, incarnation: FORMER, subject: 'a', stamp: 9, previous: 8, isTombstone: false, bornMs: 0, cell })
  expect([[...feed.targets.wanted], emitted]).toEqual([[2], []])
  feed.targets.wanted.clear()
  feed.finish({ ...nothing, asked: new Set([2]), clocks: new Map([[NEXT, 20]]) })
  expect([feed.needsFetchRound, emitted]).toEqual([false, [9]])
})
