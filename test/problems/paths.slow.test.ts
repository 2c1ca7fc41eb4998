/** A path that drops large packets, second by second for some minutes. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { ClusterWatch } from '../../src/dashboard/server/cluster-watch.ts'
import { matrixOf } from '../../src/dashboard/server/matrix.ts'
import { at, deploy } from '../discovery/joining/deployment.ts'
import '../support/refuse-warnings.ts'
import { gaugeOf, main, pathsOf, problemsOf, publishLarge } from './large-messages.ts'

it('shows a path that drops large packets without a gap, and not as a slow consumer', () => {
  deploy((deployment, world) => {
    const [one, two, three] = deployment.joinAll([1, 2, 3], { main })
    const { process, node } = deployment.join(9, { isClient: true })
    const watch = new ClusterWatch(node)
    process.runAs(() => watch.run().subscribe())
    world.run(3_000)
    deployment.narrow.add(at(3))
    for (let second = 1; second <= 140; second++) {
      publishLarge(deployment, one, two)
      const types = problemsOf(one).map(({ type }) => type)
      if (second <= 10) expect(types).not.toContain('path-down')
      if (second >= 17) expect([gaugeOf(one), types.includes('path-down'), types.includes('backlog')], `${second}`).toEqual([1, true, false])
      if (second !== 30) continue
      const view = watch.view(0)
      const fields = { type: 'path-down', cause: 'stalled', about: `${three.node.pid}`, next: expect.stringContaining('MTU') }
      expect(view.problems).toMatchObject([fields])
      expect(matrixOf(view).flat().filter(({ isCut }) => isCut)).toHaveLength(4)
      expect([gaugeOf(three), one.node.links.value.get(three.node.pid)?.state]).toEqual([2, 'up'])
    }
    deployment.narrow.clear()
    world.run(80_000)
    expect([one, two, three].flatMap(pathsOf)).toEqual([])
  })
})
