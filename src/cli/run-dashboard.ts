/** Joins a cluster and serves the dashboard until a signal arrives or stdout is closed. */
import {
  type Observable,
  distinctUntilKeyChanged,
  filter,
  fromEvent,
  groupBy,
  lastValueFrom,
  merge,
  mergeMap,
  skipWhile,
  takeUntil,
} from 'rxjs'
import { UsageError } from './errors.ts'
import { type ClientOptions, openClient } from './open-client.ts'
import { ClusterWatch } from '../dashboard/server/cluster-watch.ts'
import { type HttpServer, listen } from '../dashboard/server/http-server.ts'
import { dashboardRoutes } from '../dashboard/server/routes.ts'
import type { NodeView } from '../dashboard/server/view.ts'

/**
 * @param work runs while the page is served. It receives the page's URL, and must subscribe to the
 *   reports of the nodes exactly once.
 */
export async function runDashboard(
  config: string,
  options: ClientOptions & { readonly port: number },
  work: (url: string, reports: Observable<NodeView>) => Observable<unknown>,
): Promise<void> {
  const client = await openClient(config, { ...options, prefersLast: true })
  let server: HttpServer | undefined
  try {
    const watch = new ClusterWatch(client)
    if (watch.pids.length === 0)
      throw new UsageError(
        `${config} lists no node to watch: add at least one, and the dashboard will ` +
          'discover the others',
      )
    server = await listen(options.port, dashboardRoutes(client, watch))
    const signals = merge(fromEvent(process, 'SIGINT'), fromEvent(process, 'SIGTERM'))
    const running = work(server.url, watch.run()).pipe(
      takeUntil(merge(signals, fromEvent(process.stdout, 'error'))),
    )
    await lastValueFrom(running, { defaultValue: undefined })
  } finally {
    server?.close()
    await client.close()
  }
}

/** Keeps the reports that show a change: a node has a problem, or has recovered from one. */
export function stateChanges(reports: Observable<NodeView>): Observable<NodeView> {
  return reports.pipe(
    filter(({ state }) => state !== 'connecting'),
    groupBy(({ pid }) => pid),
    mergeMap((node) =>
      node.pipe(
        skipWhile(({ state }) => state === 'up'),
        distinctUntilKeyChanged('state'),
      ),
    ),
  )
}
