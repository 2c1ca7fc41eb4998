/** The live messages of the chosen node. */
import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Marble, MarbleBatch, NodeView } from '../server/view.ts'
import { isGroupChannel } from '../../common/model/channel.ts'
import { useChoice } from './choices.tsx'
import { Downloads } from './downloads.tsx'
import { clock, plural } from '../../problems/format.ts'
import { useNames } from './hosts.tsx'
import { Lane, WINDOW_MS, titleOf } from './lanes.tsx'
import { groupBy } from '../../problems/evidence.ts'
import { Panel } from './parts.tsx'

const LANES_MAX = 8

interface MessagesProps {
  readonly node: NodeView
  readonly source: EventSource
}

export function Messages({ node, source }: MessagesProps): VNode {
  const live = useMarbles(source)
  const [paused, setPaused] = useState<MarbleBatch | undefined>(undefined)
  const [selected, setSelected] = useState<Marble | undefined>(undefined)
  const [traffic, setTraffic] = useChoice('messages')
  const showsGroups = traffic === 'all'
  const [page, setPage] = useState(0)
  const shown = paused ?? live
  const marbles = shown.marbles.filter(({ channel }) => showsGroups || !isGroupChannel(channel))
  const name = useNames().label(node.pid)
  const lanes = groupBy(marbles, ({ peer }) => peer)
  const links = new Map(node.status?.links.map((link) => [link[0], link]))
  const peers = [...new Set([...links.keys(), ...lanes.keys()])].sort((a, b) => a - b)
  const rank = (peer: number): number =>
    !lanes.has(peer) ? 2 : lanes.get(peer)?.some(({ isError }) => isError) ? 0 : 1
  if (peers.length > LANES_MAX) peers.sort((a, b) => rank(a) - rank(b))
  const first = page * LANES_MAX < peers.length ? page * LANES_MAX : 0
  const end = Math.min(first + LANES_MAX, peers.length)
  const select = (marble: Marble): void => {
    setPaused(shown)
    setSelected(marble)
  }
  const pauseButton = useRef<HTMLButtonElement>(null)
  const resume = (): void => {
    setPaused(undefined)
    // Move the focus, because the focused marble is about to scroll away.
    pauseButton.current?.focus()
  }
  const problem = node.status === undefined ? `Node ${name}: ${node.state}` : live.problem
  const tools = (
    <>
      <label>
        <input
          type="checkbox"
          checked={showsGroups}
          onChange={() => setTraffic(showsGroups ? '' : 'all')}
        />
        Raft and store traffic
      </label>
      <button
        ref={pauseButton}
        class={paused && 'active'}
        onClick={() => setPaused(paused ? undefined : live)}
      >
        {paused ? 'Resume' : 'Pause'}
      </button>
      <Downloads node={node} />
    </>
  )
  return (
    <Panel
      title={`Messages of node ${name}`}
      note="Sampled: busy lanes show only a few"
      tools={tools}
    >
      <div class="messages" onKeyDown={({ key }) => key === 'Escape' && resume()}>
        <div>
          {problem && <p class="empty">{problem}</p>}
          {peers.slice(first, end).map((peer) => (
            <Lane
              key={peer}
              peer={peer}
              link={links.get(peer)}
              marbles={lanes.get(peer) ?? []}
              nowMs={shown.atMs}
              selected={selected}
              select={select}
            />
          ))}
          <div class="axis muted">
            <span>−{WINDOW_MS / 1_000} s</span>
            <ul class="legend">
              <li>
                <i class="marble sent" />
                Sent
              </li>
              <li>
                <i class="marble received" />
                Received
              </li>
              <li>
                <i class="marble reply" />
                Reply
              </li>
              <li>
                <i class="marble failed" />
                Error reply
              </li>
              <li>
                <i class="marble dead" />
                Dead letter
              </li>
            </ul>
            <span>{paused ? clock(paused.atMs) : 'now'}</span>
          </div>
          {peers.length > LANES_MAX && (
            <p class="tools">
              <button disabled={first === 0} onClick={() => setPage(page - 1)}>
                Previous
              </button>
              <button
                disabled={end === peers.length}
                onClick={() => setPage(first / LANES_MAX + 1)}
              >
                Next
              </button>
              <span class="muted">
                {first + 1}–{end} of {peers.length} peers, failing and active ones first
              </span>
            </p>
          )}
        </div>
        <aside aria-label="Selected message" aria-live="polite" tabIndex={0}>
          {selected ? (
            <Message marble={selected} allowsPayloads={node.status?.allowsPayloads === true} />
          ) : (
            <p class="empty">
              Click a marble to see its message, or Tab to a lane and use ← and →.
            </p>
          )}
        </aside>
      </div>
    </Panel>
  )
}

/** Returns the marbles that are within the window, oldest first. */
function useMarbles(source: EventSource): MarbleBatch {
  const [all, setAll] = useState<MarbleBatch>({ atMs: 0, marbles: [] })
  useEffect(() => {
    const add = ({ data }: MessageEvent<string>): void => {
      const batch = JSON.parse(data) as MarbleBatch
      setAll(({ marbles }) => {
        const kept = [...marbles, ...batch.marbles].filter(
          ({ atMs }) => atMs > batch.atMs - WINDOW_MS,
        )
        return { ...batch, marbles: kept.sort((a, b) => a.atMs - b.atMs) }
      })
    }
    source.addEventListener('marbles', add)
    return () => source.removeEventListener('marbles', add)
  }, [source])
  return all
}

function Message({
  marble,
  allowsPayloads,
}: {
  readonly marble: Marble
  readonly allowsPayloads: boolean
}): VNode {
  const { atMs, msgId, re, channel, bytes, headers, text, reason, call } = marble
  const facts = [
    clock(atMs),
    channel,
    call === undefined ? `msgId ${msgId}` : `call ${msgId} of ${call}`,
    re !== undefined && `re ${re}`,
    bytes && plural(bytes, 'byte'),
  ]
  const absence =
    call !== undefined && allowsPayloads
      ? 'The node that ran the handler shows the error.'
      : bytes === undefined
        ? 'This node does not allow payloads. Allow them with serveDashboard(node, { payloads: true }), or run "rx-cluster up" with --dashboard-payloads.'
        : 'This message is too large to sample.'
  return (
    <>
      <h3>{titleOf(marble)}</h3>
      <p class="muted">{facts.filter(Boolean).join(' · ')}</p>
      {Object.entries(headers ?? {}).map(([name, value]) => (
        <pre class="muted">
          {name}: {value}
        </pre>
      ))}
      {text === undefined ? <p>{reason ?? absence}</p> : <pre>{text}</pre>}
    </>
  )
}
