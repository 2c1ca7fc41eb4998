/**
 * The MessagePack codec beside msgpackr and JSON: CPU time for each message, and what each codec
 * accepts without an error.
 *
 * rx-cluster's codec checks a message while it encodes and decodes. The others do not; their
 * checked figures include a separate walk over the message (`codec-check.js`). That walk cannot
 * find what a decoder has already accepted, such as a duplicate key.
 */
import { absence } from '../runner/contenders.js'
import { median, ratio } from '../runner/contest.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { CASES, outcomeOf } from './codec-acceptance.js'
import { SHAPES } from './codec-messages.js'

/** @typedef {{ name: string, isChecked?: boolean }} Column */

const WORKER = new URL('codec-worker.js', import.meta.url)
const OURS = 'rx-cluster'
const ENDS = ['encode', 'decode']
/** @type {Record<string, Column>} */
const COLUMNS = {
  [OURS]: { name: OURS },
  'msgpackr, checked': { name: 'msgpackr', isChecked: true },
  msgpackr: { name: 'msgpackr' },
  JSON: { name: 'JSON' },
}
/** @type {Record<string, Column>} */
const MORE_COLUMNS = {
  '@msgpack/msgpack, checked': { name: '@msgpack/msgpack', isChecked: true },
  'cbor-x, checked': { name: 'cbor-x', isChecked: true },
}
/** The rounds that are not counted, in which V8 optimizes each codec for all shapes. */
const WARM_UP_ROUNDS = 3

export const about = 'MessagePack codec beside msgpackr and JSON, on messages that all differ'

export const options = {
  ms: { default: 30, about: 'least milliseconds per measurement' },
  runs: { default: 7, about: 'rounds; a figure is their median' },
  all: { default: false, about: 'also @msgpack/msgpack and cbor-x' },
  cases: { default: 1, min: 0, about: '0 skips the table of what each accepts' },
}

/** @returns the figures by shape and column, and the outcome of each case */
export async function run({ ms, runs, all, cases }, log) {
  const wanted = Object.entries({ ...COLUMNS, ...(all && MORE_COLUMNS) })
  const reasons = wanted.map(([, { name }]) => [name, absence(name)])
  const absent = Object.fromEntries(reasons.filter(([, reason]) => reason !== undefined))
  const columns = wanted.filter(([, { name }]) => !(name in absent))
  const shapes = await measureColumns(columns, ms, runs, log)
  const binary = namesOf(columns).filter((name) => name !== 'JSON')
  const acceptance = cases === 0 ? undefined : await acceptanceOf(binary, log)
  return { name: 'codec', ms, runs, shapes, acceptance, absent }
}

export const figures = Object.fromEntries(
  Object.keys(SHAPES).flatMap((shape) => ENDS.map((end) => [`${shape}: ${end}Ns`, 'lower'])),
)

/** One measurement of rx-cluster's codec. */
export async function measure({ ms }, log) {
  const shapes = await measureColumns([[OURS, COLUMNS[OURS]]], ms, 3, log)
  return Object.fromEntries(
    Object.entries(shapes).flatMap(([shape, cells]) =>
      ENDS.map((end) => [`${shape}: ${end}Ns`, cells[OURS][`${end}Ns`]]),
    ),
  )
}

/** Draws the result of `run`. */
export function lines({ shapes, acceptance, absent }) {
  const labels = Object.keys(Object.values(shapes)[0])
  const rows = Object.entries(shapes).map(([shape, cells]) => [
    shape,
    cells[OURS].bytes.toLocaleString('en-US'),
    ...labels.map((label) => describeCell(label, cells[label])),
  ])
  const note = "  In brackets: rx-cluster's time for both steps, divided by that column's."
  const missing = Object.entries(absent).map(([name, reason]) => `  ${name}: absent, ${reason}`)
  const accepted = acceptance === undefined ? [] : ['', ...drawAcceptance(acceptance)]
  const head = ['µs to encode / decode', 'bytes', ...labels]
  return [...drawTable([head, ...rows], 1), note, ...missing, ...accepted]
}

