import { expect, it } from 'vitest'
import { recordOfDeadLetter } from '../../src/observability/log-records.ts'

it.each([
  ['rx/raft', 'closed', 'debug'],
  ['rx/store', 'expired', 'debug'],
  ['rx/raft', 'unknown-pid', 'warn'],
  ['jobs', 'closed', 'warn'],
  [undefined, 'expired', 'warn'],
])('a dead letter on channel %s with reason %s is logged at %s', (channel, reason, level) => {
  expect(recordOfDeadLetter({ channel, reason } as never).level).toBe(level)
})
