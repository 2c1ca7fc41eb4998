/** When a listener learns of the messages that a full queue has dropped. */
import { interval } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { AnyNews, cluster, upTo } from '../cluster.ts'

const Busy = rx.defineTopic({ name: 'busy', value: AnyNews.value })
const BODY = new Uint8Array(10_000)

it('reports the gap of a topic while another one keeps the queue from emptying', () =>
  cluster(
    (on, world) => {
      const gaps: rx.Missed[] = []
      on(2, (node) => rx.listen(node, AnyNews, '>', { missed: (gap) => void gaps.push(gap) }))
      const busy = on(2, (node) => rx.listen(node, Busy))
      on(1, (node) => node.deadLetters)
      on(1, (node) => rx.synced(node), 500)
      world.inject('bandwidth 2000000 1>2')
      const publishBusy = (node: rx.ClusterNode) => upTo(3).forEach(() => rx.publishOne(node, Busy, 'a', BODY))
      world.as(1, (node) => {
        upTo(600).forEach(() => rx.publishOne(node, AnyNews, 'a', BODY))
        interval(10).subscribe(() => publishBusy(node))
      })
      world.run(7_000)
      expect(busy.values).not.toEqual([])
      expect(gaps).toMatchObject([{ pid: 1, reason: 'dropped' }])
    },
    { peers: 2, limits: { topicBufBytes: 5_000_000 } },
  ))
