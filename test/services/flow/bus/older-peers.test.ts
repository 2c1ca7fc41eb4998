/** A cluster on a bus does not look healthy beside a node of the previous release. */
import { of } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { FEATURE } from '../../../../src/services/flow/association/packet.ts'
import { Directory } from '../../../../src/services/flow/directory/directory.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { World } from '../../../../src/testing.ts'
import { collectWarnings } from '../../../api/kit.ts'
import { News, Numbers, type On, cluster } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

/** The running process of node 3 omits the feature bit, and checks no other node for it. */
function makeOlder(world: World) {
  const { directory } = flowOf('test', world.node(3))
  const { get } = Object.getOwnPropertyDescriptor(Directory.prototype, 'features')!
  Object.defineProperty(directory, 'features', { get: () => get!.call(directory) & ~FEATURE.allRecords })
  const check = vi.spyOn(directory.olderPeers, 'met').mockImplementation(() => {})
  onTestFinished(() => check.mockRestore())
}

const problemsOf = (world: World) =>
  (world.as(1, (node) => rx.health(node)).problems ?? []).filter(({ type }) => type === 'older-release')

const publishAndWait = (on: On) =>
  on(1, (node) => (rx.publishOne(node, News, 'a', 1), rx.whenPublished(node, News)), 500).values

it('reports an older peer by pid until it is replaced, and confirms no message meanwhile', () => {
  const warnings = collectWarnings()
  withBus()
  cluster((on, world) => {
    makeOlder(world)
    on(3, (node) => rx.listen(node, News), 500)
    expect([publishAndWait(on), publishAndWait(on)]).toEqual([[false], [false]])
    expect(problemsOf(world)).toMatchObject([{ severity: 'error', pids: [3], next: expect.stringContaining('Stop all nodes') }])
    world.as(3, (node) => void node.close())
    world.run(1_000)
    world.restart(3)
    on(3, (node) => rx.listen(node, News), 30_000)
    expect([publishAndWait(on), problemsOf(world)]).toEqual([[true], []])
  })
  expect(warnings).toEqual([expect.stringMatching(/node 1 has met node 3 of an older release: stop all nodes/)])
})

it('reports an older peer only once this node depends on the directory', () => {
  const warnings = collectWarnings()
  withBus()
  cluster((on, world) => {
    makeOlder(world)
    on(3, (node) => rx.serve(node, Numbers, () => of(1)))
    expect(on(1, (node) => rx.observe(node, 3, Numbers, 0), 500).values).toEqual([1])
    expect(problemsOf(world)).toEqual([])
    on(1, (node) => rx.listen(node, News))
    expect(problemsOf(world)).toHaveLength(1)
  })
  expect(warnings).toHaveLength(1)
})

it('reports an older peer that begins to use services later, and dials nobody', () => {
  const warnings = collectWarnings()
  withBus()
  cluster((on, world) => {
    on(1, (node) => rx.listen(node, News), 2_000)
    makeOlder(world)
    const { mesh } = flowOf('test', world.node(3))
    world.as(3, () => mesh.listen())
    world.run(2_000)
    expect(problemsOf(world)).toEqual([])
    world.as(3, () => mesh.bus!.publish('q.offer.work', new Uint8Array()))
    world.run(100)
    expect(problemsOf(world)).toMatchObject([{ pids: [3] }])
  })
  expect(warnings).toHaveLength(1)
})

it('reports nothing without a bus', () =>
  cluster((on, world) => {
    makeOlder(world)
    on(3, (node) => rx.listen(node, News), 500)
    expect([publishAndWait(on), problemsOf(world)]).toEqual([[true], []])
  }))
