/** The dashboard's page. Everything that comes from the cluster is rendered as text. */
import { type VNode, render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { ClusterView, NodeView } from '../src/cli/dashboard/view.ts'
import { DeadLetters } from './dead-letters.tsx'
import { plural } from './format.ts'
import { Groups } from './groups.tsx'
import { Links } from './links.tsx'
import { Messages } from './messages.tsx'
import { type Cell, type Group, groupsOf, hasFailed, matrixOf } from './model.ts'
import { Nodes } from './nodes.tsx'
import { Badge } from './parts.tsx'
import { Services } from './services.tsx'
import { Traffic } from './traffic.tsx'

const LOST =
  'The dashboard command does not answer, so this page is out of date. If you have restarted it, open the new address.'

function Page(): VNode {
  const [chosen, choose] = useState<number | undefined>(undefined)
  const [feed, setFeed] = useState<{ view: ClusterView; source: EventSource } | undefined>(
    undefined,
  )
  const [isLost, setIsLost] = useState(false)
  useEffect(() => {
    const source = new EventSource(chosen === undefined ? 'events' : `events?node=${chosen}`)
    source.addEventListener('error', () => setIsLost(true))
    source.addEventListener('cluster', ({ data }: MessageEvent<string>) => {
      const view = JSON.parse(data) as ClusterView
      document.title = `${view.name} · rx-cluster`
      setFeed({ view, source })
      setIsLost(false)
    })
    return () => source.close()
  }, [chosen])
  if (feed === undefined) return <p class="empty">{isLost ? LOST : 'Connecting…'}</p>
  const { view, source } = feed
  const { nodes } = view
  const [matrix, groups] = [matrixOf(nodes), groupsOf(nodes)]
  const node = nodes.find(({ pid }) => pid === view.chosen)
  return (
    <>
      <header>
        <img src="icon.svg" alt="" width={24} height={24} />
        <h1>{view.name}</h1>
        {isLost ? (
          <p role="alert" class="bad">
            {LOST}
          </p>
        ) : (
          <Summary nodes={nodes} cells={matrix.flat()} groups={groups} />
        )}
        <p class="about muted">
          rx-cluster · read-only · <a href="LICENSES.txt">licences</a>
        </p>
      </header>
      <main class={isLost ? 'stale' : ''}>
        <div class="overview">
          <Links nodes={nodes} matrix={matrix} />
          <Nodes view={view} chosen={chosen ?? view.chosen} choose={choose} />
        </div>
        {node && <Messages key={node.pid} node={node} source={source} />}
        <Traffic view={view} />
        <div class="thirds">
          <Groups groups={groups} />
          <Services nodes={nodes} />
          <DeadLetters view={view} />
        </div>
      </main>
    </>
  )
}

interface SummaryProps {
  readonly nodes: readonly NodeView[]
  readonly cells: readonly Cell[]
  readonly groups: readonly Group[]
}

function Summary({ nodes, cells, groups }: SummaryProps): VNode {
  const up = nodes.filter(({ state }) => state === 'up').length
  const down = nodes.filter(({ state }) => hasFailed(state)).length
  const facts = [
    ['good', up, 'node', 'up'],
    ['bad', down, 'node', 'down'],
    ['warn', cells.filter(({ isCut }) => isCut).length, 'link', 'failing'],
    ['warn', groups.filter(({ leader }) => !leader).length, 'group', 'with no leader reporting'],
    ['quiet', nodes.length - up - down, 'node', 'not reporting'],
  ] as const
  return (
    <p class="badges" role="status">
      {facts.map(
        ([tone, count, noun, rest]) =>
          count > 0 && (
            <Badge tone={tone}>
              {plural(count, noun)} {rest}
            </Badge>
          ),
      )}
    </p>
  )
}

render(<Page />, document.body)
