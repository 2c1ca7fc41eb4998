/** The link matrix, which shows how each node sees each peer. */
import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import type { NodeView } from '../server/view.ts'
import { hasFailed } from '../../problems/evidence.ts'
import { labelOf } from '../../problems/format.ts'
import type { Cell, LinkKind } from '../server/matrix.ts'
import { Panel } from './parts.tsx'

const WIDTH_PX_MAX = 560
const SPACING_PX = 2
const DIGIT_PX = 8
/** Longer labels, such as pids from IPv4 addresses, are rotated to keep columns narrow. */
const UPRIGHT_DIGITS_MAX = 3
const SPACED_MAX = 20
/** Minimum cell size for labelling every node without overlap. */
const LABEL_PX = 10
const NAME_LENGTH_MAX = 12
const CUTS_MAX = 100
const LEGEND: readonly (readonly [LinkKind, string])[] = [
  ['up', 'Up'],
  ['down', 'Down'],
  ['one-way', 'Down one way'],
  ['connecting', 'Connecting'],
  ['idle', 'Idle'],
  ['unknown', 'No report'],
]

interface LinksProps {
  readonly nodes: readonly NodeView[]
  readonly matrix: readonly (readonly Cell[])[]
}

export function Links({ nodes, matrix }: LinksProps): VNode {
  const isDense = nodes.length > SPACED_MAX
  const digits = Math.max(1, ...nodes.map((node) => shortName(node).length))
  // The panel's share of `.overview`, minus the margins and the labels.
  const roomPx = (innerWidth < 1_000 ? 1 : 0.45) * innerWidth - 120 - digits * DIGIT_PX
  const fitPx =
    Math.floor(Math.min(roomPx, WIDTH_PX_MAX) / nodes.length) - (isDense ? 0 : SPACING_PX)
  const size = Math.max(3, Math.min(nodes.length < 5 ? 42 : 32, fitPx))
  const step = size >= LABEL_PX ? 1 : 5 * Math.ceil(8 / size)
  const isRotated = digits > UPRIGHT_DIGITS_MAX || (step === 1 && digits * DIGIT_PX > size - 2)
  const label = ({ pid, state, host }: NodeView, index: number, scope: 'col' | 'row'): VNode => (
    <th
      scope={scope}
      aria-label={`Node ${labelOf(pid, host)}`}
      title={labelOf(pid, host)}
      class={hasFailed(state) ? 'bad' : 'muted'}
    >
      {(index === 0 || (index + 1) % step === 0 || hasFailed(state)) && (
        <span>{shortName({ pid, host })}</span>
      )}
    </th>
  )
  const cuts = matrix.flat().filter(({ isCut }) => isCut)
  cuts.sort((a, b) => Number(b.kind === 'one-way') - Number(a.kind === 'one-way'))
  return (
    <Panel title="Links" note="How each node (row) sees each peer (column)">
      <div
        class={`links ${isDense ? 'dense' : ''} ${isRotated ? 'turned' : ''}`}
        style={{ '--label': `${digits * DIGIT_PX + 10}px` }}
      >
        <table class="matrix" style={{ '--cell': `${size}px` }}>
          <tbody>
            <tr>
              <td />
              {nodes.map((node, index) => label(node, index, 'col'))}
            </tr>
            {nodes.map((node, index) => (
              <tr key={node.pid}>
                {label(node, index, 'row')}
                <Cells cells={matrix[index] ?? []} />
              </tr>
            ))}
          </tbody>
        </table>
        <ul class="legend">
          {LEGEND.map(([kind, name]) => (
            <li>
              <i class={`cell ${kind}`} />
              {name}
            </li>
          ))}
        </ul>
      </div>
      {cuts.length > 0 && (
        <ul class="cuts" tabIndex={0} aria-label="Failed links">
          {cuts.slice(0, CUTS_MAX).map(({ kind, text }) => (
            <li class={kind === 'down' ? 'bad' : 'warn'}>{text}</li>
          ))}
          {cuts.length > CUTS_MAX && <li>and {cuts.length - CUTS_MAX} more</li>}
        </ul>
      )}
    </Panel>
  )
}

/** Shortens a host name. Drops the domain, and keeps the end, where pod names differ. */
function shortName({ pid, host = `${pid}` }: Pick<NodeView, 'pid' | 'host'>): string {
  const name = host.replace(/\.[a-z][^:]*/i, '')
  return name.length > NAME_LENGTH_MAX ? `…${name.slice(1 - NAME_LENGTH_MAX)}` : name
}

/** One matrix row, memoized because 100 nodes have 10,000 cells. */
function Cells({ cells }: { readonly cells: readonly Cell[] }): VNode {
  return useMemo(
    () => (
      <>
        {cells.map(({ kind, text }) => (
          <td class={`cell ${kind}`} title={text} />
        ))}
      </>
    ),
    [cells.map(({ kind, text }) => kind + text).join()],
  )
}
