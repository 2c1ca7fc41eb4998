import * as t from 'io-ts'
import { NEVER, mergeMap, throwError, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import {
  BROADCAST,
  type ClusterNode,
  defineRequest,
  handle,
  health,
  oneOf,
  request,
} from '../../../src/index.ts'
import { choosePid } from '../../../src/discovery/joining/pids.ts'
import { connectStore, openStore } from '../../../src/raft.ts'
import { simStorage } from '../../../src/testing.ts'
import { type Replica, at, deploy, secretOf } from './deployment.ts'

const Who = defineRequest({ name: 'who', request: t.null, reply: t.number })
const serves = (node: ClusterNode) => handle(node, Who, () => node.pid, { offer: true }).subscribe()
const pidAt = (host: number, port = 7200) =>
  choosePid({ scheme: 'tcp', host: `node-${host}`, port }, 0, false)

describe('joining', () => {
  it('lets a new process call at once, although DNS does not list it', () =>
    deploy((pods, world) => {
      const [first] = pods.joinAll([1], { main: serves })
      const answers: number[] = []
      const second = pods.join(2, {
        main: (node) => request(node, oneOf(), Who, null).subscribe(({ msg }) => answers.push(msg)),
      })
      world.run(20)
      expect(answers).toEqual([first.node.pid])
      expect(second.tookMs).toBeLessThan(200)
      expect([...first.warnings, ...second.warnings]).toEqual([])
    }))

  it.each([1])('forms one cluster of processes that start together (seed %i)', (seed) =>
    deploy((pods, world) => {
      pods.listed = [1, 2, 3]
      for (const host of [1, 1, 1, 2, 2, 3, 3, 3, 4]) pods.start(host)
      expect(world.runUntil(() => pods.areOneCluster(), 3_000)).toBe(true)
    }, seed),
  )

  it('finds a process whose first port has become free, on its own host and on another', () =>
    deploy((pods) => {
      const [first] = pods.joinAll([1, 1])
      pods.close(first)
      const remote = pods.join(2)
      expect(pods.areOneCluster()).toBe(true)
      pods.close(remote)
      expect(pods.join(1).node.pid).toBe(first.node.pid)
      expect(pods.areOneCluster()).toBe(true)
    }))

  it('does not wait for a stale address that never answers', () =>
    deploy((pods) => {
      pods.joinAll([1])
      pods.listed = [1, 8, 9]
      pods.partition([1, 2])
      expect(pods.join(2).tookMs).toBeLessThan(1_000)
      expect(pods.areOneCluster()).toBe(true)
    }))

  it('waits for a cached answer that lists only dead addresses, but not for ever', () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      pods.listed = [8]
      const waiting = pods.start(2)
      world.run(20_000)
      expect(waiting.warnings).toEqual([expect.stringContaining('does not list node-2 yet')])
      pods.listed = [1, 2]
      expect(world.runUntil(() => waiting.node !== undefined, 6_000)).toBe(true)
      expect(pods.areOneCluster()).toBe(true)
      pods.listed = [8]
      expect(pods.join(3).node.peers.value.size).toBe(0)
    }))

  it('forms one cluster through a load balancer that first leads each process to itself', () =>
    deploy((pods, world) => {
      const { network } = world
      const listenerAt = network.listenerAt.bind(network)
      let behind = 0
      network.listenerAt = (endpoint) => listenerAt(endpoint === at(9) ? at(behind) : endpoint)
      pods.listed = [9]
      for (behind of [1, 2]) expect(pods.join(behind).tookMs).toBeLessThan(200)
      expect(world.runUntil(() => pods.areOneCluster(), 6_000)).toBe(true)
    }))

  it('merges with a seed that starts last and knows nobody, on another port', () =>
    deploy((pods, world) => {
      pods.join(1, { dns: undefined, port: 7300, seeds: [at(1)] })
      pods.join(1, { dns: undefined, port: 7400, seeds: [at(1), at(1, 7300)] })
      world.run(20_000)
      pods.join(1, { dns: undefined })
      expect(world.runUntil(() => pods.areOneCluster(), 12_000)).toBe(true)
    }))

  it('waits for a name server that is not running yet', () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      const { lookUp } = pods
      pods.lookUp = () => throwError(() => Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }))
      const waiting = pods.start(2)
      world.run(20_000)
      expect(waiting.node).toBeUndefined()
      pods.lookUp = () => timer(5_000, waiting.local.scheduler).pipe(mergeMap(lookUp))
      world.run(11_000)
      expect(pods.areOneCluster()).toBe(true)
    }))

  it('takes the ports of SRV records', () =>
    deploy((pods) => {
      const resolver = { srv: () => [[{ name: 'node-1', port: 31_000 }]], addresses: () => NEVER }
      const options = { dns: '_shop._tcp.test', resolver }
      pods.join(1, { ...options, port: 31_000 })
      pods.join(2, { ...options, port: 32_000 })
      expect(pods.areOneCluster()).toBe(true)
    }))

  it('waits for minPeers, says so, and gives up after a minute', () =>
    deploy((pods, world) => {
      pods.listed = [1]
      const first = pods.start(1, { minPeers: 1 })
      world.run(5_000)
      expect([first.node, first.warnings]).toEqual([
        undefined,
        [expect.stringMatching(/too few peers are connected \(0, but minPeers is 1\)/)],
      ])
      expect(pods.join(2, { minPeers: 2 }).error).toMatchObject({ code: 'NOT_READY' })
      expect(first.node).toBeDefined()
    }))

  it('admits a command as an occasional client, which leaves no trace', () =>
    deploy((pods, world) => {
      const members = pods.joinAll([1, 2])
      const client = pods.join(1, { isClient: true })
      expect(health(client.node).up).toBe(2)
      for (const { node } of members) {
        expect([node.peers.value.get(client.node.pid)?.occasional, health(node).peers]).toEqual([
          true,
          1,
        ])
      }
      const later = pods.join(3)
      expect(world.runUntil(() => client.node.peers.value.has(later.node.pid), 6_000)).toBe(true)
      pods.close(client)
      world.run(17_000)
      expect(pods.areOneCluster()).toBe(true)
    }))
})

