/** Joining neither starts alone nor merges by accident. These cases are part of the quick suite. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { NEVER, of, throwError } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type NodeEvent, logTo, onOneNode } from '../../../src/index.ts'
import { type Deployment, type Replica, at, deploy, secretOf } from './deployment.ts'

const servfail = () =>
  throwError(() => Object.assign(new Error('queryA ESERVFAIL'), { code: 'ESERVFAIL' }))
const peersOf = (...instances: Replica[]) => instances.map(({ node }) => node.peers.value.size)
/** The options of another Deployment with the same cluster name and secret. */
const green = (...hosts: number[]) => ({
  dns: 'green.test',
  resolver: { srv: () => of([]), addresses: () => of(hosts.map((host) => `node-${host}`)) },
})

describe('no answer', () => {
  it('delays a new instance while the name server fails, even if its neighbour starts too', () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      const { lookUp } = pods
      pods.lookUp = servfail
      const peersAtStart: number[] = []
      const [first] = [2, 2].map((host) =>
        pods.start(host, { main: (node) => peersAtStart.push(node.peers.value.size) }),
      )
      world.run(7_000)
      expect(first!.warnings).toEqual([
        expect.stringMatching(/"shop.test" \(queryA ESERVFAIL\): check the name servers/),
        expect.stringContaining('is waiting to join "shop": no name server has answered'),
      ])
      pods.lookUp = lookUp
      world.run(6_000)
      expect(peersAtStart).toEqual([2, 2])
    }))

  it.each([
    ['no name server has answered', (pods: Deployment) => (pods.lookUp = () => NEVER)],
    [at(1), (pods: Deployment) => pods.partition([1], [2])],
  ])('is waited for until 35 s have passed (%s)', (reason, fail) =>
    deploy((pods, world) => {
      pods.joinAll([1])
      pods.listed = [1, 2]
      const { lookUp } = pods
      fail(pods)
      const alone = pods.join(2)
      expect(Math.round(alone.tookMs! / 100)).toBe(350)
      expect(alone.warnings.slice(-2)).toEqual([
        expect.stringMatching(`is waiting to join .*${reason}`),
        expect.stringMatching(`is running alone .*${reason}`),
      ])
      expect(pods.join(2, { minPeers: 0 }).tookMs).toBeLessThan(5_500)
      pods.lookUp = lookUp
      world.heal()
      expect(world.runUntil(() => pods.areOneCluster(), 20_000)).toBe(true)
    }),
  )

  it.each([
    ['EAI_AGAIN', 35],
    ['ENOTFOUND', 0],
  ])('for the name of a seed (%s) lets a new instance start alone after %i s', (code, seconds) =>
    deploy((pods) => {
      const seed = 'tcp://seed.test:7200'
      pods.unresolved.set(seed, code)
      expect(Math.round(pods.join(2, { dns: undefined, seeds: [seed] }).tookMs! / 1_000)).toBe(seconds)
    }),
  )

  it('from one listed address delays a new instance, although nothing listens at another', () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      pods.listed = [1, 2, 3]
      pods.partition([1], [2, 3])
      const waiting = pods.start(2)
      world.run(15_000)
      expect(waiting.tookMs).toBeUndefined()
      expect(waiting.warnings.at(-1)).toContain(`listed addresses are silent: ${at(1)}`)
      expect(waiting.warnings.at(-1)).not.toContain(at(3))
      world.heal()
      expect(world.runUntil(() => pods.areOneCluster(), 15_000)).toBe(true)
    }))
})

it.each([1, 2, 3])('finds the one running instance among 99 that are still starting (seed %i)', (seed) =>
  deploy((pods) => {
    pods.joinAll([100])
    pods.listed = Array.from({ length: 100 }, (_, index) => index + 1)
    const { node, warnings } = pods.join(1)
    expect([node.peers.value.size, warnings]).toEqual([1, []])
  }, seed),
)

it('does not take a neighbour that starts too for the cluster, while listed addresses remain', () =>
  deploy((pods, world) => {
    pods.joinAll([1_000])
    pods.listed = Array.from({ length: 1_000 }, (_, index) => index + 1)
    const peersAtStart: number[] = []
    for (const host of [1, 1]) pods.start(host, { main: (node) => peersAtStart.push(node.peers.value.size) })
    world.runUntil(() => peersAtStart.length === 2, 10_000)
    expect(peersAtStart).toEqual([2, 2])
  }))