/**
 * Measures each shape in all columns before the next shape, so that the machine's load affects
 * all columns alike.
 *
 * @type {(columns: [string, Column][], ms: number, runs: number, log: Function) => Promise<object>}
 */
async function measureColumns(columns, ms, runs, log) {
  const pool = new WorkerPool()
  try {
    const opening = namesOf(columns).map(async (name) => [name, await openEnds(pool, name)])
    const contenders = Object.fromEntries(await Promise.all(opening))
    const samples = []
    for (let round = -WARM_UP_ROUNDS; round < runs; round++) {
      for (const shape of Object.keys(SHAPES)) {
        for (const [label, { name, isChecked }] of columns) {
          const { ends, sizes } = contenders[name]
          if (!(shape in sizes)) continue
          const ns = []
          for (const end of ends) ns.push(await end.call('time', { shape, isChecked, ms }))
          if (round >= 0) samples.push({ shape, label, ns, bytes: sizes[shape] })
        }
      }
      if (round >= 0) log(`  round ${round + 1} of ${runs}`)
    }
    const samplesOf = (shape) => samples.filter((sample) => sample.shape === shape)
    return Object.fromEntries(Object.keys(SHAPES).map((shape) => [shape, cellsOf(samplesOf(shape))]))
  } finally {
    pool.terminate()
  }
}

/** @type {(pool: WorkerPool, name: string) => Promise<{ ends: object[], sizes: object }>} */
async function openEnds(pool, name) {
  const ends = ENDS.map(() => pool.start(WORKER))
  const [sizes] = await Promise.all(ends.map((worker, at) => worker.call('open', { name, end: ENDS[at] })))
  return { ends, sizes }
}

/** Returns the figures of one shape by column. @type {(samples: object[]) => object} */
function cellsOf(samples) {
  const of = (label) => samples.filter((sample) => sample.label === label)
  const totalsOf = (label) => of(label).map(({ ns: [encodeNs, decodeNs] }) => encodeNs + decodeNs)
  const cellOf = (label) => ({
    bytes: of(label)[0].bytes,
    encodeNs: Math.round(median(of(label).map(({ ns }) => ns[0]))),
    decodeNs: Math.round(median(of(label).map(({ ns }) => ns[1]))),
    oursVsThis: ratio(totalsOf(OURS), totalsOf(label)),
  })
  return Object.fromEntries(samples.map(({ label }) => [label, cellOf(label)]))
}

/** @type {(columns: [string, Column][]) => string[]} */
function namesOf(columns) {
  return [...new Set(columns.map(([, { name }]) => name))]
}

/** Every case of every contender, a few at a time: some take all memory that they may. */
async function acceptanceOf(present, log) {
  const table = {}
  for (const name of CASES) {
    const outcomes = await Promise.all(present.map((contender) => outcomeOf(contender, name)))
    table[name] = Object.fromEntries(present.map((contender, at) => [contender, outcomes[at]]))
    log(`  ${name}: ${outcomes.join(' | ')}`)
  }
  return table
}

/** @type {(acceptance: Record<string, Record<string, string>>) => string[]} */
function drawAcceptance(acceptance) {
  const rows = Object.entries(acceptance).map(([name, outcomes]) => [name, ...Object.values(outcomes)])
  return drawTable([['', ...Object.keys(Object.values(acceptance)[0])], ...rows])
}

/** @type {(label: string, cell: object | undefined) => string} */
function describeCell(label, cell) {
  if (cell === undefined) return ''
  const us = (ns) => (ns / 1_000).toLocaleString('en-US', { maximumSignificantDigits: 3 })
  const times = `${us(cell.encodeNs)} / ${us(cell.decodeNs)}`
  return label === OURS ? times : `${times} (${cell.oursVsThis.toFixed(2)})`
}

/** @param numbersFrom the first column that is aligned to the right */
function drawTable(rows, numbersFrom = Infinity) {
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)))
  return rows.map((row) => {
    const cells = row.map((cell, column) =>
      column >= numbersFrom ? cell.padStart(widths[column]) : cell.padEnd(widths[column]),
    )
    return `  ${cells.join('  ').trimEnd()}`
  })
}
