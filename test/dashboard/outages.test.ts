/** What the dashboard says of instances that end. Host 9 is the dashboard. */
import { EMPTY, catchError, interval, mergeMap } from 'rxjs'
import { expect, it } from 'vitest'
import { serveDashboard } from '../../src/dashboard.ts'
import { ClusterWatch } from '../../src/dashboard/server/cluster-watch.ts'
import { LostInstances } from '../../src/dashboard/server/lost-instances.ts'
import { type ClusterNode, handle, request } from '../../src/index.ts'
import { type Deployment, deploy } from '../discovery/joining/deployment.ts'
import { Work, cluster } from '../services/flow/cluster.ts'

const named = (name: string) => ({ main: (node: ClusterNode) => void serveDashboard(node, { name }).subscribe() })

function watch(deployment: Deployment) {
  const { process, node } = deployment.join(9, { isClient: true })
  const watched = new ClusterWatch(node)
  process.runAs(() => watched.run().subscribe())
  const after = (ms: number) => (deployment.world.run(ms), watched.view(watched.choose(undefined)))
  after(3_000)
  return { after, watched, downAfter: (ms: number) => after(ms).problems.flatMap(({ type, pids }) => (type === 'node-down' ? pids : [])) }
}

it('shows each crashed instance until one of its name replaces it', { tags: 'slow' }, () => {
  deploy((deployment) => {
    const [one, two, three] = deployment.joinAll([1, 2, 3], named('orders'))
    const { downAfter, after } = watch(deployment)
    for (const replica of [one, two]) deployment.kill(replica)
    deployment.listed = [3, 4, 5, 6, 7]
    expect(downAfter(40_000).toSorted()).toEqual([one.node.pid, two.node.pid].toSorted())
    deployment.join(4, named('mailer'))
    expect(downAfter(5_000)).toHaveLength(2)
    deployment.close(three)
    deployment.join(5, named('orders'))
    expect(downAfter(5_000)).toHaveLength(2)
    deployment.join(6, named('orders'))
    expect(downAfter(5_000)).toHaveLength(1)
    deployment.join(7, named('orders'))
    expect([downAfter(5_000), after(0).nodes.length]).toEqual([[], 4])
  })
})

it('drops both instances if a replacement crashes at once, and is replaced too', () => {
  deploy((deployment) => {
    const [one] = deployment.joinAll([1, 2], named('orders'))
    const { downAfter } = watch(deployment)
    deployment.kill(one)
    deployment.listed = [2]
    const next = deployment.join(3, named('orders'))
    downAfter(3_000)
    deployment.kill(next)
    deployment.join(4, named('orders'))
    expect(downAfter(25_000)).toEqual([])
  })
})

it('takes no script for the replacement of an instance without a name', () => {
  deploy((deployment) => {
    const [one] = deployment.joinAll([1, 2], { main: (node) => void serveDashboard(node).subscribe() })
    const { downAfter } = watch(deployment)
    deployment.kill(one)
    deployment.listed = [2]
    downAfter(20_000)
    deployment.join(3)
    expect(downAfter(8_000)).toEqual([one.node.pid])
  })
})

it('shows a vanished instance for ten minutes, and as up if it returns', { tags: 'slow' }, () => {
  deploy((deployment, world) => {
    const [, two] = deployment.joinAll([1, 2], named('orders'))
    const { downAfter, after } = watch(deployment)
    deployment.partition([1, 9])
    expect(downAfter(60_000)).toEqual([two.node.pid])
    world.heal()
    expect([downAfter(40_000), after(0).nodes.map(({ state }) => state)]).toEqual([[], ['up', 'up']])
    deployment.kill(two)
    deployment.listed = [1]
    expect([downAfter(590_000), downAfter(20_000)]).toEqual([[two.node.pid], []])
  })
})

it('chooses another node if one closes, and has an error once none is left', () => {
  deploy((deployment) => {
    const [first, second] = deployment.joinAll([1, 2], named('orders')).toSorted((a, b) => a.node.pid - b.node.pid)
    const { after, watched } = watch(deployment)
    expect(after(0).chosen).toBe(first!.node.pid)
    deployment.close(first!)
    expect(after(2_000)).toMatchObject({ chosen: second!.node.pid, problems: [], pastProblems: [] })
    expect(watched.choose(first!.node.pid)).toBe(second!.node.pid)
    deployment.close(second!)
    expect(after(2_000)).toMatchObject({ nodes: [], problems: [{ type: 'no-node', tone: 'bad' }] })
  })
})

it('keeps both outages of a node, each with its gravest text', { tags: 'slow' }, () => {
  cluster((on, world) => {
    const start = () => {
      on(2, (node) => serveDashboard(node))
      on(2, (node) => handle(node, Work, ({ msg }) => msg, { offer: true }))
    }
    start()
    on(1, (node) => serveDashboard(node))
    on(1, (node) => interval(200).pipe(mergeMap((count) => request(node, 2, Work, count).pipe(catchError(() => EMPTY)))))
    const watched = world.as(3, (node) => new ClusterWatch(node))
    on(3, () => watched.run(), 2_500)
    for (const _ of [1, 2]) {
      world.crash(2)
      world.run(20_000)
      world.restart(2)
      start()
      world.run(20_000)
    }
    const texts = watched.view(1).pastProblems.map(({ text }) => text)
    expect(texts.filter((text) => text.startsWith('Node 2'))).toEqual([0, 1].map(() => expect.stringMatching(/^Node 2 is down/)))
    expect(texts.filter((text) => text.includes('failing'))).toEqual([0, 1].map(() => expect.stringMatching(/^100% /)))
  })
})

it('keeps a crash although another instance restarts soon afterwards', () => {
  deploy((deployment) => {
    const [one, two] = deployment.joinAll([1, 2, 3], named('orders'))
    const { downAfter } = watch(deployment)
    deployment.kill(one)
    deployment.listed = [2, 3, 4]
    downAfter(3_000)
    deployment.close(two)
    deployment.join(4, named('orders'))
    expect(downAfter(25_000)).toEqual([one.node.pid])
  })
})

it('keeps a crash although another instance restarts while a third is briefly silent', () => {
  const lost = new LostInstances()
  const note = (pid: number, state: string, nowMs: number) => lost.note({ pid, state, status: { process: { name: 'orders' } } } as never, nowMs)
  for (const pid of [1, 2, 3]) note(pid, 'up', 0)
  note(3, 'removed', 1)
  note(1, 'unresponsive', 2)
  lost.closed(2)
  for (const pid of [1, 4]) note(pid, 'up', 3)
  expect(lost.takeEnded(4)).toEqual([])
  note(5, 'up', 5)
  expect(lost.takeEnded(6)).toEqual([3])
})
