import { EMPTY, firstValueFrom as first, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { remoteError } from '../../../../../src/services/flow/streams/shared/handler-error.ts'
import { unpinnedList, withSmallerPages } from '../../../../../src/raft/store/client/remote/unpinned-list.ts'
import { StoreRecord } from '../../../../../src/raft/store/state/store-record.ts'

it.each([Infinity, 1_500])(
  'lists %d keys at an older member whose pages are too complex',
  async (limit) => {
    const all = Array.from(
      { length: 3_000 },
      (_, at) => new StoreRecord(`${1_000 + at}`, 1, 1, 'x'),
    )
    const ask = withSmallerPages((query) => {
      const records = all.filter(({ key }) => key >= query.first).slice(0, query.limit)
      if (records.length <= 600) return of({ records, revision: 1 })
      return throwError(() => remoteError(2, { code: 'REPLY_NOT_SENT', message: 'too-complex: 9,000 values' }))
    })
    const query = { type: 'list', prefix: '', first: '', limit } as const
    const { records } = await first(
      unpinnedList(query, await first(ask(query)), ask, { changes: () => EMPTY }),
    )
    expect(records).toEqual(all.slice(0, limit))
  },
)
