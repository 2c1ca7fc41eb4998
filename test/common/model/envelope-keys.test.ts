/** The keys of outgoing envelopes: a misspelt one is found, whatever has been read of it. */
import { describe, expect, it } from 'vitest'
import type { Envelope, OutgoingEnvelope } from '../../../src/common/model/envelope.ts'
import { envelopeKeyProblem } from '../../../src/common/model/envelope-keys.ts'

const EVERY_KEY: Readonly<Record<keyof OutgoingEnvelope | keyof Envelope, unknown>> = {
  pid: 1,
  msg: 1,
  msgId: 1,
  re: 1,
  headers: {},
  error: {},
  transfer: [],
  toIncarnation: 'a',
  ttlMs: 1,
  incarnation: 'a',
}

describe('envelopeKeyProblem', () => {
  it('accepts every key of an envelope, also of a received one', () => {
    expect(envelopeKeyProblem(EVERY_KEY)).toBeUndefined()
  })

  it.each([
    [{ pid: 2, mgs: 'hi' }, 'mgs: unknown key, got "hi" (did you mean msg?)'],
    [{ pid: 2, data: 5 }, 'data: unknown key, got 5; msg: missing'],
    [{ pid: 2, ttl: 5 }, 'ttl: unknown key, got 5 (did you mean ttlMs?)'],
    [{ pd: 2, x: 1 }, 'pd: unknown key, got 2 (did you mean pid?); x: unknown key'],
  ])('%o: names what is wrong', (envelope, problem) => {
    expect(envelopeKeyProblem(envelope)).toContain(problem)
  })

  it('ignores undefined, and what is inherited', () => {
    expect(envelopeKeyProblem({ pid: 2, msg: 1, trace: undefined })).toBeUndefined()
    expect(envelopeKeyProblem(Object.create({ trace: 1 }) as object)).toBeUndefined()
  })
})
