/** The error of a request whose peer is removed says whether the handler may have run. */
import { tap } from 'rxjs'
import { expect, it } from 'vitest'
import { request } from '../../../src/index.ts'
import { Work, cluster } from '../flow/cluster.ts'

it.each([
  ['has never left', 'NOT_DELIVERED', 'crash 2'],
  ['is on its way', 'PEER_DOWN', 'pause 2'],
  ['was delivered', 'PEER_DOWN', undefined],
])('a request that %s fails with %s, once the peer has left `peers`', (_, code, fault) =>
  cluster((on, world) => {
    on(2, (node) => node.inbox)
    if (fault !== undefined) world.inject(fault)
    world.run(500)
    let wasListed: boolean | undefined
    const seen = on(1, (node) =>
      request(node, 2, Work, 1).pipe(tap({ error: () => (wasListed = node.peers.value.has(2)) })),
    )
    world.as(1, (node) => node.removePeer(2))
    expect([seen.end, wasListed]).toEqual([code, false])
  }),
)
