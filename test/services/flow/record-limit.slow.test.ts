/** The limit on the listeners and presence entries of one node. */
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import { listen, presence, track } from '../../../src/index.ts'
import { News, Online, cluster, upTo } from './cluster.ts'
import '../../support/refuse-warnings.ts'

it('refuses the listener and the entry after the 10,000th, and shows the others', () =>
  cluster((on, world) => {
    const listeners = upTo(10_001).map((one) =>
      on(1, (node) => listen(node, News, `a.${one}`), 0),
    )
    const entries = upTo(10_001).map((one) =>
      on(1, (node) => of(one).pipe(track(node, Online, 'a')), 0),
    )
    for (const list of [listeners, entries])
      expect(list.slice(-2).map(({ end }) => end)).toEqual(['open', 'OVERLOADED'])
    world.crash(3)
    world.restart(3)
    expect(on(3, (node) => presence(node, Online), 200).values).toMatchObject([
      { entries: { length: 10_000 } },
    ])
  }))
