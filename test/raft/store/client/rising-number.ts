/** One handle stores a rising number through a fault, without waiting for each write. */
import { EMPTY, type Observable, catchError, interval, map, mergeMap, take } from 'rxjs'
import { expect } from 'vitest'
import type { Store } from '../../../../src/raft.ts'
import { allowWarnings } from '../../../support/warnings.ts'
import { type SimulatedGroup, withGroup } from '../simulated-group.ts'

export const WRITERS = {
  client: () => 5,
  leader: (group: SimulatedGroup) => group.leader,
  follower: (group: SimulatedGroup) => (group.leader % 3) + 1,
}

export const FAULTS: Record<
  string,
  (group: SimulatedGroup, leader: number, writer: number) => void
> = {
  'a stall of the leader': ({ world }, leader) => {
    world.pause(leader)
    world.run(9_000)
    world.resume(leader)
  },
  'a partition': ({ world }, _, writer) => {
    world.partition(
      [writer],
      [1, 2, 3, 4, 5, 6].filter((pid) => pid !== writer),
    )
    world.run(4_000)
    world.heal()
  },
  'a change of leader': (group, leader) => {
    group.record(leader, (store) => store.replica.transfer())
  },
}

/** With a `ttlMs`, every third write expires, and the subscriber of every fifth leaves at once. */
function write(store: Store, number: number, ttlMs?: number): Observable<unknown> {
  const put = store.put('key', number, { ttlMs: number % 3 === 0 ? ttlMs : undefined })
  if (number % 5 !== 0) return put
  const subscription = put.subscribe({ error: () => {} })
  return interval(1).pipe(
    take(1),
    map(() => subscription.unsubscribe()),
  )
}

export function expectRising(role: keyof typeof WRITERS, faultName: string, ttlMs?: number) {
  const [writerOf, fault] = [WRITERS[role], FAULTS[faultName]!]
  withGroup({}, (group) => {
    allowWarnings(/store "s"/)
    const [leader, writer] = [group.leader, writerOf(group)]
    const changes = group.record(6, (store) => store.watch('key', { from: 1 }))
    const codes = new Set<string>()
    const noted = catchError((error) => (codes.add(error.code), EMPTY))
    const writes = group.record(writer, (store) =>
      interval(50).pipe(
        take(240),
        mergeMap((number) => write(store, number, ttlMs).pipe(noted)),
      ),
    )
    group.world.run(507)
    fault(group, leader, writer)
    group.until('the writes', () => writes.hasEnded)
    group.world.run(3_000)
    const numbers = changes.values.flatMap((one) => (one.type === 'put' ? Number(one.value) : []))
    expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
    expect([numbers.length > 200, numbers.at(-1)]).toEqual([true, 239])
    expect(ttlMs === undefined ? [] : ['LEASE_LOST']).toEqual(expect.arrayContaining([...codes]))
  })
}
