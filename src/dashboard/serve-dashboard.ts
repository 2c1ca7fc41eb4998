/** The creation function `serveDashboard`. */
import { type Observable, type ObservableInput, defer, finalize, merge, share } from 'rxjs'
import type { StreamDefinition } from '../services/flow/definitions.ts'
import { flowOf } from '../services/flow/flow.ts'
import {
  type Buffering,
  DEFAULT_BUFFERING,
} from '../services/flow/streams/serving/served-stream.ts'
import { serviceId } from '../services/flow/streams/shared/service-id.ts'
import { sourceOf } from '../services/flow/streams/serving/source.ts'
import {
  A_BOOLEAN,
  checkArgument,
  checkOptions,
  withMethods,
} from '../common/model/check-arguments.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { A_TEXT } from '../common/handlers/service-rules.ts'
import { type NodeServices, servicesOf } from '../common/ports/node-services.ts'
import { isFlowWith } from '../node/recording/recorder.ts'
import { renderRecording } from '../node/recording/recording-text.ts'
import { nodeStatus } from './status-stream.ts'
import { ENVELOPES, RECORDING, STATUS } from './protocol.ts'
import { sampleEnvelopes } from './sample-envelopes.ts'
import type { WatchedNode } from './watched-node.ts'
import { holding } from '../common/runtime/awaited-calls.ts'

/** Options for `serveDashboard`. */
export interface DashboardOptions {
  /**
   * Lets the dashboard see messages, headers, error messages, dead letter contents and the node's
   * recording. Any peer can then read them. Default: false.
   */
  readonly payloads?: boolean | undefined
  /**
   * A label to show beside the node's host, such as `orders 2.4`. Up to 255 bytes. Default: none.
   *
   * An instance that ended without a close stays `down` on the page for ten minutes, or until a new
   * one with the same name replaces it.
   */
  readonly name?: string | undefined
}

const DASHBOARDS_MAX = 8
const PART_BYTES = 64 * 1024
/** Buffering for live streams. A dashboard that falls behind misses the oldest values. */
const LIVE: Buffering = { bufSize: 1_000, bufBytes: 2 ** 20, overflow: 'drop-oldest' }

/**
 * Lets `rx-cluster dashboard` watch a node for as long as the result is subscribed to. The node
 * collects nothing until a dashboard connects.
 *
 *     serveDashboard(node).subscribe()
 *
 * It does not connect lazy nodes to each other. The node keeps the dashboard out of its broadcasts,
 * lanes, rates and recording, and samples envelopes only while a browser shows them.
 *
 * @returns an Observable that emits nothing and completes when the node closes. It errors with
 *   `INVALID_ARGUMENT` if the node already serves the dashboard
 */
export function serveDashboard(
  node: ClusterNode,
  options: DashboardOptions = {},
): Observable<never> {
  checkArgument('serveDashboard', 'node', node, withMethods('a node', 'stats', 'recording'))
  checkOptions('serveDashboard', options, { optional: { payloads: A_BOOLEAN, name: A_TEXT } })
  const flow = flowOf('serveDashboard', node)
  const watched: WatchedNode = {
    node,
    flow,
    services: servicesOf(node) as NodeServices,
    environment: flow.mesh.environment,
    allowsPayloads: options.payloads ?? false,
    name: options.name,
  }
  const envelopes = sampleEnvelopes(watched).pipe(share())
  const served = merge(
    provide(watched, STATUS, LIVE, () => nodeStatus(watched)),
    provide(watched, ENVELOPES, LIVE, () => envelopes),
    provide(watched, RECORDING, DEFAULT_BUFFERING, () => recordingParts(watched)),
  )
  return holding('serveDashboard', served)
}

/** Serves an unlisted stream, and registers its subscribers in `watchers` as dashboards. */
function provide(
  { flow, services: { watchers, warn } }: WatchedNode,
  { name }: StreamDefinition,
  buffering: Buffering,
  values: () => ObservableInput<unknown>,
): Observable<never> {
  return flow.providers.provide({
    id: serviceId('stream', name),
    offer: true,
    isUnlisted: true,
    slots: { concurrency: DASHBOARDS_MAX, running: 0 },
    buffering,
    until: undefined,
    run: ({ pid }, stream) => {
      const count = (change: number): void => {
        const streams = (watchers.get(pid) ?? 0) + change
        if (streams === 0) watchers.delete(pid)
        else watchers.set(pid, streams)
      }
      count(1)
      const onLateError = (error: unknown): void => warn(`${name} failed: ${String(error)}`)
      return defer(() => sourceOf(values(), stream, onLateError)).pipe(finalize(() => count(-1)))
    },
  })
}

function* recordingParts({ node, services, allowsPayloads }: WatchedNode): Iterable<Uint8Array> {
  const recording = allowsPayloads ? node.recording() : undefined
  if (recording === undefined) {
    const problem = allowsPayloads
      ? 'is not recording: set recordEvents'
      : 'does not allow payloads to be shown: pass { payloads: true } to serveDashboard, or ' +
        'run "rx-cluster up" with --dashboard-payloads'
    throw new ClusterError('NOT_SERVED', `node ${node.pid} ${problem}`)
  }
  // Remove a dashboard's first packets, which were recorded before it was recognized as a
  // dashboard.
  const events = recording.events.filter((event) => !isFlowWith(services.watchers, event))
  const bytes = Buffer.from(renderRecording({ ...recording, events }))
  const size = Math.min(PART_BYTES, services.limits.maxMessageBytes >> 1)
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}
