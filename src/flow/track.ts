/** The operator `track` and the creation function `presence`. */
import { type MonoTypeOperatorFunction, NEVER, type Observable, concatWith, tap } from 'rxjs'
import { A_SINK, checkArgument, checkOptions } from '../model/check-arguments.ts'
import type { EnvelopeHeaders, Incarnation } from '../model/envelope.ts'
import type { Pid } from '../model/pid.ts'
import type { RejectedMessage } from '../operators/decode-message.ts'
import { type Sink, emitOrFail } from '../messaging/sink.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { AnySchema, InputOf, OutputOf } from '../ports/schema.ts'
import { currentContext } from '../ports/subscriber-context.ts'
import { LENGTH_BYTES, copyOf } from './association/cells.ts'
import { tryDecode } from './association/packet.ts'
import { type PresenceDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { type DirectoryRecord, RECORD_BYTES_MAX } from './directory/record.ts'
import { flowOf } from './flow.ts'
import { PUBLISH_RULES, type PublishOptions, headersOf } from './outgoing-headers.ts'
import type { RecordChange } from './presence/presences.ts'
import { notSent } from './streams/router.ts'
import { A_TEXT } from '../messaging/service-rules.ts'

/** One subscription of `track`. A key may have several, as a user may have several devices. */
export interface PresenceEntry<T = unknown> {
  readonly key: string
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** Identifies the entry in the whole cluster. */
  readonly ref: string
  readonly headers?: EnvelopeHeaders | undefined
  readonly value: T
}

/** An entry that has joined, has a new value, or has left with its last value. */
export interface PresenceChange<T = unknown> extends PresenceEntry<T> {
  readonly type: 'join' | 'update' | 'leave'
}

/** What `presence` emits: the state once, and then changes. */
export type PresenceUpdate<T = unknown> =
  | { readonly type: 'state'; readonly entries: readonly PresenceEntry<T>[] }
  | { readonly type: 'changes'; readonly changes: readonly PresenceChange<T>[] }

/** Options of `presence`. */
export interface PresenceOptions {
  /** Emits only the entries of this key, at a cost that does not grow with the others. */
  readonly key?: string | undefined
  /** Receives each value that does not match the schema. Default: a warning for the first. */
  readonly rejected?: Sink<RejectedMessage> | undefined
}

/**
 * Makes a key present on all nodes, with the latest value of the source, and emits the values.
 *
 *     const online = of('available').pipe(track(node, Online, user)).subscribe()
 *
 * The entry joins with the first value and stays after the source completes. It leaves when the
 * subscription ends, the source errors, or this node closes or is lost. So put `takeUntil` after
 * `track`, not in front of it.
 *
 * @param key up to 255 bytes
 * @returns an operator that completes when the node closes. Errors with `NOT_DELIVERED` for a value
 *   that cannot be encoded in 1 KiB, and with `OVERLOADED` beyond 10,000 entries of this node
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function track<Value extends AnySchema, T extends InputOf<Value> = InputOf<Value>>(
  node: Mailbox<unknown, never>,
  definition: PresenceDefinition<Value>,
  key: string,
  options: PublishOptions<T> = {},
): MonoTypeOperatorFunction<T> {
  const flow = flowOf('track', node)
  checkDefinition('track', definition, 'presence')
  checkArgument('track', 'key', key, A_TEXT)
  checkOptions('track', options, { optional: PUBLISH_RULES })
  const { directory, mesh } = flow
  const { name } = definition
  const what = `presence ${name} of ${key}`
  return (source) =>
    flow.whileOpen((subscriber) => {
      let ref: number | undefined
      const set = (value: T): void => {
        const cell = mesh.codec.tryEncode(value, mesh.limits)
        if ('reason' in cell) throw notSent(what, cell.reason, cell.detail)
        const bytes = cell.end - cell.start - LENGTH_BYTES
        if (bytes > RECORD_BYTES_MAX) {
          throw notSent(what, 'too-large', `${bytes} bytes, and the limit is ${RECORD_BYTES_MAX}`)
        }
        const headers = headersOf('track', node, options, value)
        const content = { kind: 'presence', name, key, headers, value: copyOf(cell) } as const
        if (ref !== undefined) return directory.set(ref, content)
        const added = (ref = directory.add(content))
        subscriber.add(() => directory.remove(added))
      }
      return source.pipe(tap(set), concatWith(NEVER)).subscribe(subscriber)
    })
}

/**
 * Emits the entries of all reachable nodes, once this node has them, and then their changes.
 *
 *     presence(node, Online).subscribe((update) => {
 *       if (update.type === 'state') showAll(update.entries)
 *       else for (const { type, key } of update.changes) console.log(key, type)
 *     })
 *
 * The entries of a node leave at once if it closes or restarts, and after 5 s if it is unreachable.
 * An entry whose value does not match the schema counts as absent.
 *
 * @returns completes when the node closes
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function presence<Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  definition: PresenceDefinition<Value>,
  options: PresenceOptions = {},
): Observable<PresenceUpdate<OutputOf<Value>>> {
  const flow = flowOf('presence', node)
  checkDefinition('presence', definition, 'presence')
  checkOptions('presence', options, { optional: { key: A_TEXT, rejected: A_SINK } })
  const { rejected = flow.warnOfRejected(definition) } = options
  const decode = decoderOf(definition.value)
  return flow.whileOpen<PresenceUpdate>((subscriber) => {
    const shown = new Map<DirectoryRecord | undefined, PresenceEntry>()
    const show = (record: DirectoryRecord): PresenceEntry | undefined => {
      const { key, headers, ref } = record
      const { pid, incarnation } = record.owner
      const msg = tryDecode(flow.mesh.codec, record.value)
      const decoded = msg instanceof Error ? { issues: [msg.message] } : decode(msg)
      if (!('value' in decoded)) {
        emitOrFail(subscriber, rejected, {
          envelope: { pid, incarnation, msgId: ref, msg },
          ...decoded,
        })
        return undefined
      }
      const entry = { key, pid, incarnation, ref: `${incarnation}-${ref}`, value: decoded.value }
      if (headers !== undefined) Object.assign(entry, { headers: { ...headers } })
      shown.set(record, entry)
      return entry
    }
    const toChange = ([before, after]: RecordChange): PresenceChange | [] => {
      const [former, entry] = [shown.get(before), after && show(after)]
      shown.delete(before)
      if (entry !== undefined) return { type: former === undefined ? 'join' : 'update', ...entry }
      return former === undefined ? [] : { type: 'leave', ...former }
    }
    subscriber.add(flow.directory.follow('presence', definition.name, flow.presences))
    const context = currentContext()
    const onChanges = (ofRecords: readonly RecordChange[]): void =>
      context.runInAsyncScope(() => {
        const changes = ofRecords.flatMap(toChange)
        if (changes.length > 0) subscriber.next({ type: 'changes', changes })
      })
    return flow.directory.synced(definition).subscribe(() => {
      const { records, stop } = flow.presences.view(definition.name, options.key, onChanges)
      subscriber.add(stop)
      context.runInAsyncScope(() =>
        subscriber.next({
          type: 'state',
          entries: records.flatMap((record) => show(record) ?? []),
        }),
      )
    })
  }) as Observable<PresenceUpdate<OutputOf<Value>>>
}
