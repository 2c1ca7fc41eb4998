/** Which peers count for `Isolation.reachesNobody`. */
import { expect, it } from 'vitest'
import { Isolation } from '../../../../src/services/flow/association/isolation.ts'

it.each([
  [[], true],
  [['down', 'down'], true],
  [['down', 'up'], false],
  [['down', 'unopened'], false],
])('with peers in the states %j, Isolation.reachesNobody is %s', (states, expected) => {
  const peers = new Map(states.map((state, at) => [2 + at, { state }]))
  expect(new Isolation({ peers } as never).reachesNobody).toBe(expected)
})
