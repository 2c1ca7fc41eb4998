/** Membership: a peer is added, moves to another address, and is removed, while the node runs. */
import { createNode } from 'rx-cluster'
import { distinctUntilChanged, filter, firstValueFrom, map } from 'rxjs'
import { localEndpoints } from '../local-config.ts'

const [ownEndpoint = '', firstEndpoint = '', secondEndpoint = ''] = await localEndpoints(3)
const self = { pid: 1, endpoint: ownEndpoint }

function startPeer(endpoint: string) {
  return createNode({ cluster: 'members', peers: [self, { pid: 2, endpoint }] }, 2)
}

// The config of node 1 lists only node 1.
const node = await createNode({ cluster: 'members', peers: [self] }, 1)
const states = node.links.pipe(
  map((links) => links.get(2)?.state ?? 'not a member'),
  filter((state) => state !== 'connecting'),
  distinctUntilChanged(),
)
const untilState = (wanted: string) =>
  firstValueFrom(states.pipe(filter((state) => state === wanted)))

states.subscribe((state) => console.log('node 2 is', state))
node.inbox.subscribe(({ msg }) => console.log('node 1 received:', msg))
node.deadLetters.subscribe(({ envelope, reason }) => console.log(envelope.msg, '→', reason))

// Add a peer: the link comes up once both nodes know each other, in either order.
const first = await startPeer(firstEndpoint)
node.addPeer({ pid: 2, endpoint: firstEndpoint })
await untilState('up')
await first.deliver({ pid: 1, msg: 'hello' })

// Move it: the queued envelopes go to the new address.
await first.close()
await untilState('down')
const delivered = firstValueFrom(node.deliver({ pid: 2, msg: 'queued while down' }))
const second = await startPeer(secondEndpoint)
second.inbox.subscribe(({ msg }) => console.log('node 2 received at its new address:', msg))
node.addPeer({ pid: 2, endpoint: secondEndpoint })
await Promise.all([delivered, untilState('up')])

// Remove it: envelopes to it become dead letters, and its envelopes are refused.
node.removePeer(2)
node.outbox.next({ pid: 2, msg: 'goodbye' })
await untilState('not a member')
await Promise.all([node.close(), second.close()])
