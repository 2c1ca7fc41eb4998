/** Finds misspelt keys of outgoing envelopes, which would otherwise have no effect. */
import type { Envelope, OutgoingEnvelope } from './envelope.ts'
import { formatPath } from '../base/describe-value.ts'
import { unknownKeys } from '../base/unknown-keys.ts'

/**
 * The keys that an outgoing envelope may have. The keys of a received `Envelope` are included,
 * because it may be forwarded as it is.
 */
const KEYS: Readonly<Record<keyof OutgoingEnvelope | keyof Envelope, true>> = {
  pid: true,
  msg: true,
  msgId: true,
  re: true,
  headers: true,
  error: true,
  transfer: true,
  toIncarnation: true,
  ttlMs: true,
  incarnation: true,
}
const KNOWN = Object.keys(KEYS)

/**
 * Describes the unknown keys of an envelope, as in `mgs: unknown key, got "hi" (did you mean
 * msg?)`. Returns undefined if there are none.
 */
export function envelopeKeyProblem(envelope: object): string | undefined {
  // This runs for every envelope. The loop takes a few nanoseconds, whereas a table lookup or a
  // list of keys would take about ten.
  for (const key in envelope) if (!isKnown(key)) return describeUnknown(envelope)
  return undefined
}

/**
 * A fast check for the known keys. A key that is missing from this switch only takes the slow path,
 * where `KEYS` decides.
 */
function isKnown(key: string): boolean {
  switch (key) {
    case 'pid':
    case 'msg':
    case 'msgId':
    case 're':
    case 'headers':
    case 'error':
    case 'transfer':
    case 'toIncarnation':
    case 'ttlMs':
    case 'incarnation':
      return true
    default:
      return false
  }
}

/** Describes the keys that are not in `KEYS`, ignoring inherited keys and `undefined` values. */
function describeUnknown(envelope: object): string | undefined {
  try {
    const problems = unknownKeys(envelope, KNOWN).map(
      ({ key, problem }) => `${formatPath('', [key])}: ${problem}`,
    )
    if (problems.length > 0 && !('msg' in envelope)) problems.push('msg: missing')
    return problems.length === 0 ? undefined : problems.join('; ')
  } catch {
    // Ignore a getter that throws: nothing else reads an unknown key, and the outbox must not
    // throw.
    return undefined
  }
}
