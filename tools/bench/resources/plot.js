/** Plots the results of `scale` by number of nodes into docs/appendix/scale.svg and docs/appendix/scale.json. */
import { readFileSync, writeFileSync } from 'node:fs'
import { BLUE, FAINT, FONT, INK, RED, drawCharts } from '../../harness/chart.js'
import { scale } from './scale.js'

const DATA = new URL('../../../docs/appendix/scale.json', import.meta.url)
const PICTURE = new URL('../../../docs/appendix/scale.svg', import.meta.url)

/** Nodes on the x axis, by the number of processes that share them. */
const SIZES = {
  1: [10, 50, 100, 150, 200, 300, 500, 700],
  4: [10, 50, 100, 150, 200, 300, 500, 700, 1_000],
}

/** Small clusters broadcast until this many deliveries, large ones once. */
const DELIVERIES = 200_000

const COLORS = { 1: BLUE, 4: RED }

export const about = 'plots delivered messages per second by nodes, into docs'

export const options = {
  runs: { default: 3, about: 'runs of each size; the figure is their median' },
  redraw: { default: 0, min: 0, about: '1 draws docs/appendix/scale.json without measuring' },
}

/** It writes into docs. */
export const onlyByName = true

export async function run({ runs, redraw }, log) {
  const data = redraw > 0 ? JSON.parse(readFileSync(DATA, 'utf8')) : await measure(runs, log)
  writeFileSync(DATA, `${JSON.stringify(data, null, 2)}\n`)
  writeFileSync(PICTURE, await draw(data.points))
  return { name: 'plot', ...data }
}

export function lines({ points }) {
  return points.map(
    ({ nodes, processes, perSecond }) =>
      `  ${String(nodes).padStart(5)} nodes in ${processes}  ${count(perSecond).padStart(10)} delivered/s`,
  )
}

async function measure(runs, log) {
  const points = []
  for (const [shared, sizes] of Object.entries(SIZES)) {
    const processes = Number(shared)
    for (const nodes of sizes) {
      const rounds = Math.max(1, Math.round(DELIVERIES / (nodes * (nodes - 1))))
      const results = []
      for (let index = 0; index < runs; index++)
        results.push(await scale({ nodes, processes, rounds }, log))
      const wrong = results.find(({ lost, duplicated }) => lost !== 0 || duplicated !== 0)
      if (wrong !== undefined) throw new Error(`nothing is plotted: ${JSON.stringify(wrong)}`)
      const median = results.toSorted((a, b) => a.seconds - b.seconds)[Math.floor(runs / 2)]
      points.push({
        nodes,
        processes,
        rounds,
        seconds: median.seconds,
        perSecond: Math.round(median.delivered / median.seconds),
      })
    }
  }
  return { runs, points }
}

/** @returns the text of an SVG file */
function draw(points) {
  const ends = Object.keys(SIZES).map((processes) =>
    points.findLast((point) => point.processes === Number(processes)),
  )
  const most = Math.max(...points.map(({ perSecond }) => perSecond))
  const title = 'Every node broadcasts to every other: messages delivered per second'
  const text = { fontFamily: FONT, fontSize: 13, fill: INK }
  return drawCharts(title, (Plot) => ({
    width: 860,
    height: 460,
    marginTop: 74,
    marginRight: 132,
    marginBottom: 56,
    marginLeft: 76,
    x: {
      domain: [0, 1_000],
      label: null,
      ticks: [10, 100, 200, 300, 500, 700, 1_000],
      tickFormat: count,
      tickSize: 0,
      tickPadding: 10,
    },
    y: {
      domain: [0, most * 1.08],
      label: null,
      grid: true,
      ticks: 6,
      tickFormat: count,
      tickSize: 0,
    },
    color: { domain: [1, 4], range: [COLORS[1], COLORS[4]] },
    marks: [
      Plot.ruleY([0], { stroke: INK }),
      Plot.lineY(points, { x: 'nodes', y: 'perSecond', stroke: 'processes', strokeWidth: 2.5 }),
      Plot.dot(points, {
        x: 'nodes',
        y: 'perSecond',
        fill: 'processes',
        stroke: 'white',
        strokeWidth: 1.5,
        r: 4.5,
      }),
      Plot.text(ends, {
        ...text,
        x: 'nodes',
        y: 'perSecond',
        text: ({ processes }) => (processes === 1 ? 'in one process' : `in ${processes} processes`),
        fill: 'processes',
        fontWeight: 600,
        textAnchor: 'start',
        dx: 12,
      }),
      Plot.text([title], {
        ...text,
        frameAnchor: 'top-left',
        textAnchor: 'start',
        dx: -60,
        dy: -50,
        fontSize: 17,
        fontWeight: 600,
      }),
      Plot.text(['messages per second'], {
        ...text,
        frameAnchor: 'top-left',
        textAnchor: 'start',
        dx: -60,
        dy: -22,
        fill: FAINT,
      }),
      Plot.text(['nodes, over TCP on one machine'], {
        ...text,
        frameAnchor: 'bottom',
        dy: 44,
        fill: FAINT,
      }),
    ],
  }))
}

function count(value) {
  return value.toLocaleString('en-US')
}
