/** `bench -- overload` with one light load, and its chart. */
import { expect, it } from 'vitest'
import { drawOverload } from '../overload/overload-chart.js'
import { lines, run } from '../overload/overload.js'

it('every installed contender answers a light load, and the chart names it', async () => {
  const result = await run({ seconds: 1, loads: '0.2', calls: 8, plot: false, redraw: false }, () => {})
  expect(result.points).toHaveLength(3 * (3 - Object.keys(result.absent).length))
  for (const point of result.points) expect(point.perSecond).toBeGreaterThan(0)
  expect(lines(result).join('\n')).toContain('rx-cluster')
  expect(await drawOverload(result)).toContain('rx-cluster')
}, 180_000)
