/** `deletePrefix` with `atomic: false`, on a sorted list of keys. */
import { type Observable, Subject, defer, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { ClusterError } from '../../../../../src/common/model/cluster-error.ts'
import { deleteInParts } from '../../../../../src/raft/store/client/keys/delete-in-parts.ts'
import type { StoreAccess } from '../../../../../src/raft/store/client/shared/store-access.ts'

interface Setup {
  readonly commandBytesMax?: number
  readonly pageKeys?: number
  readonly readErrors?: ClusterError[]
  readonly remove?: () => Observable<{ revision: number }>
}

/** No key ever leaves the list, as if it were written again at once. */
function run(keys: readonly string[], { commandBytesMax = 1_000_000, pageKeys = Infinity, readErrors = [], remove }: Setup = {}) {
  const seen = { parts: [] as (readonly string[])[], results: [] as unknown[], modes: new Set<string>() }
  let [revision, reads] = [7, 0]
  const read = ({ prefix, first, limit }: { prefix: string; first: string; limit: number }, mode: string) =>
    defer(() => {
      seen.modes.add(mode)
      if (++reads > 50) throw new Error('it does not end')
      if (readErrors.length > 0) throw readErrors.shift()
      const found = keys.filter((key) => key.startsWith(prefix) && key >= first)
      return of({ revision, records: found.slice(0, Math.min(limit, pageKeys)).map((key) => ({ key })) })
    })
  deleteInParts({ read, commandBytesMax } as unknown as StoreAccess, 'a', (part) => {
    seen.parts.push(part)
    return remove?.() ?? of({ revision: (revision += part.length) })
  }).subscribe({ next: (result) => seen.results.push(result), error: (error) => seen.results.push(error.code ?? error) })
  return seen
}

const numbered = (length: number, tail = '') => Array.from({ length }, (_, at) => `a${10_000 + at}${tail}`)

it.each([1, 2, 3])('deletes each key once, also one that extends the last key of a page of %i', (pageKeys) => {
  const keys = ['a', 'a\0', 'a\0\0', 'a/', 'a/b', 'aa', 'a\uffff', 'a\uffff\uffff']
  const { parts, results, modes } = run(['A', ...keys, 'b'], { pageKeys })
  expect([parts.flat(), results, [...modes]]).toEqual([keys, [{ revision: 15, deleted: 8 }], ['linearizable']])
})

it.each([0, 1, 100, 101, 1_000, 1_001])('deletes %i keys in full transactions of at most 100', (count) => {
  const { parts, results } = run(numbered(count))
  expect([parts.flat().join(), results]).toEqual([numbered(count).join(), [{ revision: 7 + count, deleted: count }]])
  expect(parts.map(({ length }) => length)).toEqual(Array.from({ length: Math.ceil(count / 100) }, (_, at) => Math.min(100, count - 100 * at)))
})

it.each([400, 1_000, 4_000])('keeps each transaction of long keys within %i bytes', (commandBytesMax) => {
  const keys = ['a', ...numbered(30, '€'.repeat(100))]
  const { parts } = run(keys, { commandBytesMax })
  expect(parts.flat()).toEqual(keys)
  for (const part of parts) expect(Buffer.byteLength(part.join('')) + 32 * part.length).toBeLessThan(commandBytesMax)
})

it('emits only when every part is deleted', () => {
  const writes: Subject<{ revision: number }>[] = []
  const { results } = run(numbered(150), { remove: () => writes[writes.push(new Subject()) - 1]! })
  for (const write of writes.toReversed()) {
    expect(results).toEqual([])
    write.next({ revision: 7 })
    write.complete()
  }
  expect(results).toEqual([{ revision: 7, deleted: 150 }])
})

it('lists again after a compaction, and ends with any other error', () => {
  const [compacted, closed] = [new ClusterError('REVISION_COMPACTED', ''), new ClusterError('CLOSED', '')]
  expect(run(['a'], { readErrors: [compacted] }).results).toEqual([{ revision: 8, deleted: 1 }])
  expect(run(['a'], { readErrors: [closed] }).results).toEqual(['CLOSED'])
  expect(run(['a'], { remove: () => throwError(() => closed) }).results).toEqual(['CLOSED'])
})
