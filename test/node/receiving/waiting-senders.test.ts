/** The senders whose entries wait for their next turn. */
import { expect, it } from 'vitest'
import type { InboundSession } from '../../../src/node/protocol/session/inbound-session.ts'
import { WaitingSenders } from '../../../src/node/receiving/waiting-senders.ts'

it('all sessions of a pid wait in one queue: a later one does not overtake', () => {
  const senders = new WaitingSenders()
  const ofPid = {}
  const [former, later, other] = [{ ofPid }, { ofPid }, { ofPid: {} }] as InboundSession[]
  const waiting = senders.add(former!)
  expect(senders.find(later!)).toBe(waiting)
  expect(senders.add(later!)).toBe(waiting)
  expect(senders.find(other!)).toBeUndefined()
})
