/** Which connections an acceptor takes. */
import { describe, expect, it } from 'vitest'
import { AddressLimits } from '../../../../src/node/transports/net/address-limits.ts'

/** Tries connections, and returns those that were taken. */
function connect(limits: AddressLimits, address: string, count: number, nowMs = 0) {
  return Array.from({ length: count }).flatMap(() => {
    if (limits.refusal(address, nowMs) !== undefined) return []
    const connection = {
      address,
      state: 'waiting',
      start: (): void => void (connection.state = 'started'),
      evict: (): void => void (connection.state = 'evicted'),
    }
    limits.add(connection)
    return [connection]
  })
}

describe('the limits of addresses', () => {
  it('bound the open connections of each address alone', () => {
    const limits = new AddressLimits(4)
    const [first] = connect(limits, 'a', 4)
    expect(limits.refusal('a', 9_000)).toContain('has reached the limit of 4 connections')
    expect(connect(limits, 'b', 9)).toHaveLength(4)
    limits.remove(first!)
    expect(connect(limits, 'a', 9, 9_000)).toHaveLength(1)
  })

  it('bound the connections that an address opens per second', () => {
    const limits = new AddressLimits(4)
    const refusals = Array.from({ length: 9 }, () => limits.refusal('a', 0))
    expect(refusals.filter((refusal) => refusal === undefined)).toHaveLength(5)
    expect(limits.refusal('a', 250)).toBeUndefined()
  })

  it('run eight handshakes of an address at once', () => {
    const limits = new AddressLimits(64)
    const all = connect(limits, 'a', 11)
    limits.remove(all[8]!)
    limits.endHandshake(all[0]!)
    limits.remove(all[0]!)
    const states = all.slice(7).map(({ state }) => state)
    expect(states).toEqual(['started', 'waiting', 'started', 'waiting'])
  })

  it('take the addresses of one /64 together when they evict', () => {
    const limits = new AddressLimits(64)
    for (let host = 1; host <= 512; host++) connect(limits, `2001:db8::${host}:0:0:1`, 1)
    expect(connect(limits, '2001:db8::7', 1)).toHaveLength(0)
    expect(connect(limits, '2001:db8:0:1::7', 1)).toHaveLength(1)
  })

  it('evict the oldest handshake of the address with the most, and no finished one', () => {
    const limits = new AddressLimits(1_000)
    const [finished] = connect(limits, 'a', 1)
    limits.endHandshake(finished!)
    const few = connect(limits, 'b', 12)
    const many = connect(limits, 'a', 900)
    expect(many).toHaveLength(500)
    expect(connect(limits, 'c', 1)).toHaveLength(1)
    const evicted = [finished!, ...few, ...many].filter(({ state }) => state === 'evicted')
    expect(evicted).toEqual([many[0]])
  })
})