describe('leaving', () => {
  it('forgets a closed peer at once, and a killed one after the grace period', () =>
    deploy((pods, world) => {
      const [{ node }, closed, killed] = pods.joinAll([1, 2, 3])
      pods.close(closed)
      world.run(10)
      expect([...node.peers.value.keys()]).toEqual([killed.node.pid])
      pods.kill(killed)
      world.run(14_000)
      expect(node.peers.value.size).toBe(1)
      world.run(3_000)
      expect(node.peers.value.size).toBe(0)
    }))

  it('does not wait at close for peers that close at the same time', () =>
    deploy((pods) => {
      const [first, second] = pods.joinAll([1, 2])
      second.node.pause()
      first.node.deadLetters.subscribe()
      first.process.runAs(() => first.node.outbox.next({ pid: BROADCAST, msg: 1 }))
      expect(pods.close(first, second)).toBeLessThan(100)
    }))

  it('leaves no peers or delay behind after many replacements', { tags: 'slow' }, () =>
    deploy((pods, world) => {
      const [{ node }] = pods.joinAll([1], { main: serves })
      for (let host = 2; host <= 30; host++) {
        const replica = pods.join(host)
        if (host % 10 === 0) pods.kill(replica)
        else pods.close(replica)
      }
      world.run(17_000)
      expect([node.peers.value.size, node.links.value.size, node.stats().peers.size]).toEqual([
        0, 0, 0,
      ])
      expect(pods.close(...pods.replicas)).toBeLessThan(10)
    }))

  it('takes a process back that restarts on its port at once', () =>
    deploy((pods) => {
      let [, second] = pods.joinAll([1, 2])
      for (const end of ['kill', 'close', 'kill'] as const) {
        pods[end](second)
        second = pods.join(2)
        expect([second.node.pid, pods.areOneCluster()]).toEqual([pidAt(2), true])
        expect(second.tookMs).toBeLessThan(1_500)
      }
    }))

  it('reunites after a partition that outlasts the grace period and the seed', { tags: 'slow' }, () =>
    deploy((pods, world) => {
      const [seed, left] = pods.joinAll([1, 2, 3], { dns: undefined, seeds: [at(1)] })
      pods.close(seed)
      pods.partition([2], [3])
      world.run(600_000)
      expect(left.node.peers.value.size).toBe(0)
      world.heal()
      expect(world.runUntil(() => pods.areOneCluster(), 12_000)).toBe(true)
    }))

  it('comes back after a pause in which its peers have forgotten it', () =>
    deploy((pods, world) => {
      const [first, paused] = pods.joinAll([1, 2])
      paused.process.pause()
      world.network.processPaused(paused.process)
      world.run(60_000)
      expect(first.node.peers.value.size).toBe(0)
      paused.process.resume()
      expect(world.runUntil(() => pods.areOneCluster(), 3_000)).toBe(true)
    }))

  it('keeps out a peer that the application has removed', { tags: 'slow' }, () =>
    deploy((pods, world) => {
      const [first, second] = pods.joinAll([1, 2, 3])
      first.process.runAs(() => first.node.removePeer(second.node.pid))
      world.run(30_000)
      expect(first.node.peers.value.has(second.node.pid)).toBe(false)
    }))
})

