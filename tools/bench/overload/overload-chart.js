// @ts-check
/** Draws the results of `overload`: the answers above, and their p99 below. */
import { BLUE, FAINT, FONT, INK, RED, drawCharts } from '../../harness/chart.js'

/** @typedef {import('./overload.js').Point} Point */

/** Ours comes last, and so lies on top. Wider lines show beneath narrower ones at zero. */
const SERIES = [
  { contender: 'nest', label: 'NestJS over TCP', color: FAINT, width: 5, legendX: 320 },
  { contender: 'grpc', label: 'grpc-js with deadlines', color: RED, width: 2.5, legendX: 110 },
  { contender: 'rx-cluster', label: 'rx-cluster', color: BLUE, width: 2.5, legendX: 0 },
]
const TITLE = 'A provider under overload'
const TEXT = { fontFamily: FONT, fontSize: 13, fill: INK }
const MARGIN_LEFT = 64

/** @param {import('./overload.js').Data} data @returns {Promise<string>} the text of an SVG file */
export function drawOverload({ points, timeoutMs }) {
  const limits = [...new Set(points.map(({ limit }) => limit))]
  const loads = [...new Set(points.map(({ load }) => load))]
  const series = SERIES.filter(({ contender }) => points.some((one) => one.contender === contender))
  const shared = {
    width: 860,
    marginLeft: MARGIN_LEFT,
    marginRight: 24,
    fx: { domain: limits, axis: null, padding: 0.1 },
    x: {
      type: 'log',
      ticks: loads,
      tickFormat: (/** @type {number} */ load) => `${load}×`,
      label: null,
      tickSize: 0,
      tickPadding: 10,
      inset: 16,
    },
  }
  /** @param {any} Plot @param {(point: Point) => number | null} y */
  const curves = (Plot, y) =>
    series.flatMap(({ contender, color, width }) => {
      const own = points.filter((one) => one.contender === contender)
      const place = { fx: 'limit', x: 'load', y }
      return [
        Plot.lineY(own, { ...place, stroke: color, strokeWidth: width }),
        Plot.dot(own, { ...place, fill: color, stroke: 'white', r: 2.5 + 0.8 * width }),
      ]
    })
  /** Text above the first panel. @param {any} Plot @param {string} text @param {object} style */
  const heading = (Plot, text, style) =>
    Plot.text([text], {
      ...TEXT,
      fx: () => limits[0],
      frameAnchor: 'top-left',
      textAnchor: 'start',
      dx: 16 - MARGIN_LEFT,
      ...style,
    })
  const y = { label: null, grid: true, ticks: 5, tickSize: 0 }
  return drawCharts(
    TITLE,
    (/** @type {any} */ Plot) => ({
      ...shared,
      height: 370,
      marginTop: 126,
      marginBottom: 36,
      y: { ...y, domain: [0, 104], tickFormat: (/** @type {number} */ share) => `${share}%` },
      marks: [
        Plot.ruleY([0], { stroke: INK }),
        ...curves(Plot, ({ perSecond, capacity }) => (100 * perSecond) / capacity),
        heading(Plot, TITLE, { dy: -110, fontSize: 17, fontWeight: 600 }),
        ...series.toReversed().map(({ label, color, legendX }) =>
          heading(Plot, `● ${label}`, {
            dy: -82,
            dx: 16 - MARGIN_LEFT + legendX,
            fill: color,
            fontWeight: 600,
          }),
        ),
        heading(Plot, `answers within the timeout of ${timeoutMs} ms, as a share of the capacity`, {
          dy: -54,
          fill: FAINT,
        }),
        Plot.text(limits, {
          ...TEXT,
          fx: (/** @type {string} */ limit) => limit,
          frameAnchor: 'top',
          dy: -28,
          fontWeight: 600,
        }),
      ],
    }),
    (/** @type {any} */ Plot) => ({
      ...shared,
      height: 260,
      marginTop: 44,
      marginBottom: 60,
      y: { ...y, domain: [0, timeoutMs] },
      marks: [
        Plot.ruleY([0], { stroke: INK }),
        ...curves(Plot, ({ p99Ms }) => p99Ms),
        heading(Plot, 'p99 of those answers, in ms; no point where there was none', {
          dy: -32,
          fill: FAINT,
        }),
        Plot.text(limits, {
          ...TEXT,
          fx: (/** @type {string} */ limit) => limit,
          text: () => 'load, as a multiple of the capacity',
          frameAnchor: 'bottom',
          dy: 44,
          fill: FAINT,
        }),
      ],
    }),
  )
}
