/** The creation function `retainedMap`. */
import type { Observable } from 'rxjs'
import { type Sink, emitTo } from '../../common/handlers/sink.ts'
import {
  A_SINK,
  checkArgument,
  checkOptions,
  invalidArgument,
} from '../../common/model/check-arguments.ts'
import type { Decode } from '../../common/handlers/decode-with.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { AnySchema, OutputOf } from '../../common/ports/schema.ts'
import type { RejectedMessage } from '../../operators/decode-message.ts'
import { type TopicDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { flowOf } from './flow.ts'
import type { RetainedUpdate } from './retained/maps/map-update.ts'
import { MapView } from './retained/maps/map-view.ts'
import { retainedTopicOf } from './retained/retained-topics.ts'
import { type WhenCompleteOptions, whenComplete } from './retained/maps/when-complete.ts'
import { A_PATTERN } from './topics/subjects.ts'
import type { Call } from '../../common/ports/call.ts'

/** Options for `retainedMap`. */
export interface RetainedMapOptions {
  /**
   * Receives each value that does not match the schema. Its subject is then in the map's
   * `rejected`, and not in `values`. If omitted, the first such value causes a warning.
   */
  readonly rejected?: Sink<RejectedMessage> | undefined
}

/** The result of `retainedMap`: an Observable of updates that can also be read directly. */
export interface RetainedMap<T = unknown> extends Observable<RetainedUpdate<T>> {
  /**
   * The current value of each subject. Before the first update, it has only what the node already holds.
   *
   * @throws ClusterError `CLOSED` if the map has no subscriber, or its node has closed
   */
  readonly values: ReadonlyMap<string, T>
  /** Whether the map is subscribed to and loaded, and every peer has answered. */
  readonly complete: boolean
  /**
   * The subjects whose current value does not match the schema. They do have a value, so do not
   * overwrite them with a default.
   *
   * @throws ClusterError `CLOSED` like `values`
   */
  readonly rejected: ReadonlySet<string>
  /**
   * With `joinCluster`, the addresses of members that this node has not reached. A subject that the
   * map lacks may exist there, even if the map is `complete`.
   *
   * @throws ClusterError `CLOSED` like `values`
   */
  readonly unreached: readonly string[]
  /**
   * Emits true once the map is `complete` and `unreached` is empty. After `timeoutMs`, it warns of
   * the nodes that are missing and emits false. It also emits false if the node closes.
   *
   *     prices.subscribe()
   *     await prices.whenComplete()
   *
   * It subscribes to the map only while it waits, so keep a subscription of your own to read `values`.
   */
  whenComplete(options?: WhenCompleteOptions): Call<boolean>
}

/**
 * Follows the current value of each subject of a retained topic that matches a pattern. It first emits
 * when it has loaded, and then whenever values are set or removed, or another field changes.
 *
 *     const Prices = defineTopic({ name: 'prices', value: z.number(), retain: 1 })
 *     const prices = retainedMap(node, Prices)
 *     prices.subscribe(({ changes, complete }) => console.log(changes, complete))
 *     publishOne(node, Prices, 'ACME', 50)
 *     prices.values.get('ACME') // 50
 *
 * `values` can be read while the map has a subscriber, and already has what this node has just
 * published or cleared. All subscribers of one map share its values, so do not modify them.
 * If a write depends on a value that another node may write too, use a store and `updateOnce`.
 *
 * @param pattern as for `listen`. Default: `>`
 * @returns an Observable that completes when the node closes. It errors with `OVERLOADED` if the
 *   node would have more than 10,000 patterns
 * @throws ClusterError `INVALID_ARGUMENT` for a topic without `retain`
 */
export function retainedMap<Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition<Value>,
  pattern = '>',
  options: RetainedMapOptions = {},
): RetainedMap<OutputOf<Value>> {
  const call = 'retainedMap'
  const flow = flowOf(call, node)
  checkDefinition(call, definition, 'topic')
  checkArgument(call, 'pattern', pattern, A_PATTERN)
  checkOptions(call, options, { optional: { rejected: A_SINK } })
  const { name, retain, value } = definition
  if (retain === undefined)
    throw invalidArgument(call, [`definition: topic "${name}" has no retain`])
  const reject = (message: RejectedMessage): void => {
    servicesOf(node)?.tallies?.add('rejected', `topic ${name}`)
    emitTo(options.rejected ?? flow.warnOfRejected(definition), message)
  }
  const topic = (): ReturnType<typeof retainedTopicOf> =>
    retainedTopicOf(call, node, flow, definition)
  // Count each accepted value in the `heard` metric, treating the map as one listener.
  const countingDecoder = (): Decode<unknown> => {
    const decode = decoderOf(value)
    const heard = servicesOf(node)?.tallies?.of('heard', name)
    return (msg) => {
      const decoded = decode(msg)
      if (heard !== undefined && 'value' in decoded) heard.total++
      return decoded
    }
  }
  let view: MapView | undefined
  const updates = flow.whileOpen<RetainedUpdate>((subscriber) => {
    if (!view?.isOpen) view = new MapView(topic(), pattern, countingDecoder(), reject)
    view.add(subscriber)
  })
  const openView = (): MapView => {
    if (view?.isOpen) return view
    const problem = flow.isEnded
      ? `node ${flow.mesh.pid} is closed`
      : `the map of topic "${name}" has no subscriber: keep a subscription while you read it`
    throw new ClusterError('CLOSED', `${call}: ${problem}`)
  }
  return Object.defineProperties(updates, {
    values: { get: () => openView().values },
    rejected: { get: () => openView().rejected },
    unreached: { get: () => openView().unreached },
    complete: { get: () => view?.isOpen === true && view.isComplete },
    whenComplete: {
      value: (given: WhenCompleteOptions = {}) => whenComplete(updates, flow.mesh, name, given),
    },
  }) as RetainedMap<OutputOf<Value>>
}
