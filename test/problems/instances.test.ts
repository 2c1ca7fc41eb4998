/** What `health` and a dashboard say of simulated instances. Host 9 is the dashboard. */
import { NEVER, map, of, repeat, throwError, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { serveDashboard } from '../../src/dashboard.ts'
import { ClusterWatch } from '../../src/dashboard/server/cluster-watch.ts'
import { type ClusterNode, defineTopic, health, listen, metricsText, onOneNode } from '../../src/index.ts'
import { type Deployment, type Replica, at, deploy, secretOf } from '../discovery/joining/deployment.ts'

const problemsOf = ({ process, node }: Replica) => process.runAs(() => health(node, { min: 0 }).problems ?? [])
const typesOf = (problems: readonly { type: string }[]) => problems.map(({ type }) => type)
const nameOf = ({ host, node }: Replica) => `pod-${host} (${node.pid})`
const text = (part: string) => expect.stringContaining(part)

function main(node: ClusterNode): void {
  serveDashboard(node).subscribe()
  onOneNode(node, 'report', () => NEVER).subscribe()
}

function watch(deployment: Deployment) {
  const { process, node } = deployment.join(9, { isClient: true })
  const watched = new ClusterWatch(node)
  process.runAs(() => watched.run().subscribe())
  return (ms: number) => (deployment.world.run(ms), watched.view(0))
}

function block({ world }: Deployment, ...pairs: [number, number][]): void {
  for (const [a, b] of pairs) {
    world.conditions.cut(a, b)
    world.conditions.cut(b, a)
  }
  world.network.conditionsChanged()
}

it('shows a split for as long as it lasts, also while DNS fails', { tags: 'slow' }, () => {
  deploy((deployment, world) => {
    const all = deployment.joinAll([1, 2, 3, 4], { main })
    const after = watch(deployment)
    expect(after(3_000).problems).toEqual([])
    block(deployment, [1, 3], [1, 4], [2, 3], [2, 4])
    deployment.lookUp = () => throwError(() => new Error('ETIMEOUT'))
    expect(after(90_000).problems).toMatchObject([
      { type: 'cluster-split', text: text(`nodes ${nameOf(all[0])}, ${nameOf(all[1])}`) },
      { type: 'job-runs-twice', about: 'report' },
      { type: 'look-up-failed', about: 'shop.test', tone: 'warn' },
    ])
    expect(problemsOf(all[0])).toMatchObject([{ type: 'members-missing', text: text(`${nameOf(all[2])} at ${at(3)}`) }, { type: 'look-up-failed', cause: 'no-answer' }])
    expect(health(all[0].node).ready).toBe(true)
    expect(metricsText(all[0].node)).toMatch(/state="known"} 2\n.*state="missing"} 2\n/)
    world.heal()
    deployment.lookUp = () => of(['node-1'])
    expect([after(30_000).problems, all.flatMap(problemsOf)]).toEqual([[], []])
  })
})

it('shows one blocked pair, which only the other members list', { tags: 'slow' }, () => {
  deploy((deployment) => {
    const [one, two, three] = deployment.joinAll([1, 2, 3], { main })
    const after = watch(deployment)
    deployment.listed = [1]
    block(deployment, [2, 3])
    after(10_000)
    for (let second = 0; second < 30; second++) expect(after(1_000).problems).not.toEqual([])
    const pids = [two.node.pid, three.node.pid].sort()
    expect(after(30_000).problems).toMatchObject([{ type: 'cluster-split', pids }])
    expect([one, two].map((replica) => typesOf(problemsOf(replica)))).toEqual([[], ['members-missing']])
  })
})

it('misses a lost member that the seeds list under another name', () => {
  deploy((deployment, world) => {
    deployment.aliases.set('tcp://first:7200', at(1))
    const [, two] = deployment.joinAll([1, 2], { dns: '', seeds: ['tcp://first:7200'] })
    deployment.partition([1], [2])
    world.run(120_000)
    expect(problemsOf(two)).toMatchObject([{ type: 'members-missing', text: text('pod-1') }])
  })
})

it('misses a listed stranger that stays silent, but no retired seed and no closed port', () => {
  deploy((deployment, world) => {
    const [one] = deployment.joinAll([1, 2], { seeds: [at(5)] })
    deployment.partition([1, 2, 4])
    deployment.listed = [1, 2, 3, 4]
    world.run(30_000)
    expect(problemsOf(one)).toEqual([])
    world.run(30_000)
    expect(problemsOf(one)).toMatchObject([{ text: text(`a member that is still listed: ${at(3)}`) }])
    deployment.listed = [1, 2]
    world.run(15_000)
    expect(problemsOf(one)).toEqual([])
  })
})

it('raises no alarm in a rollout whose old hosts vanish and stay listed, or for a job that moves on', { tags: 'slow' }, () => {
  deploy((deployment) => {
    const withShortJob = (node: ClusterNode) => {
      main(node)
      onOneNode(node, 'short', () => timer(700)).pipe(repeat({ delay: () => (node.isClosing ? NEVER : of(0)) })).subscribe()
    }
    const old = deployment.joinAll([1, 2, 3], { main: withShortJob })
    const after = watch(deployment)
    for (const replica of old.slice(1)) {
      deployment.listed = [...deployment.listed, replica.host + 3]
      deployment.join(replica.host + 3, { main: withShortJob })
      deployment.close(replica)
      after(3_000)
    }
    deployment.partition([1, 5, 6, 9])
    const { problems, pastProblems } = after(30_000)
    expect([problems, pastProblems]).toEqual([[], []])
    after(20_000)
    expect(problemsOf(old[0])).toEqual([])
  })
})