describe('clusters stay apart', () => {
  it.each([1_000, 20_000])(
    'if a preview gets the address of an instance %i ms after its crash',
    (ms) =>
      deploy((pods, world) => {
        const [blue, crashed] = pods.joinAll([1, 2])
        pods.kill(crashed)
        pods.listed = [1]
        world.run(ms + 5_000)
        const preview = pods.join(2, green(2))
        world.run(20_000)
        expect(peersOf(blue, preview)).toEqual([0, 0])
        expect([blue.warnings, preview.warnings]).toEqual([
          [expect.stringMatching(/stays apart from the node at tcp:..node-2:7200, .*"green.test"/)],
          [],
        ])
      }),
  )

  it('but take back a remembered address whose new process has the same name', () =>
    deploy((pods, world) => {
      pods.kill(pods.joinAll([1, 2])[1])
      pods.listed = []
      world.run(20_000)
      pods.join(2)
      expect(world.runUntil(() => pods.areOneCluster(), 6_000)).toBe(true)
    }))

  it('or merge with a warning if one lists the other, and reunite after a partition', () =>
    deploy((pods, world) => {
      const [blue] = pods.joinAll([1])
      const other = pods.join(2, green(2))
      pods.listed = [1, 2]
      expect(world.runUntil(() => pods.areOneCluster(), 6_000)).toBe(true)
      pods.listed = [1]
      pods.partition([1], [2])
      world.run(40_000)
      expect(peersOf(blue, other)).toEqual([0, 0])
      world.heal()
      expect(world.runUntil(() => pods.areOneCluster(), 12_000)).toBe(true)
      for (const { warnings } of [blue, other]) {
        const merged = warnings.filter((text) => !text.includes('running alone'))
        expect(merged).toEqual([
          expect.stringMatching(/"(shop|green).test" and "(green|shop).test" have formed one/),
        ])
      }
    }))

  it('on one host if their first ports differ, unless a seed says otherwise', () =>
    deploy((pods, world) => {
      const staging = pods.join(1, { dns: undefined, port: 7202 })
      const production = [1, 1].map((host) => pods.join(host, { dns: undefined }))
      expect(peersOf(staging, ...production)).toEqual([0, 1, 1])
      expect(production[0]!.warnings).toEqual([
        expect.stringContaining('its first port is 7202, not 7200'),
      ])
      // Staging takes the port of a process of production that has crashed.
      const third = pods.join(1, { dns: undefined })
      pods.kill(third)
      const successor = pods.join(1, { dns: undefined, port: 7202 })
      world.run(3_000)
      expect([successor.node.pid, ...peersOf(successor, ...production)]).toEqual([
        third.node.pid,
        1,
        1,
        1,
      ])
      pods.join(2, { dns: undefined, port: 7201 })
      const seeded = pods.join(2, { dns: undefined, seeds: [at(2, 7201)] })
      expect([...peersOf(seeded), seeded.warnings]).toEqual([1, []])
    }))
})

it('reunites with the last of seven lost peers, although the others stay away', () =>
  deploy((pods, world) => {
    const [first, ...others] = pods.joinAll([1, 2, 3, 4, 5, 6, 7, 8])
    pods.listed = []
    pods.partition([1])
    for (const other of others) pods.kill(other)
    world.run(30_000)
    expect(peersOf(first)).toEqual([0])
    const back = pods.join(8)
    pods.partition([1, 8])
    expect(world.runUntil(() => pods.areOneCluster([first, back]), 40_000)).toBe(true)
  }))

it('rolls a new secret out in three steps, without a warning', () =>
  deploy((pods, world) => {
    const [old, next] = [secretOf(1), secretOf(2)]
    const logged: unknown[] = []
    // A simulated handshake takes no round trip, so a member's call may overtake its own answer.
    const isEarly = ({ reason = '' }) => reason.endsWith('does not have this node among its peers')
    const warn = (fields: object, text: string) =>
      isEarly(fields) || logged.push([text, fields])
    const main = (node: Replica['node'], { local }: Replica) =>
      logTo(node, { info() {}, warn, error: warn }, { scheduler: local.scheduler })
    const running = pods.joinAll([1, 2], { main }) as Replica[]
    let host = 2
    for (const clusterSecret of [`${old},${next}`, `${next},${old}`, next].flatMap((one) => [
      one,
      one,
    ])) {
      running.push(pods.join(++host, { clusterSecret, main }))
      pods.listed = [host - 1, host]
      expect(pods.areOneCluster()).toBe(true)
      pods.close(running.shift()!)
      world.run(100)
    }
    expect(logged).toEqual([])
    expect(pods.join(20, { clusterSecret: old }).error?.message).toContain('a different secret')
  }))

it('reports no invalid frame when a port is reused', () =>
  deploy((pods, world) => {
    const details: string[] = []
    // `node.events` is out of reach until the node has joined.
    const onEvent = (message: unknown) => {
      const { event } = message as { event: NodeEvent }
      if (event.type === 'bad-frame') details.push(event.detail)
    }
    subscribe('rx-cluster:event', onEvent)
    onTestFinished(() => void unsubscribe('rx-cluster:event', onEvent))
    const main = (node: Replica['node']) => onOneNode(node, 'job', () => NEVER).subscribe()
    const running = pods.joinAll([1, 1, 1], { main }) as Replica[]
    for (let turn = 0; turn < 12; turn++) {
      pods[turn % 3 ? 'close' : 'kill'](running.shift()!)
      running.push(pods.join(1, { main }))
      world.run(50)
    }
    expect(details).toEqual([])
  }))

describe('a pod', () => {
  it('dials each member once per channel, scans no ports, and dials nothing while idle', () =>
    deploy((pods, world) => {
      pods.joinAll([1, 2, 3])
      pods.listed = [1, 4]
      const { dials } = pods.join(4, { isPod: true })
      world.run(20_000)
      expect(dials.toSorted()).toEqual([1, 1, 2, 2, 3, 3].map((host) => at(host)))
    }))

  it('finds its neighbour if no other pod names it', () =>
    deploy((pods) => {
      pods.close(pods.joinAll([1, 1], { isPod: true })[0])
      expect(peersOf(pods.join(1, { isPod: true }))).toEqual([1])
    }))
})

it('lets instances follow each other at one port many times per second', () =>
  deploy((pods) => {
    pods.joinAll([1])
    for (let count = 0; count < 12; count++) {
      const instance = pods.join(2)
      expect([instance.tookMs! < 1_000, ...peersOf(instance)]).toEqual([true, 1])
      pods.close(instance)
    }
  }))
