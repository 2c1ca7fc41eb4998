import { expect, it } from 'vitest'
import * as link from '../../../src/node/protocol/link/long-stall.ts'
import { LINK_TUNING } from '../../../src/node/protocol/link/tuning.ts'
import { BACK_OFF_MS, LONG_STALL_MS, PING_MS } from '../../../src/services/flow/tuning.ts'

it('the times of silence and loss are derived from those of a link', () => {
  expect(LINK_TUNING).toMatchObject({
    idlePingMs: PING_MS,
    pongTimeoutMs: PING_MS,
    backOffMaxMs: BACK_OFF_MS,
  })
  expect(link.LONG_STALL_MS).toBe(LONG_STALL_MS)
})