describe('pids', () => {
  // The first two hosts whose hashes collide.
  const [ONE, OTHER] = [8947, 31948]

  it('chooses another pid if its first one is taken', () =>
    deploy((pods) => {
      expect(pidAt(ONE)).toBe(pidAt(OTHER))
      const [, first] = pods.joinAll([1, ONE])
      const second = pods.join(OTHER)
      expect(second.node.pid).not.toBe(first.node.pid)
      expect(pods.areOneCluster()).toBe(true)
    }))

  it('refuses a second process with a permanent pid, and does not disturb the first', () =>
    deploy((pods, world) => {
      const [witness] = pods.joinAll([1])
      pods.join(2, { pid: 7 })
      const events: unknown[] = []
      witness.node.events.subscribe((event) => events.push(event))
      for (const listed of [[1], [2]]) {
        pods.listed = listed
        const second = pods.join(3, { pid: 7 })
        expect(second.error).toMatchObject({
          code: 'NOT_ADMITTED',
          message: expect.stringContaining(`${at(2)} already has pid 7`),
        })
        expect(second.tookMs).toBeLessThan(1_000)
        pods.kill(second)
      }
      world.run(20_000)
      expect([pods.areOneCluster(), events]).toEqual([true, []])
    }))

  it('closes one of two processes that have joined apart with one pid', () =>
    deploy((pods, world) => {
      pods.partition([1, 2], [3, 4])
      pods.listed = [1, 3]
      const [, first, , second] = [1, 2, 3, 4].map((host) =>
        pods.join(host, host % 2 ? {} : { pid: 7 }),
      ) as [Replica, Replica, Replica, Replica]
      world.heal()
      expect(world.runUntil(() => second.node.isClosing, 20_000)).toBe(true)
      expect(second.warnings).toContainEqual(
        expect.stringMatching(/node 7 is closing because .*node-2/),
      )
      pods.close(second)
      expect(world.runUntil(() => pods.areOneCluster(), 15_000)).toBe(true)
      expect(first.node.isClosing).toBe(false)
    }))

  it('moves a permanent member whose host has vanished, and keeps it while it is away', () =>
    deploy((pods, world) => {
      const [witness] = pods.joinAll([1])
      const vanished = pods.join(2, { pid: 7 })
      pods.partition([1, 3])
      pods.kill(vanished)
      const moved = pods.join(3, { pid: 7 })
      expect([moved.error, pods.areOneCluster()]).toEqual([undefined, true])
      pods.close(moved)
      world.run(60_000)
      expect(witness.node.links.value.get(7)).toMatchObject({ state: 'down', goodbye: true })
      expect(pods.join(3).tookMs).toBeLessThan(200)
    }))

  it('refuses a replica on a chosen pid, and serves its locks from permanent members', { tags: 'slow' }, () =>
    deploy((pods, world) => {
      const group = { group: 'locks', members: [1, 2, 3] }
      pods.listed = [1, 2, 3]
      for (const pid of group.members) {
        const main = (node: ClusterNode, { local }: Replica) => openStore(node, { ...group, storage: simStorage(local) })
        pods.join(pid, { pid, main })
      }
      const holders: number[] = []
      const main = (node: ClusterNode, { local }: Replica) => {
        expect(() => openStore(node, { ...group, storage: simStorage(local) })).toThrow(
          /chose pid .* permanent member/,
        )
        connectStore(node, group)
          .singleton('cron', () => (holders.push(node.pid), NEVER))
          .subscribe({ error: ({ code }) => expect(code).toBe('CLOSED') })
      }
      const first = pods.join(4, { main })
      world.run(5_000)
      const second = pods.join(5, { main })
      pods.close(first)
      world.run(1_000)
      expect(holders).toEqual([first.node.pid, second.node.pid])
    }))
})

