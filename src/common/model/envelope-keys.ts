/** Finds misspelt keys of outgoing envelopes, which would otherwise have no effect. */
import type { Envelope, OutgoingEnvelope } from './envelope.ts'
import { formatPath } from '../base/describe-value.ts'
import { unknownKeys } from '../base/unknown-keys.ts'

/** All keys: a received envelope that is forwarded also has those of `Envelope`. */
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
 * Returns what is wrong with the keys of an envelope: `mgs: unknown key, got "hi" (did you
 * mean msg?)`; undefined if all are known.
 */
export function envelopeKeyProblem(envelope: object): string | undefined {
  // Every envelope passes here. This loop takes some nanoseconds; a lookup or a list takes ten.
  for (const key in envelope) if (!isKnown(key)) return describeUnknown(envelope)
  return undefined
}

/** A key that is missing here costs time and changes nothing: `KEYS` decides. */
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

/** Inherited keys and those with the value `undefined` count as left out. */
function describeUnknown(envelope: object): string | undefined {
  try {
    const problems = unknownKeys(envelope, KNOWN).map(
      ({ key, problem }) => `${formatPath('', [key])}: ${problem}`,
    )
    if (problems.length > 0 && !('msg' in envelope)) problems.push('msg: missing')
    return problems.length === 0 ? undefined : problems.join('; ')
  } catch {
    // A getter threw. Nothing else reads an unknown key, and the outbox must not throw.
    return undefined
  }
}
