// @ts-check
/** Does shedding harm a workload? Each seed runs in the simulator with and without it. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { compile, compiled } from '../simulation/compiled.js'

/** @typedef {ReturnType<typeof import('../../test/scenarios/flow/workloads.ts').compare>} Row */

export const about = 'answers of ten kinds of workload with and without shedding, in the simulator'

export const options = {
  seeds: { default: 100, about: 'seeds of each kind' },
  only: { default: '', about: 'only the kinds with this text in their name' },
  build: { default: '', about: 'shed with the build in this folder, which must use the same copy of RxJS' },
}

export const onlyByName = true

/** @param {string} folder */
async function load(folder) {
  const entry = (/** @type {string} */ name) => import(pathToFileURL(join(folder, `dist/${name}.js`)).href)
  return { ...(await entry('index')), ...(await entry('testing')) }
}

/** @param {{ seeds: number, only: string, build: string }} settings @param {(line: string) => void} log */
export async function run({ seeds, only, build }, log) {
  compile()
  const { WORKLOADS, compare } = await import(compiled('test/scenarios/flow/workloads.ts').href)
  const kinds = Object.keys(WORKLOADS).filter((kind) => kind.includes(only))
  if (kinds.length === 0) throw new Error(`--only: expected a part of ${Object.keys(WORKLOADS).join(', ')}`)
  const own = await load(join(import.meta.dirname, '../..'))
  const shedder = build === '' ? own : await load(build)
  const all = Array.from({ length: seeds }, (_, index) => index + 1)
  /** @type {Row[]} */
  const rows = kinds.map((kind) => (log(`  ${kind}`), compare(own, kind, all, shedder)))
  if (rows.some((row) => row.harmed.length > 0 || row.with < 0.8 * row.without)) process.exitCode = 1
  return { name: 'shedding', seeds, rows }
}

/** @param {{ rows: Row[] }} result */
export function lines({ rows }) {
  /** @param {string} name @param {(string | number)[]} cells */
  const line = (name, cells) => `  ${name.padEnd(30)}${cells.map((cell) => `${cell}`.padStart(10)).join('')}`
  return [
    '  Seeds that fit without shedding, those that it harms, and the answers of the other seeds',
    line('', ['fit', 'harmed', 'without', 'with', 'ratio']),
    ...rows.map((row) =>
      line(row.kind, [row.fitted, row.harmed.length, row.without, row.with, row.without ? (row.with / row.without).toFixed(2) : '-']),
    ),
  ]
}
