import { type ClusterNode, publish } from 'rx-cluster'
import { simulate } from 'rx-cluster/testing'
import { filter, map } from 'rxjs'
import { it } from 'vitest'
import { Chat, visitsOf } from './room.ts'

it('a late visitor gets the earlier lines at once, and then the live ones', () => {
  simulate({ peers: 2, connected: true, frameMs: 100 }, (world) => {
    const ann = { room: 'lobby', user: 'ann' } as const
    const lineOf = (text: string, at: number) => ({ ...ann, id: text, text, at })
    const lines = world.cold('-a-b------c').pipe(map(lineOf))
    world.as(1, (node) => lines.pipe(publish(node, Chat, 'lobby')).subscribe())
    const texts = (node: ClusterNode) =>
      visitsOf(node)({ room: 'lobby', user: 'bob' }).pipe(
        filter((event) => 'line' in event),
        map(({ line }) => line.text),
      )

    world.expectObservable(2, texts, '-----^').toBe('-----(ab)-c')
  })
})
