/** Watchers of any prefixes and positions come and go, while changes arrive and are compacted. */
import { Observable, type Subscription } from 'rxjs'
import { expect, it } from 'vitest'
import { ChangeFeed } from '../../../../../src/raft/store/client/watches/change-feed.ts'
import { StoreRecord } from '../../../../../src/raft/store/state/store-record.ts'
import { compactedError } from '../../../../../src/raft/store/client/shared/store-access.ts'
import { seededRandom } from '../../../../../src/common/base/seeded-random.ts'

it.each([1, 2, 3, 4, 5])(
  'each gets its changes, or an error of its own (seed %i)', { tags: 'slow' },
  async (seed) => {
    const random = seededRandom(seed)
    const below = (count: number) => Math.floor(random() * count)
    const log: StoreRecord[] = []
    const find = (prefixes: readonly string[], first: number, next: number) =>
      log
        .slice(first - 1, next - 1)
        .filter(({ key }) => prefixes.some((one) => key.startsWith(one)))
    const oldest = () => Math.max(1, log.length - 100)
    const requests = new Set<() => void>()
    const feed = new ChangeFeed({
      changes: (prefixes, first, wait) =>
        new Observable((subscriber) => {
          const answer = () => {
            if (find(prefixes, first, oldest()).length > 0)
              return subscriber.error(compactedError(first))
            if (wait && find(prefixes, first, Infinity).length === 0) return
            const next = Math.min(Math.max(first, oldest()) + 60, log.length + 1)
            subscriber.next({ records: find(prefixes, first, next), next })
            subscriber.complete()
          }
          requests.add(answer)
          return () => requests.delete(answer)
        }),
    })
    const watchers: { prefix: string; first: number; seen: StoreRecord[]; own: Subscription }[] = []
    for (let step = 0; step < 3_000; step++) {
      const kind = step < 2_000 ? below(10) : 9
      if (kind < 4) log.push(new StoreRecord(`${below(200)}/`, log.length + 1, 0))
      else if (kind === 4) {
        const prefix = `${below(200)}/`.slice(0, 1 + below(12))
        const first = Math.max(1, log.length + 1 - below(2) * below(150))
        const seen: StoreRecord[] = []
        const own = feed
          .watch(prefix, first)
          .subscribe({ next: ({ records }) => seen.push(...records), error: () => {} })
        watchers.push({ prefix, first, seen, own })
        if (below(3) === 0) watchers.splice(below(watchers.length), 1)[0]?.own.unsubscribe()
      } else for (const answer of [...requests]) answer()
      await Promise.resolve()
      expect(requests.size).toBeLessThan(2)
    }
    for (const { prefix, first, seen, own } of watchers) {
      const all = find([prefix], first, Infinity)
      expect(seen).toEqual(own.closed ? all.slice(0, seen.length) : all)
      if (own.closed) expect(all[seen.length]?.revision).toBeLessThan(oldest())
    }
    expect(watchers.filter(({ own }) => !own.closed).length).toBeGreaterThan(64)
  },
)
