/** A line chart over time. */
import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import Plot from 'uplot'
import { amount, clock, percent } from '../../problems/format.ts'

const HEIGHT_PX = 116
const SPAN_MS_MIN = 30_000

interface Series {
  readonly label: string
  /** The name of a CSS variable. */
  readonly colour: string
  readonly values: readonly (number | null)[]
}

interface ChartProps {
  readonly title: string
  readonly times: readonly number[]
  readonly series: readonly Series[]
  /** Whether the caption shows only the highest series, instead of all. */
  readonly showsHighest?: boolean
  readonly format?: (value: number | null | undefined) => string
}

export function Chart({ title, times, series, showsHighest, format = amount }: ChartProps): VNode {
  const element = useRef<HTMLDivElement>(null)
  const plot = useRef<Plot | null>(null)
  const [hovered, setHovered] = useState(-1)
  const colours = series.map(({ colour }) => colour)
  useEffect(() => {
    const parent = element.current as HTMLDivElement
    const created = (plot.current = new Plot(optionsOf(colours, format, setHovered), [], parent))
    const observer = new ResizeObserver(() =>
      created.setSize({ width: parent.clientWidth, height: HEIGHT_PX }),
    )
    observer.observe(parent)
    return () => {
      observer.disconnect()
      created.destroy()
    }
  }, [colours.join()])
  useEffect(() => {
    plot.current?.setData([[...times], ...series.map(({ values }) => [...values])])
  }, [times, series])
  const present = series.map((one) => ({ ...one, value: one.values.at(hovered) }))
  const highest = present
    .filter(({ value }) => value)
    .sort((a, b) => (b.value ?? 0) - (a.value ?? 0))
  return (
    <figure>
      <figcaption>
        <h3>{title}</h3>
        {(showsHighest ? highest.slice(0, 1) : present).map(({ label, colour, value }) => (
          <span class="muted">
            <b style={{ color: `var(--${colour})` }}>{format(value)}</b> {label}
          </span>
        ))}
      </figcaption>
      <div ref={element} class="chart" aria-hidden="true" />
    </figure>
  )
}

function optionsOf(
  colours: readonly string[],
  format: (value: number) => string,
  onHover: (index: number) => void,
): Plot.Options {
  // Read colours at each redraw, to follow a switch between light and dark mode.
  const colour =
    (name: string, alpha = '') =>
    (): string =>
      getComputedStyle(document.body).getPropertyValue(`--${name}`) + alpha
  const axis = {
    stroke: colour('muted'),
    font: '11px system-ui, sans-serif',
    ticks: { show: false },
  }
  return {
    width: 300,
    height: HEIGHT_PX,
    ms: 1,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? -1)] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - SPAN_MS_MIN), max] },
      y: { range: (_, _min, max) => [0, Math.max(max * 1.15, format === percent ? 10 : 0) || 1] },
    },
    axes: [
      { ...axis, size: 22, space: 80, grid: { show: false }, values: (_, all) => all.map(clock) },
      {
        ...axis,
        size: 54,
        space: 24,
        grid: { stroke: colour('line'), width: 1 },
        values: (_, all) => all.map((value) => format(value)),
      },
    ],
    series: [
      {},
      ...colours.map((name) => {
        return {
          stroke: colour(name),
          ...(colours.length <= 2 && { fill: colour(name, '12') }),
          width: 1.5,
          points: { show: false },
        }
      }),
    ],
  }
}
