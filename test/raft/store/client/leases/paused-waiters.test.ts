/** A lock may reach a paused waiter, and expire there before the process has read the news. */
import { NEVER, startWith } from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { Store } from '../../../../../src/raft.ts'
import { withGroup } from '../../simulated-group.ts'

const TTL = { ttlMs: 1_000 }
const job = (store: Store) => store.withLock('x', ({ token }) => NEVER.pipe(startWith(token)), TTL)

describe.each(['resume 5', 'resume 5 inbox-first'])('after "%s"', (resume) => {
  it.each([
    ['starts no job with a lock that has passed on', 4_000, 0, 'LOCK_LOST'],
    ['starts its job if its lease still lasts', 100, 1, undefined],
  ])('a waiter %s', (_, pauseMs, jobs, code) => {
    withGroup({}, (group) => {
      const { world } = group
      const [holder, waiter, next] = [1, 5, 6].map((pid) => {
        const seen = group.record(pid, job)
        world.run(200)
        return seen
      })
      world.pause(5)
      holder!.stop()
      world.run(pauseMs)
      world.inject(resume)
      world.run(100)
      expect(next!.values).toHaveLength(1 - jobs)
      expect(waiter!.values).toHaveLength(jobs)
      expect(waiter!.error?.code).toBe(code)
      waiter!.stop()
      next!.stop()
      world.run(100)
    })
  })
})
