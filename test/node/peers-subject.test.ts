/** What holds during and after a change of `peers`. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { PeersSubject } from '../../src/node/peers-subject.ts'
import { collect } from './collect.ts'
import { World, endpointOf, peerOf } from './world.ts'

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

it('a subscriber of peers can send to a peer that has just been added', () => {
  const one = world.open(1, [1])
  const dead = collect(one.deadLetters)
  one.peers.subscribe((peers) => {
    if (peers.has(2)) one.outbox.next({ pid: 2, msg: 'welcome' })
  })
  one.peers.next(new Map([[2, peerOf(2)]]))
  expect(dead).toEqual([])
})

it('a subscriber of peers cannot add two peers with one endpoint', () => {
  const one = world.open(1, [1, 2])
  const events = collect(one.events)
  one.peers.subscribe((peers) => {
    if (peers.size > 0) return
    for (const pid of [3, 4]) one.addPeer({ pid, endpoint: endpointOf(3) })
  })
  one.removePeer(2)
  expect([...one.peers.value.keys()]).toEqual([3])
  expect(events).toContainEqual(expect.objectContaining({ type: 'peers-refused' }))
})

it.each<[string, (peers: PeersSubject) => void]>([
  ['addPeer', (peers) => peers.addPeer(peerOf(2))],
  ['peers.next', (peers) => peers.next(new Map([[2, peerOf(2)]]))],
])('a removed peer may be admitted again once %s has added it', (_, add) => {
  const peers = world.open(1, [1, 2]).peers as PeersSubject
  peers.removePeer(2)
  expect(peers.wasRemoved(2)).toBe(true)
  add(peers)
  expect(peers.wasRemoved(2)).toBe(false)
})