it('takes a job to run if its owner does not report', () => {
  deploy((deployment, world) => {
    deployment.joinAll([1], { main: (node) => onOneNode(node, 'report', () => NEVER).subscribe() })
    world.run(1_000)
    deployment.join(2, { main })
    expect(watch(deployment)(15_000).problems).toEqual([])
  })
})

it('calls a crash loop by its name, however long the back-off', { tags: 'slow' }, () => {
  deploy((deployment, world) => {
    const [one, first] = deployment.joinAll([1, 2])
    let crashing = first
    const seen = [10, 20, 40, 80, 160, 300, 300].map((seconds) => {
      deployment.kill(crashing)
      world.run(1_000 * seconds)
      const types = typesOf(problemsOf(one)).filter((type) => /restarted|link/.test(type))
      crashing = deployment.join(2)
      world.run(3_000)
      return types.join()
    })
    expect(seen).toEqual(['', '', '', ...Array(4).fill('peer-restarted')])
    deployment.close(crashing)
    deployment.join(2)
    expect(metricsText(one.node)).toMatch(/peer_restarts_total.* 7\n/)
  })
})

it('names the secret if a rotation skips its first step', () => {
  deploy((deployment) => {
    deployment.joinAll([1])
    const { error } = deployment.join(2, { clusterSecret: `${secretOf(2)} ${secretOf(1)}` })
    expect(error).toMatchObject({ code: 'NOT_READY', message: text('first cluster secret') })
  })
})

it('says that an instance has joined only some of the members', () => {
  deploy((deployment, world) => {
    deployment.joinAll([1, 2])
    deployment.listed = [1]
    block(deployment, [2, 3])
    const three = deployment.join(3)
    expect(three.warnings).toEqual([text('only 1 of 2 other members')])
    world.run(50_000)
    expect(problemsOf(three)).toMatchObject([{ type: 'members-missing', text: text(at(2)) }])
  })
})

it('shows the port only where a host has several instances, and no service of the library', () => {
  deploy((deployment) => {
    const Prices = defineTopic({ name: 'prices', value: (value) => typeof value === 'number', retain: 1 })
    deployment.joinAll([1, 1, 2], { main: (node) => (main(node), listen(node, Prices).subscribe()) })
    const { nodes, services } = watch(deployment)(3_000)
    expect(nodes.map(({ host }) => host).sort()).toEqual(['pod-1:7200', 'pod-1:7201', 'pod-2'])
    expect(services).toEqual([])
  })
})

it('shows a name that does not resolve for as long as that lasts, and stays ready', () => {
  deploy((deployment, world) => {
    const { lookUp } = deployment
    deployment.lookUp = () => throwError(() => new Error('queryA ENOTFOUND shop.test'))
    const one = deployment.join(1)
    const gauge = () => /look_up_failing\S+ (\d)$/m.exec(metricsText(one.node))?.[1]
    world.run(30_000)
    expect([problemsOf(one), gauge(), one.warnings]).toEqual([[], '0', [text('headless Service')]])
    world.run(570_000)
    const fields = { type: 'look-up-failed', severity: 'error', pids: [one.node.pid], subject: 'shop.test', cause: 'not-found' }
    expect(problemsOf(one)).toMatchObject([{ ...fields, next: text('headless Service'), ageMs: expect.closeTo(600_000, -3) }])
    expect([health(one.node, { min: 0 }).ready, gauge()]).toEqual([true, '1'])
    Object.assign(deployment, { lookUp, listed: [1] })
    world.run(8_000)
    expect([problemsOf(one), gauge()]).toEqual([[], '0'])
  })
})

it('names the silent name server in the error of a command, and headless Services when it starts alone', () => {
  deploy((deployment, world) => {
    deployment.listed = [7]
    deployment.partition([1, 9])
    const one = deployment.join(1)
    world.run(6_000)
    expect(one.warnings.at(-1)).toMatch(/running alone.*headless Service/)
    deployment.lookUp = () => NEVER
    expect(deployment.join(9, { isClient: true }).error?.message).toContain('no name server answered')
  })
})

it('does not miss a member that left in order before this one came, although DNS still lists it', () => {
  deploy((deployment, world) => {
    const [, two] = deployment.joinAll([1, 2])
    deployment.close(two)
    world.run(100)
    deployment.partition([1, 3])
    deployment.listed = [1, 2, 3]
    const three = deployment.join(3)
    for (let second = 0; second < 90; second++) expect((world.run(1_000), problemsOf(three))).toEqual([])
  })
})

it('keeps blaming the secret while a process with another one restarts', () => {
  deploy((deployment, world) => {
    const [one] = deployment.joinAll([1])
    deployment.listed = [1, 2]
    const stranger = deployment.join(2, { clusterSecret: secretOf(2), minPeers: 0 })
    world.run(20_000)
    deployment.kill(stranger)
    deployment.partition([1])
    world.run(40_000)
    expect(problemsOf(one)).toMatchObject([{ type: 'members-missing', cause: 'refused', next: text('secrets') }])
  })
})

it.each([1, 2, 3, 4, 5])('refuses no member that calls while it joins in place of a killed process (seed %i)', (seed) => {
  deploy((deployment, world) => {
    const [one, two] = deployment.joinAll([1, 2], { insecure: true })
    const refusals: unknown[] = []
    one.node.events.subscribe((event) => event.type === 'refused-by-peer' && refusals.push(event))
    deployment.kill(two)
    deployment.lookUp = () => timer(2_500, one.local.scheduler).pipe(map(() => ['node-1', 'node-2']))
    deployment.join(2, { insecure: true })
    world.run(1_000)
    expect([refusals, deployment.areOneCluster()]).toEqual([[], true])
  }, seed)
})
