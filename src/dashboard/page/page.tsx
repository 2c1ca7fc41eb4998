/** The dashboard's page. Everything that comes from the cluster is rendered as text. */
import { type VNode, render } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ClusterView } from '../server/view.ts'
import { isPid } from '../../common/model/pid.ts'
import { Jobs, Topics, topicsOf } from './activity.tsx'
import { useChoice } from './choices.tsx'
import { DeadLetters } from './dead-letters.tsx'
import { plural } from '../../problems/format.ts'
import { Groups } from './groups.tsx'
import { HostNames } from './hosts.tsx'
import { matrixOf } from '../server/matrix.ts'
import { Links } from './links.tsx'
import { Messages } from './messages.tsx'
import { groupsOf, hasFailed } from '../../problems/evidence.ts'
import { Nodes } from './nodes.tsx'
import { Badge } from './parts.tsx'
import { Problems } from './problems.tsx'
import { Calls, Services } from './services.tsx'
import { Traffic } from './traffic.tsx'

const LOST = 'The dashboard command is not responding, so this page is out of date.'
const RESTARTED =
  'The dashboard command has restarted, so this page is out of date. Open the new address that ' +
  'it has printed.'

/**
 * The page is marked as stale after this many seconds without an update. Timer ticks are counted,
 * not time, so that a frozen tab does not trigger it.
 */
const SILENT_SECONDS_MAX = 5
/**
 * The page reconnects after this many seconds without an update, because a dead tunnel never closes
 * its connection.
 */
const RECONNECT_SECONDS = 15

function Page(): VNode {
  const [pid, choose] = useChoice('node')
  const [service] = useChoice('service')
  const chosen = /^\d+$/.test(pid) && isPid(Number(pid)) ? Number(pid) : undefined
  const [feed, setFeed] = useState<{ view: ClusterView; source: EventSource } | undefined>(
    undefined,
  )
  const [isLost, setIsLost] = useState(false)
  const [hasRestarted, setHasRestarted] = useState(false)
  const [attempt, setAttempt] = useState(0)
  // Remember this, so that the panels do not swap places when an idle caller drops out of the view.
  const hasHadServices = useRef(false)
  useEffect(() => {
    const query = new URLSearchParams({
      ...(chosen !== undefined && { node: pid }),
      ...(service && { service }),
    })
    const source = new EventSource(query.size === 0 ? 'events' : `events?${query}`)
    let silentSeconds = 0
    const watchdog = setInterval(() => {
      if (++silentSeconds > SILENT_SECONDS_MAX) setIsLost(true)
      if (silentSeconds === RECONNECT_SECONDS) setAttempt(attempt + 1)
    }, 1_000)
    source.addEventListener('error', () => {
      setIsLost(true)
      // A closed source has got an HTTP error, but hides its status. An old token gets 403.
      if (source.readyState !== EventSource.CLOSED) return
      fetch('icon.svg').then(
        ({ status }) => setHasRestarted(status === 403),
        () => setHasRestarted(false),
      )
    })
    source.addEventListener('cluster', ({ data }: MessageEvent<string>) => {
      const view = JSON.parse(data) as ClusterView
      const { length } = view.problems
      document.title = `${length > 0 ? `(${length}) ` : ''}${view.name} · rx-cluster`
      setFeed({ view, source })
      setIsLost(false)
      silentSeconds = 0
    })
    return () => {
      clearInterval(watchdog)
      source.close()
    }
  }, [chosen, service, attempt])
  const lost = hasRestarted ? RESTARTED : LOST
  if (feed === undefined) return <p class="empty">{isLost ? lost : 'Connecting…'}</p>
  const { view, source } = feed
  const { nodes } = view
  const groups = groupsOf(nodes)
  const node = nodes.find((one) => one.pid === view.chosen)
  const hosts = new Map(nodes.flatMap(({ pid: one, host }) => (host ? [[one, host]] : [])))
  const longest = Math.max(0, ...[...hosts.values()].map(({ length }) => length))
  hasHadServices.current ||= view.services.length > 0
  const panels = [<Services view={view} />, <Topics nodes={nodes} />]
  const hasOnlyTopics = !hasHadServices.current && topicsOf(nodes).length > 0
  const [upper, lower] = hasOnlyTopics ? panels.toReversed() : panels
  return (
    <HostNames.Provider value={hosts}>
      <header>
        <img src="icon.svg" alt="" width={24} height={24} />
        <h1>{view.name}</h1>
        {isLost ? (
          <p role="alert" class="bad">
            {lost}
          </p>
        ) : (
          <Summary view={view} />
        )}
        <p class="about muted">
          rx-cluster · read-only · <a href="LICENSES.txt">licences</a>
        </p>
      </header>
      <main
        class={isLost ? 'stale' : ''}
        style={{ '--lane-label': `clamp(130px, ${8 * longest}px, 30vw)` }}
      >
        <Problems view={view} />
        <Nodes
          view={view}
          chosen={nodes.find((one) => one.pid === chosen)?.pid ?? view.chosen}
          choose={(one) => choose(`${one}`)}
        />
        {groups.length > 0 && <Groups groups={groups} />}
        <div class="overview">
          <Links nodes={nodes} matrix={matrixOf(view)} />
          {upper}
        </div>
        {view.service && (
          <Calls service={view.service} times={view.history.map(({ atMs }) => atMs)} />
        )}
        <div class="halves">
          {lower}
          <Jobs nodes={nodes} />
        </div>
        {node && <Messages key={node.pid} node={node} source={source} />}
        <Traffic view={view} />
        <DeadLetters view={view} />
      </main>
    </HostNames.Provider>
  )
}

function Summary({ view: { nodes, problems } }: { readonly view: ClusterView }): VNode {
  const up = nodes.filter(({ state }) => state === 'up').length
  const down = nodes.filter(({ state }) => hasFailed(state)).length
  const errors = problems.filter(({ tone }) => tone === 'bad').length
  const facts = [
    ['bad', errors, 'error', ''],
    ['warn', problems.length - errors, 'warning', ''],
    [problems.length > 0 ? 'quiet' : 'good', up, 'node', 'up'],
    ['bad', down, 'node', 'down'],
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
