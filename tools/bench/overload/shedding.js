// @ts-check
/** Does shedding harm a workload? Each seed runs in the simulator with and without it. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { compile, compiled } from '../simulation/compiled.js'

/** @typedef {ReturnType<typeof import('../../../test/scenarios/flow/workloads.ts').compare>} Row */
/** @typedef {{ shape: string, loads: number[], shares: number[] }} Capacity */

export const about = 'answers of many kinds of workload with and without shedding, in the simulator'

export const options = {
  seeds: { default: 100, about: 'seeds of each kind' },
  only: { default: '', about: 'only the kinds with this text in their name' },
  build: { default: '', about: 'shed with the build in this folder, which must use the same copy of RxJS' },
}

export const onlyByName = true

/** @param {string} folder */
async function load(folder) {
  const entry = (/** @type {string} */ name) => import(pathToFileURL(join(folder, `dist/${name}.js`)).href)
  return { ...(await entry('index')), ...(await entry('testing')), ...(await entry('nestjs')) }
}

/** @param {{ seeds: number, only: string, build: string }} settings @param {(line: string) => void} log */
export async function run({ seeds, only, build }, log) {
  compile()
  const { WORKLOADS, compare } = await import(compiled('test/scenarios/flow/workloads.ts').href)
  const kinds = Object.keys(WORKLOADS).filter((kind) => kind.includes(only))
  const { SHAPES, LOADS, capacityOf, compareNest } = await import(compiled('test/scenarios/flow/shapes.ts').href)
  const shapes = Object.keys(SHAPES).filter((shape) => shape.includes(only))
  if (kinds.length + shapes.length === 0)
    throw new Error(`--only: expected a part of ${Object.keys({ ...WORKLOADS, ...SHAPES }).join(', ')}`)
  const own = await load(join(import.meta.dirname, '../../..'))
  const shedder = build === '' ? own : await load(build)
  const all = Array.from({ length: seeds }, (_, index) => index + 1)
  /** @type {Row[]} */
  const rows = kinds.map((kind) => (log(`  ${kind}`), compare(own, kind, all, shedder)))
  if (shapes.includes('Nest on a pool')) rows.push(await compareNest(own, all))
  /** @type {Capacity[]} */
  const capacities = []
  for (const shape of shapes) {
    /** @type {number[]} */
    const shares = []
    for (const load of LOADS) shares.push(await capacityOf(shedder, shape, load))
    capacities.push({ shape, loads: LOADS, shares })
  }
  if (capacities.some(({ shares }) => Math.min(...shares) < 0.8)) process.exitCode = 1
  if (rows.some((row) => row.harmed.length > 0 || row.with < 0.8 * row.without)) process.exitCode = 1
  return { name: 'shedding', seeds, rows, capacities }
}

/** @param {{ rows: Row[], capacities: Capacity[] }} result */
export function lines({ rows, capacities }) {
  /** @param {string} name @param {(string | number)[]} cells */
  const line = (name, cells) => `  ${name.padEnd(30)}${cells.map((cell) => `${cell}`.padStart(10)).join('')}`
  return [
    '  Seeds that fit without shedding, those that it harms, and the answers of the other seeds',
    line('', ['fit', 'harmed', 'without', 'with', 'ratio']),
    ...rows.map((row) =>
      line(row.kind, [row.fitted, row.harmed.length, row.without, row.with, row.without ? (row.with / row.without).toFixed(2) : '-']),
    ),
    ...capacities.slice(0, 1).flatMap(({ loads }) => ['', line('Share of the capacity at load', loads)]),
    ...capacities.map(({ shape, shares }) => line(shape, shares.map((share) => `${Math.round(100 * share)}%`))),
  ]
}
