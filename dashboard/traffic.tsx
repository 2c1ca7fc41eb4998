/** Rates, queues and round trips over time. */
import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import Plot from 'uplot'
import type { ClusterView, Measures, Point } from '../src/cli/dashboard/view.ts'
import { amount, clock } from './format.ts'
import { Panel } from './parts.tsx'

const HEIGHT_PX = 116
const SPAN_MS_MIN = 30_000
const COLOURS = ['sent', 'received']

export function Traffic({ view }: { readonly view: ClusterView }): VNode {
  const [isOfNode, setIsOfNode] = useState(false)
  const points = isOfNode ? view.chosenHistory : view.history
  const tools = [false, true].map((value) => (
    <button aria-pressed={isOfNode === value} onClick={() => setIsOfNode(value)}>
      {value ? `Node ${view.chosen}` : 'All nodes'}
    </button>
  ))
  return (
    <Panel title="Traffic" note="On all channels" tools={tools}>
      <div class="thirds">
        <Chart
          title="Envelopes per second"
          points={points}
          series={{ sent: 'sent', received: 'received' }}
        />
        <Chart title="Queues" points={points} series={{ 'in flight': 'inFlight' }} />
        <Chart
          title="Round trip (ms)"
          points={points}
          series={{ median: 'medianMs', slowest: 'slowestMs' }}
        />
      </div>
    </Panel>
  )
}

interface ChartProps {
  readonly title: string
  readonly points: readonly Point[]
  /** By label. */
  readonly series: Readonly<Record<string, keyof Measures>>
}

function Chart({ title, points, series }: ChartProps): VNode {
  const element = useRef<HTMLDivElement>(null)
  const plot = useRef<Plot | null>(null)
  const [hovered, setHovered] = useState(-1)
  const keys = Object.values(series)
  useEffect(() => {
    const parent = element.current as HTMLDivElement
    const created = (plot.current = new Plot(optionsOf(keys.length, setHovered), [], parent))
    const observer = new ResizeObserver(() =>
      created.setSize({ width: parent.clientWidth, height: HEIGHT_PX }),
    )
    observer.observe(parent)
    return () => {
      observer.disconnect()
      created.destroy()
    }
  }, [])
  useEffect(() => {
    const values = keys.map((key) => points.map((point) => point[key] ?? null))
    plot.current?.setData([points.map(({ atMs }) => atMs), ...values])
  }, [points])
  return (
    <figure>
      <figcaption>
        <h3>{title}</h3>
        {Object.entries(series).map(([label, key], index) => (
          <span class="muted">
            <b class={COLOURS[index]}>{amount(points.at(hovered)?.[key])}</b> {label}
          </span>
        ))}
      </figcaption>
      <div ref={element} class="chart" aria-hidden="true" />
    </figure>
  )
}

function optionsOf(count: number, onHover: (index: number) => void): Plot.Options {
  // Read at each redraw, to follow a change between light and dark.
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
      y: { range: (_, _min, max) => [0, Math.max(2, max * 1.15)] },
    },
    axes: [
      { ...axis, size: 22, space: 90, grid: { show: false }, values: (_, all) => all.map(clock) },
      {
        ...axis,
        size: 42,
        space: 24,
        grid: { stroke: colour('line'), width: 1 },
        values: (_, all) => all.map((value) => amount(value)),
      },
    ],
    series: [
      {},
      ...COLOURS.slice(0, count).map((name) => {
        return {
          stroke: colour(name),
          fill: colour(name, '12'),
          width: 1.5,
          points: { show: false },
        }
      }),
    ],
  }
}
