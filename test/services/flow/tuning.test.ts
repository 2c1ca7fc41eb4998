import { expect, it } from 'vitest'
import { LINK_TUNING } from '../../../src/node/protocol/link/tuning.ts'
import { BACK_OFF_MS, PING_MS } from '../../../src/services/flow/tuning.ts'

it('the times of silence and loss are derived from those of a link', () => {
  expect(LINK_TUNING).toMatchObject({
    idlePingMs: PING_MS,
    pongTimeoutMs: PING_MS,
    backOffMaxMs: BACK_OFF_MS,
  })
})
