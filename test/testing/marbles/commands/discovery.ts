/** Marble commands of `steady`, `union` and `dns`. */
import {
  BehaviorSubject,
  NEVER,
  type Subscription,
  using,
  type Observable,
  Subject,
  defer,
  map,
  throwError,
} from 'rxjs'
import { of } from 'rxjs'
import type { DiscoveringNode } from '../../../../src/common/ports/discovering-node.ts'
import type { MarbleCommand } from '../../../../src/testing/marbles/command.ts'
import type { MarbleContext } from '../../../../src/testing/marbles/context.ts'
import type { Peers } from '../../../../src/common/model/peer.ts'
import { dns } from '../../../../src/discovery/dns.ts'
import { marbleMailbox, peersFor } from '../marble-mailbox.ts'
import { observedBy } from '../../../../src/discovery/peer-source.ts'
import { steady } from '../../../../src/discovery/steady.ts'
import { union } from '../../../../src/discovery/union.ts'

/** Sources of peers; a value is a list of pids. */
export const DISCOVERY_COMMANDS: readonly MarbleCommand[] = [
  {
    name: 'steady',
    usage: 'steady missing= graceMs=, with the lane source, and links as {"2":"down"}',
    build(context) {
      const options = {
        missing: context.number('missing'),
        graceMs: context.number('graceMs'),
        scheduler: context.scheduler,
      }
      return observed(context, peerLane(context, 'source').pipe(steady(options)))
    },
  },
  {
    name: 'union',
    usage: 'union, with the lanes one and two',
    build: (context) =>
      observed(context, union(peerLane(context, 'one'), peerLane(context, 'two'))),
  },
  {
    name: 'dns',
    usage:
      'dns everyMs= missing=, with the lane records: lists of host names, or the code of an error; ' +
      'a look-up gets the latest one',
    build(context) {
      const records = new BehaviorSubject<unknown>(context.first('records') ?? [])
      const lane = context.values('records')
      const lookUp = (): Observable<readonly { name: string; port: number }[]> =>
        defer(() =>
          typeof records.value === 'string'
            ? throwError(() => new Error(String(records.value)))
            : of((records.value as readonly string[]).map((name) => ({ name, port: 7000 }))),
        )
      const source = dns('orders', {
        srv: '_cluster._tcp',
        everyMs: context.number('everyMs'),
        missing: context.number('missing'),
        graceMs: 0,
        random: () => 0.5,
        scheduler: context.scheduler,
        resolver: { srv: lookUp, addresses: () => of([]) },
      })
      const following = (): Subscription => lane.subscribe(records)
      return observed(
        context,
        using(following, () => source),
      )
    },
  },
]

function peerLane(context: MarbleContext, lane: string): Observable<Peers> {
  return context.values(lane).pipe(map(peersFor))
}

/** Observes a source as a node does; the lane `events` shows what it reports. */
function observed(context: MarbleContext, source: Observable<Peers>) {
  const events = new Subject<unknown>()
  const { links } = marbleMailbox(context).mailbox
  const node: DiscoveringNode = {
    links: context.has('links') ? links : { value: new Map() },
    closing: NEVER,
    report: (event) =>
      events.next(event.type === 'discovery-failed' ? event.error.message : event.detail),
    usable: (peers) => ({ peers }),
    found: () => {},
    cluster: 'test',
    current: () => new Map(),
    isDropped: () => false,
    invalidFiles: new Map(),
    entered: () => undefined,
    unusable: () => undefined,
  }
  const result = observedBy(source, node).pipe(map((peers) => [...peers.keys()]))
  return { result, lanes: { events } }
}
