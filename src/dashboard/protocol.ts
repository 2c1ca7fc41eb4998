/** The streams that a node serves to dashboards. Later releases may only add optional fields. */
import { isBytes } from '../common/base/built-ins.ts'
import { isObject } from '../common/base/fields.ts'
import { defineStream } from '../services/flow/definitions.ts'
import type { DeadReason } from '../common/model/dead-letter.ts'
import type { EnvelopeHeaders } from '../common/model/envelope.ts'
import type { Pid } from '../common/model/pid.ts'
import type { NodeStatus } from '../status/node-status.ts'

/** How often a node samples its envelopes. */
export const SAMPLE_MS = 250

/**
 * A sample of one envelope, or of the error that a failed call has sent or received. `headers`,
 * `bytes`, `body` and `error` are included only with the `payloads` option.
 */
export interface EnvelopeSample {
  readonly type: 'sent' | 'received' | 'dead'
  /** The sample's age when it was reported. A timestamp would depend on the machine's clock. */
  readonly ageMs: number
  readonly peer: Pid
  readonly channel: string | undefined
  readonly msgId: number
  readonly re?: number | undefined
  readonly isError?: boolean
  /** For a failed call, its name and, if known, its error code. `msgId` is then the call's id. */
  readonly call?: string
  readonly error?: string | undefined
  readonly reason?: DeadReason
  readonly headers?: EnvelopeHeaders | undefined
  /** The encoded size. A message with a size and no `body` was too large to sample. */
  readonly bytes?: number
  readonly body?: Uint8Array | undefined
}

const isNull = (value: unknown): value is null => value === null
const STATUS_LISTS = ['links', 'deadCounts', 'deadLetters', 'replicas', 'services']

export const STATUS = defineStream({
  name: 'rx-cluster/dashboard status',
  request: isNull,
  value: (value: unknown): value is NodeStatus =>
    isObject(value) && STATUS_LISTS.every((key) => Array.isArray(value[key])),
})

export const ENVELOPES = defineStream({
  name: 'rx-cluster/dashboard envelopes',
  request: isNull,
  value: (value: unknown): value is EnvelopeSample =>
    isObject(value) && typeof value['ageMs'] === 'number',
})

/** Streams the text of a recording in chunks. */
export const RECORDING = defineStream({
  name: 'rx-cluster/dashboard recording',
  request: isNull,
  value: isBytes,
})
