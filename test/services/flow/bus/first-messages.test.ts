/** The messages that a node publishes while it looks for their listeners on a bus. */
import { merge } from 'rxjs'
import { expect, it } from 'vitest'
import { defineTopic, listen, publishOne } from '../../../../src/index.ts'
import { cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const TOPICS = ['a', 'b', 'c'].map((name) => defineTopic({ name, value: Array.isArray }))

it.each([true, false])('keep their order across topics, with a roster: %s', (hasRoster) => {
  withBus({ hasRoster })
  cluster((on, world) => {
    const heard = on(2, (node) => merge(...TOPICS.map((topic) => listen(node, topic))), 500)
    world.as(1, (node) => {
      for (const n of upTo(10)) publishOne(node, TOPICS[n % 3]!, 'step', [n])
      void node.close()
    })
    world.run(300)
    expect(heard.values.map(({ msg }) => msg[0])).toEqual(upTo(10))
  })
})

it('do not wait for a listener that leaves as the lookup begins', () => {
  withBus()
  cluster((on, world) => {
    const [topic] = TOPICS
    const [leaving, staying] = [2, 3].map((pid) => on(pid, (node) => listen(node, topic!), 500))
    world.as(1, (node) => publishOne(node, topic!, 'step', []))
    world.as(2, () => leaving!.subscription!.unsubscribe())
    world.run(500)
    expect(staying!.values).toHaveLength(1)
  })
})
