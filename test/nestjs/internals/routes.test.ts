/** What a client makes of the entries that servers announce. */
import { expect, it } from 'vitest'
import { Routes } from '../../../src/nestjs/shared/routes.ts'

it('gives a queue to no service whose pattern has yet to arrive', () => {
  const queue = `${'0'.repeat(16)}paid`
  const entries = [
    { key: 'a', pid: 2, value: [`q${queue}`] },
    { key: 'b', pid: 3, value: [`q${queue}`] },
    { key: 'b', pid: 3, value: ['epaid'] },
  ]
  expect(new Routes(entries as never).firstInQueue(queue)).toBe('b')
})
