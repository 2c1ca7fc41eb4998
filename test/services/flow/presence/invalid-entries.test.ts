/** An entry that does not match the subscriber's schema counts as absent. */
import { Subject } from 'rxjs'
import { expect, it } from 'vitest'
import { presence, track } from '../../../../src/index.ts'
import { AnyOnline, Online, cluster } from '../cluster.ts'

it.each([
  [['bad', 1], ['join 1', 'leave 1']],
  [[1, 'bad'], ['join 1', 'leave 1']],
  [[1, 'bad', 'worse', 2, 3], ['join 1', 'leave 1', 'join 2', 'update 3', 'leave 3']],
  [['bad'], []],
])('the values %j and their end are seen as %j', (values, expected) =>
  cluster((on, world) => {
    const rejected: unknown[] = []
    const updates = on(2, (node) => presence(node, Online, { rejected: ({ envelope }) => rejected.push(envelope.msg) }), 500)
    const source = new Subject<unknown>()
    const tracked = on(1, (node) => source.pipe(track(node, AnyOnline, 'room')))
    for (const value of values) {
      world.as(1, () => source.next(value))
      world.run(500)
    }
    world.as(1, () => tracked.subscription?.unsubscribe())
    world.run(500)
    const changes = updates.values.flatMap((update) => (update.type === 'changes' ? update.changes : []))
    expect(changes.map(({ type, value }) => `${type} ${value}`)).toEqual(expected)
    expect(rejected).toEqual(values.filter((value) => typeof value === 'string'))
  }),
)