describe('bad input', () => {
  it.each([
    ['secret', { clusterSecret: secretOf(2) }],
    ['cluster name', { cluster: 'shoq' }],
  ])('fails with a wrong %s, unless minPeers is given', (_, wrong) =>
    deploy((pods) => {
      pods.joinAll([1])
      const message = expect.stringMatching(
        /turned away: .*node-1:7200 .*a different secret or cluster name/,
      )
      const refused = pods.join(2, wrong)
      expect(refused.error).toMatchObject({ code: 'NOT_ADMITTED', message })
      expect(refused.tookMs).toBeLessThan(2_000)
      expect(pods.join(2, { ...wrong, minPeers: 0 })).toMatchObject({
        node: expect.anything(),
        warnings: [message],
      })
    }),
  )

  it('admits a process with either current secret during a rotation, and names the secret to one that is behind', () =>
    deploy((pods) => {
      const [old, next] = [secretOf(1), secretOf(2)]
      pods.joinAll([1], { clusterSecret: `${next} ${old}` })
      expect(pods.join(2, { clusterSecret: old }).error?.message).toContain('a different secret')
      for (const clusterSecret of [next, `${old} ${next}`]) {
        const joined = pods.join(2, { clusterSecret })
        expect(health(joined.node).up).toBe(1)
        pods.close(joined)
      }
    }))

  it('fails with a wrong secret if the member is not on the first port', () =>
    deploy((pods) => {
      pods.close(pods.joinAll([1, 1])[0])
      expect(pods.join(2, { clusterSecret: secretOf(2) }).error?.code).toBe('NOT_ADMITTED')
    }))

  it('joins despite a stale address that another cluster has now, and names it if it stays listed', () =>
    deploy((pods, world) => {
      const stranger = pods.join(1, { cluster: 'other', dns: undefined })
      pods.joinAll([2])
      pods.listed = [1, 2]
      const joined = pods.join(3)
      world.run(30_000)
      expect(joined.warnings).toEqual([])
      world.run(15_000)
      expect(joined.warnings).toEqual([expect.stringContaining(at(1))])
      expect([joined.node.peers.value.size, stranger.node.peers.value.size]).toEqual([1, 0])
    }))

  it('names a name that does not exist, and joins when it does', () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      const { lookUp } = pods
      pods.lookUp = () => throwError(() => new Error('ENOTFOUND'))
      const alone = pods.join(2)
      expect(alone.tookMs).toBeLessThan(4_000)
      expect(alone.warnings).toEqual([expect.stringContaining('"shop.test" (ENOTFOUND)')])
      pods.lookUp = lookUp
      expect(world.runUntil(() => pods.areOneCluster(), 8_000)).toBe(true)
    }),
  )

  it('says that it runs alone if no listed address answers', () =>
    deploy((pods, world) => {
      pods.listed = [1, 2]
      const alone = pods.join(2)
      world.run(4_500)
      expect(alone.warnings).toEqual([expect.stringMatching(/is running alone because .*: .*node-1:7200/)])
    }))

  it('warns of white space around the cluster name', () =>
    deploy((pods) => {
      const [{ node, warnings }] = pods.joinAll([1], { cluster: 'shop ' })
      expect([node.cluster, warnings]).toEqual(['shop ', [expect.stringContaining('white space')]])
    }))

  it('names the range if no port is free', () =>
    deploy((pods) => {
      pods.joinAll([1, 1, 1, 1])
      expect(pods.join(1)).toMatchObject({
        error: { code: 'ADDRESS_IN_USE', message: expect.stringContaining('ports 7200 to 7203') },
        tookMs: 0,
      })
    }))

  it('does not start if the members cannot connect back', { tags: 'slow' }, () =>
    deploy((pods, world) => {
      pods.joinAll([1])
      const hidden = pods.start(2, { endpoint: at(9), portCount: undefined })
      const message = expect.stringContaining(`no member has connected to this node at ${at(9)}`)
      world.run(12_000)
      expect(hidden.warnings).toEqual([message])
      world.run(60_000)
      expect(hidden.error).toMatchObject({ code: 'NOT_READY', message })
    }))

  it('refuses an endpoint that leads to another process', () =>
    deploy((pods) => {
      const mapped = { endpoint: at(1), portCount: undefined }
      expect(pods.join(1, mapped).error).toBeUndefined()
      expect(pods.join(2, mapped).error).toMatchObject({ code: 'ADDRESS_IN_USE' })
    }))
})
