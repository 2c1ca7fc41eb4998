/** What the map of an instance says about the members that it has not reached. */
import * as t from 'io-ts'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { type Replica, at, deploy } from '../../../discovery/joining/deployment.ts'

const Flags = rx.defineTopic({ name: 'flags', value: t.string, retain: 1 })

/** Follows the flags, and notes each state of the two fields that an update has had. */
function follow({ node, process }: Replica) {
  const live = rx.retainedMap(node, Flags)
  const states: string[] = []
  const waits: boolean[] = []
  process.runAs(() => {
    live.subscribe(({ complete, unreached }) => {
      const state = `${complete} ${unreached.map((one) => /\d+/.exec(one))}`.trim()
      if (states.at(-1) !== state) states.push(state)
    })
    live.whenComplete({ timeoutMs: 10_000 }).subscribe((isComplete) => waits.push(isComplete))
  })
  return { live, states, waits }
}

it('a map names what health() misses in a partition, and is never sure meanwhile', () =>
  deploy((deployment, world) => {
    const all = deployment.joinAll([1, 2, 3])
    const { live, states } = all.map(follow)[2]!
    world.run(1_000)
    deployment.partition([1, 2], [3])
    world.run(60_000)
    expect(rx.health(all[2].node, { min: 0 }).problems).toMatchObject([{ type: 'members-missing' }])
    expect([live.complete, live.unreached]).toEqual([true, [at(1), at(2)]])
    const cut = states.splice(0)
    expect(cut.slice(cut.lastIndexOf('true') + 1)[0]).toBe('false')
    deployment.partition([1, 2, 3])
    world.run(30_000)
    expect(states.at(-1)).toBe('true')
  }))

it.each([
  ['alone', [3], {}],
  ['alone, without waiting', [3], { minPeers: 0 }],
  ['beside another, before its requests have timed out', [3, 4], {}],
])('an instance that starts behind a partition %s names the others from its first update', { tags: 'slow' }, (_, side, options) =>
  deploy((deployment, world) => {
    deployment.joinAll([1, 2]).forEach(follow)
    deployment.partition([1, 2], side)
    deployment.listed = [1, 2, ...side]
    const newest = side.map((host) => deployment.join(host, options)).at(-1)!
    const { states, waits } = follow(newest)
    world.run(11_000)
    expect([states.filter((state) => !state.endsWith('1,2')), waits]).toEqual([[], [false]])
    expect(newest.warnings.at(-1)).toContain(`may lack values, because it is still waiting for ${at(1)}, ${at(2)} after 10000 ms`)
    // A deploy on the other side replaces both addresses.
    deployment.listed = [5, ...side]
    deployment.partition([5], side)
    world.run(20_000)
    expect([states.at(-1), states.includes('true')]).toEqual(['true 5', false])
    deployment.listed = side
    world.run(20_000)
    expect(states.at(-1)).toBe('true')
  }),
)

it('a frozen process on the same host counts until it answers', () =>
  deploy((deployment, world) => {
    const [frozen] = deployment.joinAll([1])
    frozen.process.pause()
    const { live, states } = follow(deployment.join(1))
    world.run(120_000)
    expect([states, live.unreached]).toEqual([['true 1'], [at(1)]])
    frozen.process.resume()
    world.run(20_000)
    expect(states.at(-1)).toBe('true')
  }))

it('a silent seed, a closed port and an instance that has left do not count', () =>
  deploy((deployment, world) => {
    const [old] = deployment.joinAll([1])
    deployment.partition([1, 2, 3])
    deployment.listed = [1, 2, 3]
    const { states, waits } = follow(deployment.join(2, { seeds: [at(9)] }))
    world.run(1_000)
    deployment.close(old)
    world.run(100)
    deployment.partition([2, 3])
    world.run(60_000)
    expect([states.filter((state) => /\d/.test(state)), waits]).toEqual([[], [true]])
  }))

it('a crashed instance that is still listed is missing in health(), but not unreached', () =>
  deploy((deployment, world) => {
    const [survivor, crashed] = deployment.joinAll([1, 2])
    const { live } = follow(survivor)
    world.run(1_000)
    deployment.kill(crashed)
    world.run(40_000)
    const { problems } = rx.health(survivor.node, { min: 0 })
    expect(problems).toMatchObject([{ type: 'members-missing' }])
    expect([live.complete, live.unreached]).toEqual([true, []])
  }))

it('a process that stalls during its scan takes no closed port for a silent one', () =>
  deploy((deployment, world) => {
    const slow = deployment.start(1, { portCount: 64 })
    world.runUntil(() => slow.dials.length > 1, 1_000)
    slow.process.pause()
    world.run(5_500)
    slow.process.resume()
    world.runUntil(() => slow.node !== undefined, 1_000)
    expect(follow(slow).live.unreached).toEqual([])
  }))

it('a silent neighbour is asked among any number of others, until it answers or closes', () =>
  deploy((deployment, world) => {
    const [frozen] = deployment.joinAll([1], { portCount: 1 })
    frozen.process.pause()
    for (let port = 7202; port < 7264; port++) deployment.unresolved.set(at(1, port), 'ETIMEDOUT')
    const { live } = follow(deployment.join(1, { portCount: 64 }))
    world.run(10_000)
    expect(live.unreached).toHaveLength(63)
    deployment.unresolved.clear()
    world.run(15_000)
    expect(live.unreached).toEqual([at(1)])
    frozen.process.resume()
    world.run(15_000)
    expect([live.unreached, deployment.areOneCluster()]).toEqual([[], true])
  }))
