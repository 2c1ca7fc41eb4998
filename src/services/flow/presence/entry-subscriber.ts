/** Converts directory records into the updates for one subscriber of `presence`. */
import type { Subscriber } from 'rxjs'
import type { Decode } from '../../../common/handlers/decode-with.ts'
import { type Sink, emitOrFail } from '../../../common/handlers/sink.ts'
import type { RejectedMessage } from '../../../operators/decode-message.ts'
import { NotDecodableError } from '../../../common/ports/codec.ts'
import { currentContext } from '../../../common/runtime/subscriber-context.ts'
import type { Mesh } from '../association/mesh.ts'
import { tryDecode } from '../association/packet.ts'
import type { DirectoryRecord } from '../directory/record.ts'
import { copyOfFlat, isFlat } from '../flat-value.ts'
import { type SlicedWork, eachInSlices } from '../time-slicer.ts'
import type { PresenceChange, PresenceEntry, PresenceUpdate } from './presence-update.ts'
import type { RecordChange, PresenceSubscriber } from './presence-subscribers.ts'

/** The data cached for one presence record, shared by all subscribers. */
interface Original {
  readonly ref: string
  /**
   * The decoded value, if it has no nested objects. Copying such a value is much faster than
   * decoding it again.
   */
  readonly flat: { readonly value: unknown } | undefined
}

const ORIGINALS = new WeakMap<DirectoryRecord, Original>()

/**
 * Builds the updates for one `presence` subscriber. It stores no entries: when an entry leaves, its
 * record is decoded again.
 */
export class EntrySubscriber implements PresenceSubscriber {
  readonly #mesh: Mesh
  readonly #subscriber: Subscriber<PresenceUpdate>
  readonly #decode: Decode<unknown>
  readonly #rejected: Sink<RejectedMessage>
  readonly #context = currentContext()
  /** The records that are hidden from the subscriber, because they do not match the schema. */
  #absent: WeakSet<DirectoryRecord> | undefined

  constructor(
    mesh: Mesh,
    subscriber: Subscriber<PresenceUpdate>,
    decode: Decode<unknown>,
    rejected: Sink<RejectedMessage>,
  ) {
    this.#mesh = mesh
    this.#subscriber = subscriber
    this.#decode = decode
    this.#rejected = rejected
  }

  showState(records: readonly DirectoryRecord[]): SlicedWork {
    const entries: PresenceEntry[] = []
    const add = (record: DirectoryRecord): void => {
      const entry = this.#show(record)
      if (entry !== undefined) entries.push(entry)
    }
    return this.#work(records, add, () => this.#subscriber.next({ type: 'state', entries }))
  }

  showChanges(ofRecords: readonly RecordChange[]): SlicedWork {
    const changes: PresenceChange[] = []
    const add = ({ before, after }: RecordChange): void => {
      const wasShown = before !== undefined && this.#absent?.has(before) !== true
      const entry = after && this.#show(after)
      if (entry !== undefined) changes.push(changeOf(wasShown ? 'update' : 'join', entry))
      else if (wasShown) changes.push(changeOf('leave', this.#showAgain(before)))
    }
    return this.#work(ofRecords, add, () => {
      if (changes.length > 0) this.#subscriber.next({ type: 'changes', changes })
    })
  }

  #work<T>(items: readonly T[], add: (item: T) => void, emit: () => void): SlicedWork {
    const addAll = eachInSlices(this.#mesh.slicer, items, add)
    let isDone = false
    const step = (): void => {
      isDone = addAll()
      if (isDone) emit()
    }
    return () => {
      if (!this.#subscriber.closed) this.#context.runInAsyncScope(step)
      return isDone || this.#subscriber.closed
    }
  }

  #show(record: DirectoryRecord): PresenceEntry | undefined {
    const original = this.#originalOf(record)
    const msg = this.#copyOf(record, original)
    const decoded = msg instanceof NotDecodableError ? { issues: [msg.message] } : this.#decode(msg)
    this.#absent?.delete(record)
    if ('value' in decoded) return entryOf(record, original, decoded.value)
    ;(this.#absent ??= new WeakSet()).add(record)
    const { pid, incarnation } = record.owner
    const envelope = { pid, incarnation, msgId: record.ref, msg }
    emitOrFail(this.#subscriber, this.#rejected, { envelope, ...decoded })
    return undefined
  }

  /**
   * Rebuilds an entry for its `leave` change. It falls back to the raw value if the schema now
   * rejects it, as a schema that reads a clock may.
   */
  #showAgain(record: DirectoryRecord): PresenceEntry {
    const original = this.#originalOf(record)
    const msg = this.#copyOf(record, original)
    const decoded = this.#decode(msg)
    return entryOf(record, original, 'value' in decoded ? decoded.value : msg)
  }

  #copyOf(record: DirectoryRecord, { flat }: Original): unknown {
    return flat === undefined ? tryDecode(this.#mesh.codec, record.value) : copyOfFlat(flat.value)
  }

  #originalOf(record: DirectoryRecord): Original {
    let original = ORIGINALS.get(record)
    if (original !== undefined) return original
    const value = tryDecode(this.#mesh.codec, record.value)
    original = {
      ref: `${record.owner.incarnation}-${record.ref}`,
      flat: isFlat(value) ? { value } : undefined,
    }
    ORIGINALS.set(record, original)
    return original
  }
}

function entryOf(record: DirectoryRecord, { ref }: Original, value: unknown): PresenceEntry {
  const { key, headers, owner } = record
  const entry = { key, pid: owner.pid, incarnation: owner.incarnation, ref, value }
  return headers === undefined ? entry : { ...entry, headers: { ...headers } }
}

/**
 * Builds a change from an entry. The fields are listed explicitly for speed: a spread after `type`
 * takes longer than all the other work for a change.
 */
function changeOf(type: PresenceChange['type'], entry: PresenceEntry): PresenceChange {
  const { key, pid, incarnation, ref, value, headers } = entry
  return headers === undefined ? { type, key, pid, incarnation, ref, value } : { type, ...entry }
}
