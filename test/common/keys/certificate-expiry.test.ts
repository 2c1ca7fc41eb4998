/** When the end of a certificate is near. */
import { expect, it } from 'vitest'
import { nearExpiry, warningTimeOf } from '../../../src/common/model/certificate-expiry.ts'

const DAY = 86_400_000
const timesOf = (days: number, caDays: number, caAgeDays = 0) => ({
  expiresAtMs: days * DAY,
  warnsAtMs: warningTimeOf(0, days * DAY),
  caExpiresAtMs: caDays * DAY,
  caWarnsAtMs: warningTimeOf(-caAgeDays * DAY, caDays * DAY),
})

it.each([
  [365, 351],
  [5, 4],
])('a certificate of %d days is near its end from day %d', (days, from) => {
  expect(nearExpiry(timesOf(days, 3650), from * DAY - 1)).toBeUndefined()
  expect(nearExpiry(timesOf(days, 3650), from * DAY)).toEqual({ isOfCa: false, atMs: days * DAY })
})

it('a short-lived certificate does not hide the end of its CA', () => {
  expect(nearExpiry(timesOf(1, 10, 3640), 0)).toEqual({ isOfCa: true, atMs: 10 * DAY })
  expect(nearExpiry(timesOf(1, 10, 3640), 0.9 * DAY)).toEqual({ isOfCa: false, atMs: DAY })
})

it('a node that reports only the ends gets 14 days', () => {
  const times = { expiresAtMs: 20 * DAY, caExpiresAtMs: 99 * DAY }
  expect([5, 7].map((day) => nearExpiry(times, day * DAY)?.atMs)).toEqual([undefined, 20 * DAY])
})
