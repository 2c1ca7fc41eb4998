/** The statistics of `bench --against`, on loads with known rates. */
import { expect, it } from 'vitest'
import { estimateRatio } from '../runner/interval.js'
import { alternateSlices } from '../runner/slices.js'

it('gives the geometric mean of the rounds, with its 95 % interval', () => {
  expect(estimateRatio([0.5, 2]).ratio).toBe(1)
  expect(estimateRatio([0.9])).toEqual({ ratio: 0.9, interval: null })
  expect(estimateRatio([0.88, 0.9, 0.92, 0.9])).toEqual({ ratio: 0.9, interval: [0.874, 0.926] })
})

it('keeps both builds open, alternates their order, and pairs each slice with its neighbour', async () => {
  const order: string[] = []
  let selected = ''
  const open = async (use: (loads: Record<string, () => Promise<Record<string, number>>>) => Promise<void>) => {
    const build = selected
    await use({ '': async () => (order.push(build), { rate: build === 'a' ? 9 : 10 }) })
    order.push(`close ${build}`)
  }
  const selectors = [() => void (selected = 'a'), () => void (selected = 'b')]
  const pairs = await alternateSlices([{ name: '', open }], selectors, { slices: 2, wanted: ['rate'] })
  expect(order.join(' ')).toBe('a b b a a b b a close b close a')
  expect(pairs).toEqual([1, 2].map(() => [{ rate: 9 }, { rate: 10 }]))
})
