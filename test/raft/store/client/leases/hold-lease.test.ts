import { Subject, VirtualTimeScheduler, asyncScheduler, map, timer } from 'rxjs'
import { expect, it, vi } from 'vitest'
import { LeaseHolder } from '../../../../../src/raft/store/client/leases/hold-lease.ts'
import { LeaseTimers } from '../../../../../src/raft/store/client/leases/lease-timers.ts'

it.each([[1_600], [3_000], [4_490], [6_000], [50, 2_750, 200]].map((delays) => [delays]))(
  'keeps a lease of 5 s whose first answers take %j ms',
  (delays) => {
    const scheduler = new VirtualTimeScheduler(undefined, 30_000)
    const seen: unknown[] = []
    new LeaseHolder({
      timers: new LeaseTimers(scheduler),
      begin: { type: 'grant', ttlMs: 5_000 },
      propose: ({ type }) =>
        timer(delays.shift() ?? 50, scheduler).pipe(
          map(() => ({ result: type === 'grant' ? 7 : true })),
        ),
      onGranted: (lease) => seen.push(lease),
      onError: (error) => seen.push(error),
      onReleased: () => seen.push('released'),
    }).start()
    scheduler.flush()
    expect(seen).toEqual([7])
  },
)

it('grants no lease on an answer that is too late by the clock, although no timer has fired', () => {
  const scheduler = new VirtualTimeScheduler()
  const answers: Subject<{ result: number | boolean }>[] = []
  const seen: unknown[] = []
  new LeaseHolder({
    timers: new LeaseTimers(scheduler),
    begin: { type: 'grant', ttlMs: 5_000 },
    propose: () => answers[answers.push(new Subject()) - 1]!,
    onGranted: (lease) => seen.push(lease),
    onError: (error) => seen.push(error),
    onReleased: () => seen.push('released'),
  }).start()
  // A slow grant is renewed before it is used.
  scheduler.frame = 2_000
  answers[0]!.next({ result: 7 })
  scheduler.frame = 9_000
  answers[1]!.next({ result: true })
  expect(seen).toEqual([])
  answers[2]!.next({ result: false })
  expect(seen).toMatchObject([{ code: 'LEASE_LOST' }])
})

it('counts no step of the wall clock against a lease on asyncScheduler', () => {
  const timers = new LeaseTimers(asyncScheduler)
  const beforeMs = timers.now()
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000)
  const passedMs = timers.now() - beforeMs
  now.mockRestore()
  expect(passedMs).toBeLessThan(1_800_000)
})
