/** A few seeds of `bench -- shedding`. */
// @module-tag simulation
import { expect, it } from 'vitest'
import * as library from '../../../../../src/index.ts'
import * as nestjs from '../../../../../src/nestjs.ts'
import * as testing from '../../../../../src/testing.ts'
import { SHAPES, capacityOf } from '../../../../scenarios/flow/shapes.ts'
import { type Kind, WORKLOADS, compare } from '../../../../scenarios/flow/workloads.ts'

it.each(Object.keys(WORKLOADS) as Kind[])('shedding does no harm to the workload "%s"', (kind) => {
  const result = compare({ ...library, ...testing }, kind, kind === 'switchMap' ? [1, 2, 3, 4, 5, 6, 7, 8] : [1, 2, 3, 4])
  expect([result.harmed, result.fitted + result.without > 0]).toEqual([[], true])
  expect(result.with).toBeGreaterThanOrEqual((kind.startsWith('overload') ? 2 : 0.8) * result.without)
})

it.each(Object.keys(SHAPES) as (keyof typeof SHAPES)[])('"%s" keeps its capacity at twice the load', async (shape) => {
  expect(await capacityOf({ ...library, ...testing, ...nestjs }, shape, 2)).toBeGreaterThan(0.8)
})
