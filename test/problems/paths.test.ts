/** The connection for topics and services fails, while the main link stays up. */
import { expect, it } from 'vitest'
import { PathWatch } from '../../src/services/flow/association/path-watch.ts'
import { type Deployment, type Replica, at, deploy } from '../discovery/joining/deployment.ts'
import { gaugeOf, main, pathsOf, publishLarge } from './large-messages.ts'

it('does not mention the MTU if the connection cannot be opened', () => {
  deploy((deployment, world) => {
    const [one] = deployment.joinAll([1, 2], { main })
    world.run(3_000)
    deployment.narrow.add(at(2))
    deployment.full.add(at(2))
    publishLarge(deployment, one)
    world.run(80_000)
    expect(pathsOf(one)).toMatchObject([{ cause: 'disconnected', next: expect.not.stringContaining('MTU') }])
  })
})

it.each<[string, (deployment: Deployment, peer: Replica) => unknown]>([
  ['closes', (deployment, peer) => deployment.close(peer)],
  ['is killed', (deployment, peer) => deployment.kill(peer)],
  ['vanishes', (deployment) => deployment.partition([1])],
  ['comes back without using topics', (deployment, peer) => (deployment.kill(peer), deployment.join(2, { pid: 2 }))],
  ['is joined by one that uses no topics', (deployment) => deployment.join(3)],
])('does not count a peer that %s', { tags: 'slow' }, (_, change) => {
  deploy((deployment, world) => {
    deployment.listed = [1, 2]
    const [one, two] = [1, 2].map((pid) => deployment.join(pid, { main, pid })) as [Replica, Replica]
    world.run(3_000)
    change(deployment, two)
    for (let second = 0; second < 40; second++) {
      publishLarge(deployment, one)
      expect([pathsOf(one), gaugeOf(one)]).toEqual([[], 0])
    }
  })
})

/** Each letter is a second: up, this node's connection is away or connecting, or the peer is silent. L brings a large message. */
it.each([
  ['replaced by its transport', 'uaaaaacuuuua', 11, true],
  ['replaced after a handshake that stalls', 'uaaaaaccccc', 10, true],
  ['refused', 'ucccccccccc', 10, false],
  ['working again', 'uaaaaacuuuuuuuu', 0, true],
  ['slow with each large message that it sends', 'uaaaauaaaauaaaauaa', 2, true],
  ['slow with each large message that it receives', 'usssLsssLsssLss', 2, true],
  ['only introduced again and again', 'usssuuuuuusss', 12, true],
  ['never up', 'cccccccccccc', 0, false],
])('times a connection that is %s', (_, seconds, failedSeconds, isStalled) => {
  const watch = new PathWatch()
  for (const letter of seconds) {
    const own = letter === 'a' ? 'away' : letter === 'c' ? 'connecting' : 'up'
    const state = letter === 's' ? 'away' : own
    if (letter === 'L') watch.received(1_000_000)
    watch.update(state, own)
    watch.tick(state, undefined, { state: own, isMainUp: true } as never)
  }
  expect(watch).toMatchObject({ failedSeconds, isStalled })
})
