/** The HTTP routes for the page, its live data and its downloads. */
import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import {
  distinctUntilChanged,
  fromEvent,
  map,
  merge,
  startWith,
  switchMap,
  takeUntil,
  toArray,
} from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { RECORDING } from '../protocol.ts'
import { observe } from '../../services/flow/observe.ts'
import { type Pid, isPid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { ClusterWatch } from './cluster-watch.ts'
import { type Route, sendEvents, sendText } from './http-server.ts'
import { marblesOf } from './marbles.ts'
import { replayTest } from './replay-test.ts'

/** The files that `page/build.js` writes, with their MIME types. */
const FILES = {
  'index.html': 'text/html',
  'page.js': 'text/javascript',
  'page.css': 'text/css',
  'icon.svg': 'image/svg+xml',
  'LICENSES.txt': 'text/plain',
}

/** Loads the page's files, and returns the request handler. */
export function dashboardRoutes(client: ClusterNode, watch: ClusterWatch): Route {
  const files = new Map(
    Object.entries(FILES).map(([name, type]) => {
      return [name, { type, body: readFileSync(new URL(`../page/${name}`, import.meta.url)) }]
    }),
  )
  const lanes = new Map<Pid, ReturnType<typeof marblesOf>>()
  const lanesOf = (pid: Pid): ReturnType<typeof marblesOf> => {
    for (const known of lanes.keys()) if (!client.peers.value.has(known)) lanes.delete(known)
    const marbles = lanes.get(pid) ?? marblesOf(client, pid)
    lanes.set(pid, marbles)
    return marbles
  }
  return (path, query, response) => {
    const file = files.get(path || 'index.html')
    const wanted = query.has('node') ? Number(query.get('node')) : undefined
    const pid = wanted ?? watch.choose(undefined)
    if (file !== undefined) {
      response.writeHead(200, { 'content-type': `${file.type}; charset=utf-8` }).end(file.body)
    } else if (!isPid(pid)) sendText(response, 404, 'There is no such node.')
    else if (path === 'events') {
      const chosen = watch.ticks.pipe(
        startWith(undefined),
        map(() => watch.choose(wanted)),
      )
      const views = chosen.pipe(
        map((one) => ['cluster', watch.view(one, query.get('service'))] as const),
      )
      const marbles = chosen.pipe(distinctUntilChanged(), switchMap(lanesOf))
      sendEvents(response, merge(views, marbles.pipe(map((one) => ['marbles', one] as const))))
    } else if (path === 'recording') sendRecording(client, pid, response, (text) => text)
    else if (path === 'test') sendRecording(client, pid, response, replayTest)
    else sendText(response, 404, 'There is no such page.')
  }
}

function sendRecording(
  client: ClusterNode,
  pid: Pid,
  response: ServerResponse,
  convert: (recording: string) => string,
): void {
  observe(client, pid, RECORDING, null, { timeoutMs: 30_000 })
    .pipe(
      toArray(),
      map((parts) => convert(Buffer.concat(parts).toString())),
      takeUntil(fromEvent(response, 'close')),
    )
    .subscribe({
      next: (text) => response.setHeader('content-type', 'application/octet-stream').end(text),
      error: (error: unknown) => sendText(response, 502, messageOf(error)),
    })
}
