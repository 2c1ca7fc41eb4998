/** Keeps the latest reports of all nodes, and a short history. */
import { type Observable, Subject, ignoreElements, interval, merge, tap } from 'rxjs'
import { STATUS_MS } from '../../dashboard/protocol.ts'
import { regularPids } from '../../model/peer.ts'
import type { Pid } from '../../model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { ClusterView, DeadLetterView, Measures, NodeView, Point } from './view.ts'
import { roundTrips } from './watch-node.ts'
import { hasJoined, watchMembers } from '../watch-members.ts'
import { watchNodes } from './watch-nodes.ts'

const POINTS_MAX = 180
const DEAD_LETTERS_MAX = 50

/** The state that all browsers share. */
export class ClusterWatch {
  /** The nodes of the config. */
  readonly pids: readonly Pid[]
  /** Emits once a second while `run` is subscribed to. */
  readonly ticks = new Subject<void>()
  readonly #client: ClusterNode
  readonly #nodes = new Map<Pid, NodeView>()
  readonly #histories = new Map<Pid | 'all', readonly Point[]>()
  readonly #deadLetters: DeadLetterView[] = []
  #lastId = 0

  constructor(client: ClusterNode) {
    this.#client = client
    this.pids = regularPids(client.peers.value).sort((a, b) => a - b)
  }

  /** Watches while it is subscribed to, and emits every report. */
  run(): Observable<NodeView> {
    const reports = hasJoined(this.#client) ? watchMembers(this.#client) : watchNodes(this.#client)
    const ticks = interval(STATUS_MS).pipe(tap(() => this.#tick()))
    return merge(reports.pipe(tap((node) => this.#update(node))), ticks.pipe(ignoreElements()))
  }

  view(chosen: Pid): ClusterView {
    return {
      name: this.#client.cluster,
      nodes: [...this.#nodes.values()].sort((a, b) => a.pid - b.pid),
      deadLetters: this.#deadLetters,
      history: this.#histories.get('all') ?? [],
      chosen,
      chosenHistory: this.#histories.get(chosen) ?? [],
    }
  }

  #update(node: NodeView): void {
    const { pid, status } = node
    if (node.state === 'removed') {
      this.#nodes.delete(pid)
      this.#histories.delete(pid)
      return
    }
    const shown = status && { ...status, deadLetters: [], peers: undefined }
    this.#nodes.set(pid, shown ? { ...node, status: shown } : node)
    for (const sample of status?.deadLetters ?? []) {
      this.#deadLetters.unshift({ ...sample, id: ++this.#lastId, atMs: Date.now(), from: pid })
    }
    this.#deadLetters.splice(DEAD_LETTERS_MAX)
  }

  #tick(): void {
    const atMs = Date.now()
    const add = (key: Pid | 'all', measures: Measures | undefined): void => {
      const points = [...(this.#histories.get(key) ?? []), { atMs, ...measures }]
      this.#histories.set(key, points.slice(-POINTS_MAX))
    }
    for (const { pid, measures } of this.#nodes.values()) add(pid, measures)
    add('all', totalOf([...this.#nodes.values()]))
    this.ticks.next()
  }
}

function totalOf(nodes: readonly NodeView[]): Measures | undefined {
  const all = nodes.flatMap(({ measures }) => measures ?? [])
  if (all.length === 0) return undefined
  const total = (key: 'sent' | 'received' | 'inFlight'): number =>
    all.reduce((sum, one) => sum + one[key], 0)
  const times = roundTrips(nodes.flatMap(({ status }) => status ?? []))
  return { sent: total('sent'), received: total('received'), inFlight: total('inFlight'), ...times }
}
