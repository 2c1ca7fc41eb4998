/** Draws the memory and the event loops of a soak over time, above its faults. */
import { BLUE, FAINT, FONT, INK, RED, drawCharts } from '../../harness/chart.js'
import { FAULT_KINDS } from './fault-kinds.js'

const TITLE = 'Memory, event loops and faults of a soak'

/** @returns the text of an SVG file */
export function drawCurves({ samples, faults }) {
  const points = samples.map(({ pid, incarnation, atMs, rssMb, loopDelayMs }) => ({
    // A process that starts again begins a new line.
    line: `${pid}.${incarnation}`,
    seconds: atMs / 1_000,
    rssMb,
    loopDelayMs: Math.max(1, loopDelayMs),
  }))
  const firstMs = samples.reduce((least, { atMs }) => Math.min(least, atMs), Infinity)
  const lastMs = samples.reduce((most, { atMs }) => Math.max(most, atMs), firstMs)
  const bars = faults.map(({ kind, startMs, endMs = lastMs }) => ({
    kind,
    from: startMs / 1_000,
    // The shortest would not be seen.
    to: Math.max(endMs, startMs + (lastMs - firstMs) / 400) / 1_000,
  }))
  const x = { domain: [firstMs / 1_000, lastMs / 1_000], label: null, tickSize: 0 }
  const panel = { width: 860, marginLeft: 88, marginTop: 44, marginRight: 24, x }
  const heading = (Plot, text) =>
    Plot.text([text], {
      ...{ frameAnchor: 'top-left', dx: -72, dy: -30, textAnchor: 'start' },
      ...{ fontFamily: FONT, fontSize: 15, fontWeight: 600, fill: INK },
    })
  const lines = (Plot, y, text, scale) => ({
    ...panel,
    height: 220,
    y: { label: null, tickSize: 0, ...scale },
    marks: [
      heading(Plot, text),
      Plot.gridY(scale.ticks),
      Plot.lineY(points, {
        ...{ x: 'seconds', y, z: 'line', stroke: BLUE },
        ...{ strokeWidth: 1.2, strokeOpacity: 0.6 },
      }),
    ],
  })
  return drawCharts(
    TITLE,
    (Plot) =>
      lines(Plot, 'rssMb', 'resident memory of each process, MiB', { zero: true, ticks: 5 }),
    (Plot) =>
      lines(Plot, 'loopDelayMs', 'longest delay of each event loop in a second, ms', {
        type: 'log',
        tickFormat: (value) => value.toLocaleString('en-US'),
        ticks: [1, 10, 100, 1_000, 10_000],
        domain: [1, 10_000],
        clamp: true,
      }),
    (Plot) => ({
      ...panel,
      height: 270,
      marginBottom: 40,
      y: { domain: Object.keys(FAULT_KINDS), label: null, tickSize: 0 },
      marks: [
        heading(Plot, 'faults by time, s'),
        Plot.ruleY(Object.keys(FAULT_KINDS), { stroke: FAINT, strokeOpacity: 0.2 }),
        Plot.barX(bars, {
          x1: 'from',
          x2: 'to',
          y: 'kind',
          fill: RED,
          insetTop: 3,
          insetBottom: 3,
        }),
      ],
    }),
  )
}
