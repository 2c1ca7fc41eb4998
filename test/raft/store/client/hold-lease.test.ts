import { VirtualTimeScheduler, map, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { LeaseHolder } from '../../../../src/raft/store/client/hold-lease.ts'
import { LeaseTimers } from '../../../../src/raft/store/client/lease-timers.ts'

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
