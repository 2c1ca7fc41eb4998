/** A node that moves to the address at which DNS lists it. */
import { firstValueFrom, of, throwError } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterError } from '../../../src/common/model/cluster-error.ts'
import { joinSettings } from '../../../src/discovery/joining/join-options.ts'
import { OwnPlace } from '../../../src/discovery/joining/own-place.ts'
import { internalsOf } from '../../../src/node/node-internals.ts'
import { World } from '../../node/world.ts'

const at = (host: string, port: number) => ({ scheme: 'tcp', host, port }) as const

/** The node listens at `old:7001`. Its attempts to move fail with these codes. */
function setUp(...failures: ('ADDRESS_IN_USE' | 'BIND_FAILED')[]) {
  const world = new World()
  const node = world.open(1, [1])
  const tried: string[] = []
  const move = vi.spyOn(internalsOf(node), 'move').mockImplementation((endpoint) => {
    const code = failures[tried.push(endpoint) - 1]
    return code === undefined ? of(undefined) : throwError(() => new ClusterError(code, endpoint))
  })
  onTestFinished(() => (move.mockRestore(), world.end()))
  const settings = joinSettings({ cluster: 'shop', port: 7_000, portCount: 3 })
  const place = new OwnPlace(node, at('old', 7_001), settings, async ([first]) => first!.host)
  const follow = (host: string) =>
    firstValueFrom(place.follow([at(host, 7_000)])).catch(({ code }) => code)
  return { place, tried, follow, fixed: new OwnPlace(node, at('old', 7_001), settings) }
}

it('stays if its address is right, or was given', async () => {
  const { tried, follow, fixed } = setUp()
  expect([await follow('old'), await firstValueFrom(fixed.follow([])), tried]).toEqual([
    false,
    false,
    [],
  ])
})

it('takes the first free port at the better address', async () => {
  const { place, tried, follow } = setUp('ADDRESS_IN_USE', 'ADDRESS_IN_USE')
  expect([await follow('new'), await follow('new'), place.endpoint]).toEqual([
    true,
    false,
    at('new', 7_002),
  ])
  expect(tried).toEqual(['tcp://new:7000', 'tcp://new:7001', 'tcp://new:7002'])
})

it.each([
  ['ADDRESS_IN_USE', 3],
  ['BIND_FAILED', 1],
] as const)('keeps its address after %s at %i ports', async (code, ports) => {
  const { place, tried, follow } = setUp(code, code, code)
  expect([await follow('new'), tried.length, place.endpoint]).toEqual([
    code,
    ports,
    at('old', 7_001),
  ])
})
